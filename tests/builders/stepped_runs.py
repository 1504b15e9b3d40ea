"""The restore state machine beside a command that follows it: `step` runs each execution until it next waits."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta

from builders.restore_machine import ChangeMachine
from builders.services import MemoryServices
from holdfast.models.restore import ChangeRequest, ChangeRun
from holdfast.runs.services import Services


class _Closed(BaseException):
    """Ends an execution that is still waiting when the test ends."""


class _Execution(threading.Thread):
    """A thread that runs only while the test's thread waits in `step`."""

    def __init__(self, services: MemoryServices, name: str) -> None:
        super().__init__(name=name, daemon=True)
        self._services, self._turn, self._paused = services, threading.Semaphore(0), threading.Semaphore(0)
        self.has_ended = self.is_closed = False

    def run(self) -> None:
        executions = self._services.restore_executions
        machine = ChangeMachine(self._services, on_wait=self._wait, approve=self._await_answer)
        try:
            self._turn.acquire()
            outcome = machine.execute(self.name, ChangeRequest.model_validate_json(executions.payloads[self.name]))
            executions.finish(self.name, error=outcome.error.code if outcome.error else "")
        except _Closed:
            return
        finally:
            self.has_ended = True
            self._paused.release()

    def step(self) -> None:
        if not self.has_ended:
            self._turn.release()
            self._paused.acquire()

    def _wait(self, seconds: int) -> None:
        self._services.clock.advance(timedelta(seconds=seconds))
        self._paused.release()
        self._turn.acquire()
        if self.is_closed:
            raise _Closed

    def _await_answer(self, _services: Services, run: ChangeRun) -> None:
        while f"token-of-{run.run_id}" not in self._services.restore_executions.answers:
            self._wait(0)


class SteppedRuns:
    def __init__(self, services: MemoryServices) -> None:
        self._services = services
        self._executions: dict[str, _Execution] = {}

    def step(self) -> None:
        for name in list(self._services.restore_executions.payloads):
            if name not in self._executions:
                self._executions[name] = _Execution(self._services, name)
                self._executions[name].start()
            self._executions[name].step()

    def close(self) -> None:
        for execution in self._executions.values():
            execution.is_closed = True
            execution.step()


@contextmanager
def stepped_runs(services: MemoryServices) -> Iterator[SteppedRuns]:
    runs = SteppedRuns(services)
    try:
        yield runs
    finally:
        runs.close()
