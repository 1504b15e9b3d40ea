"""Websockets to the API server, for exec and port-forward (subprotocol v4.channel.k8s.io).

Uses websocket-client directly, because `kubernetes.stream` accepts certificates only as files and has no connect
timeout. That module's port-forward also copies both directions in one thread, through unbounded buffers.
"""

import errno
import select
import socket
import ssl
import threading
import time
from urllib.parse import urlsplit

import websocket as websockets

from holdfast.adapters.system import end_connection
from holdfast.adapters.transports.kubernetes.failures import connection_error, response_error
from holdfast.errors import HoldfastError

CONNECT_S = 10.0
_SLICE_S = 1.0
PROTOCOL = "v4.channel.k8s.io"
BINARY = websockets.ABNF.OPCODE_BINARY
TEXT = websockets.ABNF.OPCODE_TEXT
CLOSE = websockets.ABNF.OPCODE_CLOSE
# Exceptions from reading or writing an open websocket.
CONNECTION_ERRORS = (websockets.WebSocketException, OSError)


class _TlsSocket:
    """A TLS socket that one thread can read while another writes.

    OpenSSL connections are not thread-safe, and some Python releases (3.13.6) hold a lock while recv blocks. So the
    socket is non-blocking, and our own lock is released while we wait for the socket.
    """

    def __init__(self, tls_socket: ssl.SSLSocket) -> None:
        tls_socket.setblocking(False)
        self._socket = tls_socket
        self._lock = threading.Lock()
        self._timeout_s: float | None = CONNECT_S

    def settimeout(self, seconds: float | None) -> None:
        self._timeout_s = seconds

    def gettimeout(self) -> float | None:
        return self._timeout_s

    def fileno(self) -> int:
        return self._socket.fileno()

    def recv(self, size: int) -> bytes:
        while True:
            try:
                with self._lock:
                    return self._socket.recv(size)
            except ssl.SSLWantReadError:
                events = select.POLLIN
            except ssl.SSLWantWriteError:
                events = select.POLLOUT
            except ssl.SSLEOFError, ssl.SSLZeroReturnError:
                return b""
            self._wait(events)

    def send(self, data: bytes) -> int:
        while True:
            try:
                with self._lock:
                    return self._socket.send(data)
            except ssl.SSLWantWriteError:
                events = select.POLLOUT
            except ssl.SSLWantReadError:
                events = select.POLLIN
            self._wait(events)

    def _wait(self, events: int) -> None:
        """Wait in short slices, so that a timeout set during the wait takes effect."""
        since = time.monotonic()
        while True:
            remaining = _SLICE_S if self._timeout_s is None else since + self._timeout_s - time.monotonic()
            if remaining <= 0:
                raise TimeoutError(f"no data for {self._timeout_s:g} s")
            descriptor = self._socket.fileno()
            if descriptor < 0:
                raise OSError(errno.EBADF, "the connection was closed")
            poll = select.poll()
            poll.register(descriptor, events)
            if poll.poll(min(remaining, _SLICE_S) * 1000):
                return

    def shutdown(self, how: int) -> None:
        """Shut down the TCP socket to wake blocked threads. SSLSocket.shutdown would leave an unencrypted socket."""
        socket.socket.shutdown(self._socket, how)

    def close(self) -> None:
        self._socket.close()


def connect(
    server: str, context: ssl.SSLContext, server_name: str | None, path: str, headers: list[str], action: str
) -> websockets.WebSocket:
    """Open a websocket to `path` (including the query) on `server`, with an initial timeout of CONNECT_S.

    Redirects and the environment's proxy settings are ignored, because either would send our token to another host.
    """
    parts = urlsplit(server)
    host, port = parts.hostname or "", parts.port or 443
    try:
        tcp_socket = socket.create_connection((host, port), timeout=CONNECT_S)
        tcp_socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        tcp_socket.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        tls_socket = context.wrap_socket(tcp_socket, server_hostname=server_name or host)
    except OSError as error:
        raise connection_error(server, error) from error
    connection = websockets.WebSocket(enable_multithread=True, skip_utf8_validation=True)
    failure: HoldfastError
    try:
        connection.connect(  # type: ignore[no-untyped-call]  # untyped library
            f"wss://{parts.netloc}{path}",
            socket=_TlsSocket(tls_socket),
            header=headers,
            subprotocols=[PROTOCOL],
            suppress_origin=True,
            redirect_limit=0,
            timeout=CONNECT_S,
        )
    except websockets.WebSocketBadStatusException as error:
        failure = response_error(action, error.status_code, _bytes(error.resp_body))
    except CONNECTION_ERRORS as error:
        failure = connection_error(server, error)
    else:
        return connection
    tls_socket.close()
    raise failure


def hang_up(connection: websockets.WebSocket) -> None:
    """Close without the closing handshake. Idempotent and safe from any thread."""
    transport = connection.sock
    if transport is None:
        return
    connection.connected = False
    end_connection(transport)
    transport.close()


def _bytes(body: object) -> bytes:
    return body if isinstance(body, bytes) else str(body or "").encode()
