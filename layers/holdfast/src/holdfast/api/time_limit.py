"""Check nodes within API Gateway's limit of 29 seconds.

The first call to an unresponsive node times out quickly. Later calls to that node fail immediately with the same error,
so the inspection still has time to report the node as unreachable.
"""

from typing import TYPE_CHECKING, Any, cast

from holdfast.adapters.transports.base import Running, Transport
from holdfast.api.request_context import RequestContext
from holdfast.errors import TransientError
from holdfast.models.cluster import NodeTransport
from holdfast.models.command import Command, CommandResult
from holdfast.models.run import Pending

if TYPE_CHECKING:
    from holdfast.runs.services import Services

# One step of a check normally takes a second or two, even over Systems Manager.
STEP_TIMEOUT_S = 8.0


class OutOfTimeError(Exception):
    """The request has run out of time. This is not a HoldfastError, for which the node would be blamed."""

    def __init__(self, command: str) -> None:
        super().__init__(command)
        self.command = command


class TimeLimitedCheck:
    """Runs one check of the nodes within the request's time budget.

    `command` is the equivalent CLI command, which is suggested to the caller if time runs out.
    """

    def __init__(self, request: RequestContext, command: str) -> None:
        self._services, self._budget, self._command = request.services, request.sleep, command
        self._failures: dict[str, TransientError] = {}
        self._remaining_at_start: dict[tuple[str, str], float] = {}

    @property
    def services(self) -> "Services":
        return cast("Services", _TimeLimitedServices(self._services, self))

    @property
    def unreachable(self) -> tuple[str, ...]:
        return tuple(sorted(self._failures))

    def wait(self, pending: Pending) -> None:
        """Sleep until the next poll. Raises OutOfTimeError if that would miss the deadline."""
        if pending.wait_s > self._budget.remaining_s:
            raise OutOfTimeError(self._command)
        self._budget(pending.wait_s)

    def run(self, nodes: Transport, node: str, key: str, command: Command, handle: str) -> Running | CommandResult:
        """Run or poll a step. Raises OutOfTimeError, or TransientError `node_unreachable` if the step times out."""
        if failure := self._failures.get(node):
            raise TransientError(failure.code, failure.message, hint=failure.hint)
        if self._budget.remaining_s <= 0:
            raise OutOfTimeError(self._command)
        remaining_at_start = self._remaining_at_start.setdefault((node, key), self._budget.remaining_s)
        try:
            result = nodes.run(node, key, command, handle)
            if isinstance(result, Running) and remaining_at_start - self._budget.remaining_s > STEP_TIMEOUT_S:
                nodes.cancel(node, key)
                text = f"{node} did not respond within {STEP_TIMEOUT_S:.0f} seconds"
                raise TransientError("node_unreachable", text, hint=f"Use the CLI, which waits longer: {self._command}")
        except TransientError as error:
            if error.code == "node_unreachable":
                self._failures[node] = error
            raise
        return result


class _TimeLimitedServices:
    """The given services, with a node transport that enforces the deadline."""

    def __init__(self, services: "Services", check: TimeLimitedCheck) -> None:
        self._services, self._check = services, check

    def __getattr__(self, name: str) -> Any:
        return getattr(self._services, name)

    def nodes(self, transport: NodeTransport) -> "_TimeLimitedTransport":
        return _TimeLimitedTransport(self._services.nodes(transport), self._check)


class _TimeLimitedTransport:
    def __init__(self, nodes: Transport, check: TimeLimitedCheck) -> None:
        self._nodes, self._check = nodes, check

    def __getattr__(self, name: str) -> Any:
        return getattr(self._nodes, name)

    def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:
        return self._check.run(self._nodes, node, key, command, handle)
