"""The contract for starting and watching executions. Unique names deduplicate repeated events."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal, Protocol

type Status = Literal["RUNNING", "SUCCEEDED", "FAILED", "TIMED_OUT", "ABORTED"]


@dataclass(frozen=True)
class ExecutionView:
    """An execution's status. `phases` lists the states entered, in order. `times` has their entry times, if known."""

    name: str
    status: Status
    phases: tuple[str, ...]
    error: str = ""
    cause: str = ""
    times: tuple[datetime, ...] = field(default=(), compare=False)
    input: str = field(default="", compare=False)
    output: str = field(default="", compare=False)  # "" until it has succeeded

    def entered_at(self, phase: str) -> datetime | None:
        """Return when the phase was first entered."""
        return next((at for name, at in zip(self.phases, self.times, strict=False) if name == phase), None)


class Executions(Protocol):
    def start(self, name: str, payload: str) -> bool:
        """Start an execution. Returns False if the name is taken, by a running or finished execution.

        Raises TransientError `executions_unavailable`, or PermanentError `executions_access_denied`,
        `executions_refused` or `state_machine_missing`.
        """

    def start_once(self, name: str, payload: str) -> bool:
        """Like `start`, but does not check the name first. This saves requests when many runs start at once.

        May also return True if an execution of that name is already running.
        """

    def view(self, name: str) -> ExecutionView:
        """Return the execution's current status. Raises PermanentError `run_unknown`."""

    def stop(self, name: str, cause: str) -> None:
        """Stop the execution if it is running. Raises PermanentError `run_unknown`."""

    def answer(self, token: str, payload: str) -> None:
        """Complete the state that waits on the task token, with `payload` as its output.

        Raises PermanentError `question_closed` if it is no longer waiting.
        """

    def decline(self, token: str, error: str, cause: str) -> None:
        """Fail the waiting state. Raises PermanentError `question_closed` if it is no longer waiting."""


class Function(Protocol):
    def call(self, payload: str) -> str:
        """Invoke the function and return its JSON result, or re-raise its error.

        Raises PermanentError `functions_refused` or TransientError `functions_unavailable`. A client timeout also
        raises `functions_unavailable`, but the function keeps running.
        """
