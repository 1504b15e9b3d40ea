"""Forward a loopback listener to a pod's port, with one websocket per connection.

Channel 0 carries data, and channel 1 carries an error message; both start with the port number. One thread per
direction copies one message at a time and blocks on the slower side, which limits memory use. The protocol has no
half-close, so after the client has finished sending, we keep reading until the pod is idle for `idle_s`.
"""

import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import websocket as websockets

from holdfast.adapters.system import end_connection, set_socket_option
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.adapters.transports.kubernetes.websocket import BINARY, CLOSE, CONNECTION_ERRORS, hang_up
from holdfast.adapters.transports.loopback import accepting
from holdfast.errors import HoldfastError, TransientError

IDLE_S = 10.0
# Maximum size of a message to the pod. Requests are small, and websocket masking of large messages is slow.
_MAX_MESSAGE_BYTES = 64 * 1024
_DATA, _ERROR = 0, 1


class _Forwarder:
    """One listener's open connections, and the first failure among them."""

    def __init__(self, api: KubernetesApi, namespace: str, pod: str, port: int, idle_s: float) -> None:
        self._api = api
        self._idle_s = idle_s
        self._target = (namespace, pod)
        self._port = port
        self._lock = threading.Lock()
        self._connections: dict[socket.socket, websockets.WebSocket | None] = {}
        self._threads: list[threading.Thread] = []
        self._closed = False
        self.failure: HoldfastError | None = None

    def serve(self, client: socket.socket) -> None:
        self._start(self._handle, client)

    def close(self) -> None:
        with self._lock:
            self._closed = True
            pairs = list(self._connections.items())
        for client, upstream in pairs:
            self._disconnect(client, upstream)
        for thread in list(self._threads):
            thread.join(IDLE_S)

    def _start(self, target: Callable[..., None], *arguments: object) -> None:
        thread = threading.Thread(target=target, args=arguments, daemon=True)
        self._threads.append(thread)
        thread.start()

    def _handle(self, client: socket.socket) -> None:
        with client:
            set_socket_option(client, socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            try:
                upstream = self._api.connect(*self._target, "portforward", [("ports", str(self._port))])
            except HoldfastError as error:
                self._record_failure(error)
                return
            with self._lock:
                if self._closed:
                    hang_up(upstream)
                    return
                self._connections[client] = upstream
            upstream.settimeout(None)
            self._start(self._copy_to_pod, client, upstream)
            try:
                self._copy_from_pod(client, upstream)
            finally:
                with self._lock:
                    self._connections.pop(client, None)
                self._disconnect(client, upstream)

    def _copy_from_pod(self, client: socket.socket, upstream: websockets.WebSocket) -> None:
        """Copy from the pod to the client until the pod closes."""
        started: set[int] = set()
        while True:
            try:
                opcode, data = upstream.recv_data()
            except CONNECTION_ERRORS:
                return
            if opcode == CLOSE:
                return
            if opcode != BINARY or not data:
                continue
            channel = data[0]
            if channel not in started:  # a channel's first message starts with the port number
                started.add(channel)
                data = data[:1] + data[3:]
            if len(data) == 1:
                continue
            if channel == _ERROR:
                self._record_failure(self._refused(data[1:].decode(errors="replace")))
                return
            try:
                client.sendall(memoryview(data)[1:])
            except OSError:
                return

    def _copy_to_pod(self, client: socket.socket, upstream: websockets.WebSocket) -> None:
        """Copy from the client to the pod until the client closes."""
        try:
            while data := client.recv(_MAX_MESSAGE_BYTES):
                upstream.send_binary(bytes([_DATA]) + data)
            upstream.settimeout(self._idle_s)
        except CONNECTION_ERRORS:
            self._disconnect(client, upstream)

    def _disconnect(self, client: socket.socket, upstream: websockets.WebSocket | None) -> None:
        if upstream is not None:
            hang_up(upstream)
        end_connection(client)

    def _record_failure(self, error: HoldfastError) -> None:
        self.failure = self.failure or error

    def _refused(self, message: str) -> HoldfastError:
        namespace, pod = self._target
        return TransientError(
            "kubernetes_forward_failed",
            f"port {self._port} of the pod {namespace}/{pod}: {' '.join(message.split())[:500]}",
            hint="Check the pod's log. The pod is not listening on that port, or its node is unhealthy.",
        )


@contextmanager
def port_forward(
    api: KubernetesApi, namespace: str, pod: str, port: int, *, idle_s: float = IDLE_S
) -> Iterator[tuple[str, int]]:
    """Yield the listener's (host, port). The pod is contacted only when a client connects.

    If the `with` block fails because forwarding failed, the underlying error is raised instead: `kubernetes_forbidden`
    or similar, or TransientError `kubernetes_forward_failed`.
    """
    forwarder = _Forwarder(api, namespace, pod, port, idle_s)
    try:
        with accepting(forwarder.serve, f"forward {pod}", IDLE_S) as address:
            yield address
    except (OSError, HoldfastError) as error:
        if forwarder.failure is not None:
            raise forwarder.failure from error
        raise
    finally:
        forwarder.close()
