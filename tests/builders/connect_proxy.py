"""A corporate-style HTTP proxy that supports only CONNECT and records the requested targets."""

import contextlib
import socket
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from builders.fault_proxy import POLL_S


@dataclass
class ConnectProxy:
    url: str
    targets: list[str] = field(default_factory=list)


@contextlib.contextmanager
def connect_proxy() -> Iterator[ConnectProxy]:
    proxy = ConnectProxy("")
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(_Handler, proxy))
    server.daemon_threads = True
    proxy.url = f"http://127.0.0.1:{server.server_address[1]}"
    thread = threading.Thread(target=server.serve_forever, args=(POLL_S,), daemon=True)
    thread.start()
    try:
        yield proxy
    finally:
        server.shutdown()
        server.server_close()
        thread.join()


class _Handler(BaseHTTPRequestHandler):
    def __init__(self, proxy: ConnectProxy, *request: Any) -> None:
        self._proxy = proxy
        super().__init__(*request)  # handles the request

    def do_CONNECT(self) -> None:
        self._proxy.targets.append(self.path)
        host, _, port = self.path.rpartition(":")
        with socket.create_connection((host, int(port)), timeout=10) as upstream:
            self.send_response(200)
            self.end_headers()
            return_pump = threading.Thread(target=_pump, args=(upstream, self.connection), daemon=True)
            return_pump.start()
            _pump(self.connection, upstream)
            return_pump.join(timeout=10)

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - http.server's parameter name
        """Suppress request logging."""


def _pump(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(65_536):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)
