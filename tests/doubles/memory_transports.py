"""An in-memory Transport whose programs are Python functions supplied by the test."""

import socket
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from datetime import datetime
from threading import Lock

from holdfast.adapters.faults import FaultInjector
from holdfast.adapters.transports.base import Capability, Running
from holdfast.adapters.transports.failures import unknown_node, unsupported_operation
from holdfast.adapters.transports.remote_files import command_failed, write_argv
from holdfast.errors import PermanentError, TransientError
from holdfast.models.command import STDERR_LIMIT, STDOUT_LIMIT, Command, CommandResult

type Program = Callable[[str, Command], CommandResult]


@dataclass
class _Step:
    result: CommandResult
    polls_left: int
    lost: bool = False


@dataclass
class MemoryTransport(FaultInjector):
    """Simulates steps without a shell: scripts are not run and secrets go nowhere.

    `program(node, command)` is called once, when a step starts. The step then stays running for `polls` polls,
    reporting `last_lines[node]` as its progress. `started` and `cancelled` record (node, key). If
    `returns_handles` is false, polls return no handle, as over SSH.
    """

    names: Sequence[str]
    program: Program
    polls: int = 0
    capabilities: frozenset[Capability] = frozenset({"run", "upload_file", "fetch_file", "stream", "port_forward"})
    files: dict[tuple[str, str], bytes] = field(default_factory=dict)
    ports: dict[tuple[str, int], tuple[str, int]] = field(default_factory=dict)
    streams: Mapping[tuple[str, ...], bytes] = field(default_factory=dict)
    started: list[tuple[str, str]] = field(default_factory=list)
    cancelled: list[tuple[str, str]] = field(default_factory=list)
    last_lines: dict[str, str] = field(default_factory=dict)
    closed: int = 0
    returns_handles: bool = True
    unreachable: frozenset[str] = frozenset()  # nodes that do not respond
    silent_since: dict[str, datetime] = field(default_factory=dict)  # each node's `Running.silent_since`

    def __post_init__(self) -> None:
        super().__init__()
        self._steps: dict[tuple[str, str], _Step] = {}
        self._lock = Lock()

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(self.names)

    def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:  # noqa: ARG002 - required by the contract
        self._check_call("run", node)
        if node in self.unreachable:
            raise TransientError("node_unreachable", f"{node}: no route to host")
        with self._lock:
            step = self._steps.get((node, key))
            if step is None:
                self.started.append((node, key))
                step = self._steps[node, key] = _Step(_truncate(self.program(node, command)), self.polls)
        if step.lost:
            del self._steps[node, key]
            raise TransientError("node_step_lost", f"{node}: the step's process disappeared")
        if step.polls_left:
            step.polls_left -= 1
            return Running(
                handle=f"{node}/{key}" if self.returns_handles else "",
                last_line=self.last_lines.get(node, ""),
                silent_since=self.silent_since.get(node),
            )
        return step.result

    def reboot(self, node: str) -> None:
        """Mark the node's running steps as lost, keeping the results of finished ones."""
        for (step_node, _), step in self._steps.items():
            step.lost = step.lost or (step_node == node and step.polls_left > 0)

    def finish_steps(self, node: str) -> None:
        """Make the node's running steps finish on the next poll."""
        for (step_node, _), step in self._steps.items():
            step.polls_left = 0 if step_node == node else step.polls_left

    def cancel(self, node: str, key: str) -> None:
        self._check_call("cancel", node)
        self.cancelled.append((node, key))
        for step_node, step_key in list(self._steps):
            if step_node == node and (step_key == key or (key.endswith(".") and step_key.startswith(key))):
                del self._steps[step_node, step_key]

    def upload_file(self, node: str, path: str, data: bytes, *, mode: int = 0o600) -> None:
        self._check_call("upload_file", node)
        write_argv(node, path, data, mode)
        self.files[node, path] = data

    def fetch_file(self, node: str, path: str, *, limit: int = 1 << 20) -> bytes:
        self._check_call("fetch_file", node)
        data = self.files.get((node, path))
        if data is None:
            raise PermanentError("node_file_missing", f"{node}: no such file: {path}")
        if len(data) > limit:
            raise PermanentError("node_file_too_large", f"{node}: {path} has {len(data)} bytes; the limit is {limit}")
        return data

    @contextmanager
    def stream(self, node: str, argv: tuple[str, ...]) -> Iterator[Iterator[bytes]]:
        self._check_call("stream", node)
        if argv not in self.streams:
            raise command_failed(node, argv[0], 127, b"not found")
        yield iter([self.streams[argv]])

    def port_forward(self, node: str, port: int, *, host: str = "127.0.0.1") -> AbstractContextManager[tuple[str, int]]:
        del host  # a node has one address
        self._check_call("port_forward", node)
        return self._forwarded(node, port)

    @contextmanager
    def _forwarded(self, node: str, port: int) -> Iterator[tuple[str, int]]:
        address = self.ports.get((node, port))
        if address is None:
            raise TransientError("node_unreachable", f"{node}: nothing is listening on port {port}")
        socket.create_connection(address, timeout=5).close()
        yield address

    def exec(self, node: str, argv: tuple[str, ...], *, timeout_s: float = 30.0) -> CommandResult:  # noqa: ARG002
        self._check_call("exec", node)
        return self.program(node, Command(script=" ".join(argv)))

    def close(self) -> None:
        self.closed += 1

    def _check_call(self, capability: str, node: str) -> None:
        self._raise_injected(capability)
        if capability != "cancel" and capability not in self.capabilities:
            raise unsupported_operation("memory", capability)
        if node not in self.names:
            raise unknown_node(node, self.names)


def _truncate(result: CommandResult) -> CommandResult:
    """Truncate the output as a real transport does."""
    truncated = len(result.stdout) > STDOUT_LIMIT
    return CommandResult(
        result.exit_code, result.stdout[:STDOUT_LIMIT], result.stderr[-STDERR_LIMIT:], result.truncated or truncated
    )
