"""Transports that share a pool log in once, and again when the connection has dropped. A real sshd counts."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from builders.node import Node, node_behind_jump_host
from builders.ssh_keys import client_key, other_key
from builders.transport_targets import SHORT_DEADLINES, ssh_spec
from builders.waiting import wait_for
from holdfast.adapters.transports.ssh.pool import ConnectionPool
from holdfast.adapters.transports.ssh.transport import SshNodes
from holdfast.errors import PermanentError
from holdfast.models.cluster import SshTransport
from holdfast.models.credentials import SshKey


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Node, Node]]:
    with node_behind_jump_host(tmp_path_factory.mktemp("nodes")) as created:
        yield created


def logins(node: Node) -> int:
    return node.path("/var/log/sshd.log").read_text().count("Accepted publickey")


def sessions(node: Node) -> int:
    return sum(each.startswith("sshd") and "core" in each for each in node.run("ps", "-eo", "args").splitlines())


def use(spec: SshTransport, pool: ConnectionPool, key: SshKey | None = None) -> None:
    key = key or client_key()
    with closing(SshNodes(spec, key, key, deadlines=SHORT_DEADLINES, pool=pool)) as nodes:
        assert nodes.communicate("n1", ("id", "-u"), b"", limit=9)[1] == b"0\n"


@pytest.mark.parametrize("has_jump_host", [False, True])
def test_one_login_serves_all_transports_until_the_node_reboots(
    machines: tuple[Node, Node], has_jump_host: bool
) -> None:
    node, jump = machines
    spec, before = ssh_spec(node, jump if has_jump_host else None), (logins(node), logins(jump))
    with closing(ConnectionPool(60)) as pool:
        for _ in range(3):
            use(spec, pool)
        assert (logins(node) - before[0], logins(jump) - before[1]) == (1, has_jump_host)
        node.reboot()
        use(spec, pool)


def test_another_key_does_not_get_an_open_connection(machines: tuple[Node, Node]) -> None:
    with closing(ConnectionPool(60)) as pool:
        use(ssh_spec(machines[0]), pool)
        with pytest.raises(PermanentError, match="ssh_key_rejected"):
            use(ssh_spec(machines[0]), pool, other_key())


def test_an_unused_connection_is_closed(tmp_path: Path) -> None:
    with Node(tmp_path, "n1") as node:
        use(ssh_spec(node), ConnectionPool(1))
        assert wait_for(lambda: not sessions(node), "the end of the connection", 30)
