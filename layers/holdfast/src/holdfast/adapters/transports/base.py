"""The contract of a transport: how commands and files reach the nodes of one cluster.

Requirements for every implementation, enforced by tests/contract/test_transport_contract.py:

- `run` starts or polls a step, and waits at most `Command.poll_wait_s` for it to finish. A step's state is in a
  directory on the node, named after its key (node_scripts/step.sh). So a second `run` with the same key finds the step,
  running or finished, even if the first caller has exited.
- No value of `Command.secrets` ever appears in a process's arguments, a log, an error, a handle, or anything that
  a service stores.
- A `node` that is not in `nodes` raises InvalidInputError `node_unknown`.
- Methods raise only Holdfast errors: TransientError `node_unreachable` (a failed connection or an offline agent) or
  `node_step_lost`, PermanentError `node_access_denied` or `node_sudo_refused`, and the implementation's own codes.
- `node_step_lost` means that a reboot or kill ended the step without an exit code. The step's files are removed, so the
  next `run` restarts it.
- A failed command is not an error: it returns a `CommandResult` with its exit code.
- An unsupported operation raises PermanentError `transport_cannot` and is absent from `capabilities`.
- `close` closes all connections, and is safe to call twice.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from datetime import datetime
from typing import Literal, Protocol

from holdfast.models.command import Command, CommandResult

# Steps with such a key are sent every minute, and end within one.
CAPTURE_KEY_PREFIX = "capture-"

Capability = Literal["run", "upload_file", "fetch_file", "stream", "port_forward", "exec"]


@dataclass(frozen=True)
class Running:
    """A step in progress.

    `handle` is passed to the next poll (for example an SSM command id). It is JSON-safe, at most 2,000 characters long,
    and never secret. `done` and `total` are byte counts; both are 0 if the step reports no progress. `last_line` is the
    step's latest output line. `silent_since` is set while a service such as SSM waits for the node to accept the
    command, which may mean that the node is down. Unless `is_sent`, the step starts only if it is polled again.
    """

    handle: str = ""
    done: int = 0
    total: int = 0
    last_line: str = ""
    silent_since: datetime | None = None
    is_sent: bool = True


@dataclass(frozen=True)
class Duplex:
    """The standard input and output of a program on a node. `receive` returns b"" once the program has ended."""

    send: Callable[[bytes], None]
    receive: Callable[[], bytes]


class Transport(Protocol):
    """Access to a cluster's nodes. `run` starts a step, or polls it by its key or by the last poll's handle."""

    @property
    def capabilities(self) -> frozenset[Capability]: ...

    @property
    def nodes(self) -> tuple[str, ...]: ...

    def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult: ...

    def cancel(self, node: str, key: str) -> None:
        """Stop the step and remove the files that it left behind. Best effort: an unreachable node is not an error.

        A `key` that ends with a dot matches all steps with that prefix (common/naming.py: step_key_prefix).
        """

    def upload_file(self, node: str, path: str, data: bytes, *, mode: int = 0o600) -> None:
        """Atomically write a file of at most 1 MiB as root. Its directory must exist."""

    def fetch_file(self, node: str, path: str, *, limit: int = 1 << 20) -> bytes:
        """Read a file of at most `limit` bytes as root.

        Raises PermanentError `node_file_missing` or `node_file_too_large`.
        """

    def stream(self, node: str, argv: tuple[str, ...]) -> AbstractContextManager[Iterator[bytes]]:
        """Run a program as root and stream its stdout. Leaving the `with` block early stops the program.

        After the last byte, a non-zero exit code raises PermanentError `node_command_failed` with the program's stderr.
        """

    def port_forward(self, node: str, port: int, *, host: str = "127.0.0.1") -> AbstractContextManager[tuple[str, int]]:
        """Forward a local loopback port to `port` on the node, and yield the local (host, port).

        `host` is one of the node's own addresses. Kubernetes can forward only to the node's loopback address.
        """

    def exec(self, node: str, argv: tuple[str, ...], *, timeout_s: float = 30.0) -> CommandResult:
        """Run a program in the node's etcd container, without a shell, and wait for it. Kubernetes only."""

    def close(self) -> None: ...


def connect_in_parallel(transport: Transport, nodes: Sequence[str]) -> None:
    """Have a transport that keeps connections open them all at once, so that their timeouts do not add up.

    Such a transport has a method `connect`. It raises nothing: a node's error comes from the next call for that node.
    """
    if len(nodes) > 1 and (connect := getattr(transport, "connect", None)):
        connect(nodes)


def runs_in_parallel(transport: Transport) -> bool:
    """Return whether `run` and `cancel` may be called for different nodes at once, from different threads."""
    return getattr(transport, "is_parallel", False) is True


def placement_of(transport: Transport, node: str) -> dict[str, str]:
    """Return the `instance` and `region` of a node's machine, if the transport knows them."""
    method = getattr(transport, "placement", None)
    return method(node) if method else {}


def expedite(transport: Transport) -> Transport:
    """Have a transport that sends commands through a service wait for them, side by side, and return it.

    That takes more calls to the service, so it is for work on one cluster that a person is waiting for.
    """
    if method := getattr(transport, "expedite", None):
        method()
    return transport
