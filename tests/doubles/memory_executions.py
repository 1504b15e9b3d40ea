"""In-memory executions. Tests advance them with `enter` and `finish`."""

from collections.abc import Callable
from dataclasses import replace
from threading import Lock

from holdfast.adapters.executions.base import ExecutionView, Status
from holdfast.adapters.executions.failures import question_closed, run_unknown
from holdfast.adapters.faults import FaultInjector


class MemoryExecutions(FaultInjector):
    """Executions in memory. `payloads` has the inputs by name, in start order. `answers` has the responses by token."""

    def __init__(self) -> None:
        super().__init__()
        self._lock = Lock()
        self._views: dict[str, ExecutionView] = {}
        self.payloads: dict[str, str] = {}
        self.answers: dict[str, str] = {}
        self._waiting: set[str] = set()

    def start(self, name: str, payload: str) -> bool:
        self._raise_injected("start")
        with self._lock:
            if name in self._views:
                return False
            self._views[name] = ExecutionView(name=name, status="RUNNING", phases=(), input=payload)
            self.payloads[name] = payload
        return True

    def start_once(self, name: str, payload: str) -> bool:
        return self.start(name, payload)

    def view(self, name: str) -> ExecutionView:
        self._raise_injected("view")
        if name not in self._views:
            raise run_unknown(name)
        return self._views[name]

    def stop(self, name: str, cause: str) -> None:
        self._raise_injected("stop")
        view = self.view(name)
        if view.status == "RUNNING":
            self._views[name] = replace(view, status="ABORTED", error="Holdfast.Aborted", cause=cause)

    def answer(self, token: str, payload: str) -> None:
        self._raise_injected("answer")
        self._settle(token, payload)

    def decline(self, token: str, error: str, cause: str) -> None:
        self._raise_injected("decline")
        self._settle(token, f"{error}: {cause}")

    def wait_for(self, token: str) -> None:
        """Simulate a state that waits on this token."""
        self._waiting.add(token)

    def _settle(self, token: str, response: str) -> None:
        if token not in self._waiting:
            raise question_closed()
        self._waiting.remove(token)
        self.answers[token] = response

    def enter(self, name: str, phase: str) -> None:
        self._views[name] = replace(self._views[name], phases=(*self._views[name].phases, phase))

    def finish(self, name: str, *, error: str = "", cause: str = "", output: str = "") -> None:
        status: Status = "FAILED" if error else "SUCCEEDED"
        self._views[name] = replace(self._views[name], status=status, error=error, cause=cause, output=output)


class MemoryFunction(FaultInjector):
    """A Function that calls `work` and records each event in `payloads`."""

    def __init__(self, work: Callable[[str], str]) -> None:
        super().__init__()
        self._work = work
        self.payloads: list[str] = []

    def call(self, payload: str) -> str:
        self._raise_injected("call")
        self.payloads.append(payload)
        return self._work(payload)
