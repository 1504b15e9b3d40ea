"""The product's SSH transport against the demo's SSH server, which needs no sshd."""

from collections.abc import Iterator
from contextlib import closing

import pytest
from pydantic import SecretStr

from holdfast.adapters.transports.ssh.transport import SshNodes
from holdfast.errors import PermanentError
from holdfast.models.cluster import SshNode, SshTransport
from holdfast.models.credentials import SshKey
from holdfast_emulator.demo.ssh_server import SshServer, ssh_server
from holdfast_emulator.machines.keys import HostKey, host_key

CLIENT, STRANGER = host_key(), host_key()


@pytest.fixture
def server() -> Iterator[SshServer]:
    with ssh_server("127.0.0.1", ("env",), CLIENT.public) as started:
        yield started


def run(server: SshServer, script: str, data: bytes, pinned: tuple[str, ...], key: HostKey) -> tuple[int, bytes, bytes]:
    node = SshNode(name="n1", host=server.address, port=server.port, host_keys=pinned)
    secret = SshKey(private_key=SecretStr(key.private))
    with closing(
        SshNodes(SshTransport(kind="ssh", nodes=(node,), user="root", credentials="holdfast/a"), secret, secret)
    ) as nodes:
        return nodes.communicate("n1", ("sh", "-c", script), data, limit=len(data))


def test_a_command_gets_its_input_and_returns_its_output_and_exit_code(server: SshServer) -> None:
    data = bytes(range(256)) * 4096
    assert run(server, "cat; echo oops >&2; exit 3", data, (server.fingerprint,), CLIENT) == (3, data, b"oops\n")


def test_another_client_key_is_rejected(server: SshServer) -> None:
    with pytest.raises(PermanentError) as error:
        run(server, "true", b"", (server.fingerprint,), STRANGER)
    assert error.value.code == "ssh_key_rejected"


@pytest.mark.parametrize(
    ("pinned", "code"),
    [((), "ssh_host_key_unknown"), ((STRANGER.fingerprint,), "ssh_host_key_changed")],
    ids=["unpinned", "changed"],
)
def test_a_host_whose_key_is_not_the_pinned_one_is_refused(
    server: SshServer, pinned: tuple[str, ...], code: str
) -> None:
    with pytest.raises(PermanentError) as error:
        run(server, "true", b"", pinned, CLIENT)
    assert (error.value.code, server.fingerprint in error.value.message) == (code, True)
