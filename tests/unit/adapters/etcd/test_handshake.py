"""A plain TLS handshake diagnoses problems with a member's certificate."""

import socket
import ssl
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import Thread

import pytest

from builders.etcd_tls import tls_of
from holdfast.adapters.etcd.handshake import connection_failure
from holdfast_emulator.pki import KeyPair, issue_ca

AUTHORITY = issue_ca()


@contextmanager
def serving_once(pair: KeyPair, folder: Path) -> Iterator[str]:
    file = folder / "member.pem"
    file.write_text(pair.certificate + pair.key)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(file)

    def handshake() -> None:
        with suppress(OSError), listener.accept()[0] as plain:
            context.wrap_socket(plain, server_side=True).close()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = Thread(target=handshake)
        thread.start()
        yield f"https://127.0.0.1:{listener.getsockname()[1]}"
        thread.join()


@pytest.mark.parametrize(("days", "hint"), [(-2, "Renew"), (2, "")])
def test_expired_member_certificate_gets_a_hint_to_renew_it(days: int, hint: str, tmp_path: Path) -> None:
    with serving_once(AUTHORITY.issue_member("a", days=days), tmp_path) as endpoint:
        failure = connection_failure(endpoint, tls_of(AUTHORITY, AUTHORITY.issue_client()), None, 5.0)

    assert (failure.hint if failure else "")[: len("Renew")] == hint


def test_a_tunnel_that_hangs_up_means_an_unreachable_member() -> None:
    def hang_up() -> None:
        with listener.accept()[0] as plain:
            plain.shutdown(socket.SHUT_WR)
            while plain.recv(4096):  # unread data would turn the close into a reset
                continue

    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = Thread(target=hang_up)
        thread.start()
        endpoint = f"https://127.0.0.1:{listener.getsockname()[1]}"
        failure = connection_failure(endpoint, tls_of(AUTHORITY, AUTHORITY.issue_client()), None, 5.0)
        thread.join()

    assert failure
    assert (failure.code, failure.family) == ("etcd_unreachable", "transient")
