"""A real HTTP proxy in front of an S3 server that injects errors, connection resets and truncated bodies."""

import http.client
import socket
import ssl
import struct
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Literal
from urllib.parse import urlsplit

POLL_S = 0.02  # how often the server checks for shutdown; the default of 0.5 s would dominate a test's run time


@dataclass
class HttpFault:
    """A fault that applies to the first `times` requests of `method` whose target contains `target`.

    `action` selects the fault. "answer" returns an S3 error with `headers` instead of forwarding the request. "reset"
    resets the connection halfway through the request body. "cut" drops the second half of the response body. "lose"
    forwards the request, then closes the connection without a response. "flip" flips one bit of the request body.

    `exempt_header` is a lowercase header name and a value that exempt a request, as a bucket policy might require.
    `required_header` is a header that a request must have for the fault to apply.
    """

    method: str
    target: str
    action: Literal["answer", "reset", "cut", "lose", "flip"]
    times: int = 1
    status: int = 503
    code: str = "SlowDown"
    exempt_header: tuple[str, str] | None = None
    required_header: str = ""
    headers: tuple[tuple[str, str], ...] = ()
    hits: int = field(default=0)


@dataclass
class FaultProxy:
    url: str
    requests: list[str] = field(default_factory=list)
    headers: list[dict[str, str]] = field(default_factory=list)


@contextmanager
def fault_proxy(
    upstream: str,
    faults: Sequence[HttpFault] = (),
    *,
    tls: ssl.SSLContext | None = None,
    drop: Sequence[str] = (),
) -> Iterator[FaultProxy]:
    """Run a proxy for `upstream` (http://host:port), serving HTTPS if `tls` is given.

    The lowercase headers in `drop` are removed, to simulate a server that does not support them. The proxy records each
    request in `requests` as "METHOD target", and its headers in `headers` with lowercase names.
    """
    proxy = FaultProxy(url="")
    lock = threading.Lock()
    host = urlsplit(upstream).netloc

    def matching_fault(method: str, target: str, headers: dict[str, str]) -> HttpFault | None:
        with lock:
            proxy.requests.append(f"{method} {target}")
            proxy.headers.append(headers)
            for fault in faults:
                exempt = fault.exempt_header and headers.get(fault.exempt_header[0]) == fault.exempt_header[1]
                if exempt or (fault.required_header and fault.required_header not in headers):
                    continue
                if fault.method == method and fault.target in target and fault.hits < fault.times:
                    fault.hits += 1
                    return fault
        return None

    server = _Server(("127.0.0.1", 0), partial(_ProxyHandler, host, matching_fault, ("expect", "connection", *drop)))
    server.daemon_threads = True
    if tls is not None:
        server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    proxy.url = f"http{'s' if tls else ''}://127.0.0.1:{server.server_address[1]}"
    thread = threading.Thread(target=server.serve_forever, args=(POLL_S,), daemon=True)
    thread.start()
    try:
        yield proxy
    finally:
        server.shutdown()
        server.server_close()
        thread.join()


class _Server(ThreadingHTTPServer):
    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore handshakes that a client aborts for an untrusted certificate: the test sees the client's error."""
        if not isinstance(sys.exception(), ssl.SSLError):
            super().handle_error(request, client_address)


class _ProxyHandler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def __init__(
        self, upstream: str, matching_fault: Callable[..., HttpFault | None], drop: tuple[str, ...], *request: Any
    ) -> None:
        self._upstream, self._matching_fault, self._drop = upstream, matching_fault, drop
        super().__init__(*request)  # handles the request

    def _handle(self) -> None:
        headers = {name.lower(): value for name, value in self.headers.items()}
        fault = self._matching_fault(self.command, self.path, headers)
        length = int(self.headers.get("Content-Length", 0))
        if fault is not None and fault.action == "reset":
            self.rfile.read(length // 2)
            self._reset()
            return
        body = self.rfile.read(length)
        if fault is not None and fault.action == "answer":
            self._send_fault(fault)
            return
        if fault is not None and fault.action == "flip":
            body = body[:-1] + bytes([body[-1] ^ 1])
        self._forward(body, fault)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = _handle  # noqa: N815 - names required by http.server

    def _reset(self) -> None:
        # A linger of zero seconds makes close() send RST.
        self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.connection.close()
        self.close_connection = True

    def _send_fault(self, fault: HttpFault) -> None:
        body = f"<?xml version='1.0'?><Error><Code>{fault.code}</Code><Message>on demand</Message></Error>".encode()
        self.send_response(fault.status)
        for header in fault.headers:
            self.send_header(*header)
        self.send_header("Content-Type", "application/xml")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def _forward(self, body: bytes, fault: HttpFault | None) -> None:
        connection = http.client.HTTPConnection(self._upstream, timeout=30)
        forwarded_headers = {name: value for name, value in self.headers.items() if name.lower() not in self._drop}
        connection.request(self.command, self.path, body=body, headers=forwarded_headers)
        response = connection.getresponse()
        content = response.read()
        connection.close()
        if fault is not None and fault.action == "lose":
            self._reset()
            return
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() not in ("transfer-encoding", "connection", "content-length"):
                self.send_header(name, value)
        length = response.getheader("Content-Length") if self.command == "HEAD" else str(len(content))
        self.send_header("Content-Length", length or "0")
        self.end_headers()
        if fault is not None and fault.action == "cut":
            self.wfile.write(content[: len(content) // 2])
            self.wfile.flush()
            self.connection.shutdown(socket.SHUT_RDWR)
            self.close_connection = True
            return
        self.wfile.write(content)

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - http.server's parameter name
        """Suppress request logging."""
