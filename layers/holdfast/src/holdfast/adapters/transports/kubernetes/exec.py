"""Run a program in a container without a shell, with separate stdin, stdout, stderr and exit code.

The protocol is v4.channel.k8s.io: the first byte of a message is its channel, and channel 3 carries the final Status
object. The protocol cannot signal the end of stdin, so a program must know how many bytes to read.
"""

import json
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

import websocket as websockets

from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.adapters.transports.kubernetes.failures import stream_broken
from holdfast.adapters.transports.kubernetes.websocket import BINARY, CLOSE, CONNECTION_ERRORS, TEXT, hang_up
from holdfast.errors import HoldfastError, PermanentError, TransientError

_STDIN, STDOUT, STDERR, _STATUS = range(4)
_CHUNK = 32 * 1024


@dataclass(frozen=True)
class Container:
    """A container of a pod. An empty `name` means the pod's only container."""

    namespace: str
    pod: str
    name: str = ""

    def __str__(self) -> str:
        return f"{self.namespace}/{self.pod}"


@dataclass(frozen=True)
class Output:
    """A program's result. `truncated` means that `stdout` exceeded the limit."""

    exit_code: int
    stdout: bytes
    stderr: bytes
    truncated: bool = False


class Execution:
    """A running program. `exit_code` is set once `messages` is exhausted."""

    def __init__(self, connection: websockets.WebSocket, container: Container, timeout_s: float) -> None:
        self._connection = connection
        self._container = container
        self._timeout_s = timeout_s
        self._deadline = time.monotonic() + timeout_s
        self.exit_code = -1

    def restart_timeout(self) -> None:
        self._deadline = time.monotonic() + self._timeout_s

    def send(self, stdin: bytes) -> None:
        try:
            self._connection.settimeout(self._remaining_s())
            for start in range(0, len(stdin), _CHUNK):
                self._connection.send_binary(bytes([_STDIN]) + stdin[start : start + _CHUNK])
        except TimeoutError:
            raise self._timeout_error() from None
        except CONNECTION_ERRORS as error:
            raise stream_broken(str(self._container), error) from None

    def messages(self) -> Iterator[tuple[int, bytes]]:
        """Yield (STDOUT or STDERR, bytes) as output arrives."""
        while True:
            opcode, data = self._receive()
            if opcode == CLOSE:
                raise stream_broken(str(self._container), "closed before the program's exit code arrived")
            if opcode not in (BINARY, TEXT) or len(data) < 2:
                continue  # pings, and the empty messages that open each channel
            if data[0] == _STATUS:
                self.exit_code = _exit_code(self._container, data[1:])
                return
            if data[0] in (STDOUT, STDERR):
                yield data[0], data[1:]

    def _receive(self) -> tuple[int, bytes]:
        try:
            self._connection.settimeout(self._remaining_s())
            opcode, data = self._connection.recv_data()
        except TimeoutError, websockets.WebSocketTimeoutException:
            raise self._timeout_error() from None
        except CONNECTION_ERRORS as error:
            raise stream_broken(str(self._container), error) from None
        return opcode, data if isinstance(data, bytes) else str(data).encode()

    def _remaining_s(self) -> float:
        remaining = self._deadline - time.monotonic()
        if remaining <= 0:
            raise self._timeout_error()
        return remaining

    def _timeout_error(self) -> HoldfastError:
        return TransientError(
            "kubernetes_exec_timeout",
            f"{self._container}: the program timed out after {self._timeout_s:g} s",
            hint="Check the connection, and the load on the node and its disk.",
        )


@contextmanager
def start_execution(
    api: KubernetesApi, container: Container, argv: Sequence[str], *, stdin: bool, timeout_s: float
) -> Iterator[Execution]:
    """Start a program. Leaving the `with` block closes the connection, and the program gets a broken pipe."""
    query = [("command", each) for each in argv] + [("stdout", "true"), ("stderr", "true")]
    query += [("stdin", "true")] if stdin else []
    query += [("container", container.name)] if container.name else []
    connection = api.connect(container.namespace, container.pod, "exec", query)
    try:
        yield Execution(connection, container, timeout_s)
    finally:
        hang_up(connection)


def execute(
    api: KubernetesApi,
    container: Container,
    argv: Sequence[str],
    *,
    stdin: bytes = b"",
    limit: int = 1 << 20,
    timeout_s: float = 30.0,
) -> Output:
    """Run a program to completion. A non-zero exit code is a result, not an error.

    Raises PermanentError `kubernetes_exec_failed` if it cannot start, or TransientError `kubernetes_exec_timeout` or
    `kubernetes_stream_broken`.
    """
    buffers: dict[int, bytearray] = {STDOUT: bytearray(), STDERR: bytearray()}
    truncated = False
    with start_execution(api, container, argv, stdin=bool(stdin), timeout_s=timeout_s) as execution:
        execution.send(stdin)
        for channel, data in execution.messages():
            remaining = limit - len(buffers[channel])
            truncated |= channel == STDOUT and len(data) > remaining
            buffers[channel] += data[:remaining]
    return Output(execution.exit_code, bytes(buffers[STDOUT]), bytes(buffers[STDERR]), truncated)


def _exit_code(container: Container, text: bytes) -> int:
    try:
        status = json.loads(text)
        if status.get("status") == "Success":
            return 0
        causes = (status.get("details") or {}).get("causes") or []
        codes = [int(cause["message"]) for cause in causes if cause.get("reason") == "ExitCode"]
        message = str(status.get("message", ""))[:500]
    except ValueError, AttributeError, KeyError, TypeError:
        codes, message = [], text[:500].decode(errors="replace")
    if codes:
        return codes[0]
    if "not found" in message or "no such file" in message or "permission denied" in message:
        raise PermanentError(
            "kubernetes_exec_failed",
            f"{container}: the program could not be started: {message}",
            hint="Check that the container's image includes this program.",
        )
    raise stream_broken(str(container), message)
