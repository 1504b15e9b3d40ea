"""A threaded local HTTPS server, for doubles of the services that Holdfast calls."""

import ssl
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import ThreadingHTTPServer
from pathlib import Path
from typing import Any

from holdfast_emulator.pki import KeyPair


class _Server(ThreadingHTTPServer):
    daemon_threads = True

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore clients that distrust the certificate or time out."""


@contextmanager
def https_server(handler: Callable[..., Any], key_pair: KeyPair, address: str = "127.0.0.1") -> Iterator[int]:
    """Serve until the block ends, and yield the port."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with tempfile.TemporaryDirectory() as folder:
        pem = Path(folder) / "own.pem"
        pem.write_text(f"{key_pair.certificate}\n{key_pair.key}\n")
        context.load_cert_chain(pem)
    server = _Server((address, 0), handler)
    # Each connection does its handshake in its own thread, so a hanging client does not block others.
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    thread = threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True)
    thread.start()
    try:
        yield server.server_address[1]
    finally:
        server.shutdown()
        server.server_close()
        thread.join()
