"""The restore state machine in process: restore.asl.json and phase.asl.json with the real handlers.

At a Wait state, the machine calls `on_wait` with the number of seconds. builders/asl.py lists what is not simulated.
"""

import json
from collections.abc import Callable
from typing import Any

from builders.asl import Interpreter, Json, StatesError, definition, new_execution
from builders.lambdas import RuntimeExit, invoke, report_end
from builders.machine import run_merges
from holdfast.models.restore import ChangeRequest, ChangeRun, ChangeState, ExecutionContext
from holdfast.models.run import Outcome
from holdfast.restore.approvals import approval
from holdfast.restore.records.run_state import load_plan
from holdfast.runs.services import Services
from holdfast.runtime.handler import RunEnded

# More polls than any test run needs.
MAX_POLLS = 1500


class Killed(RuntimeExit):
    """Simulates a killed function: no Holdfast code runs after it, and the definition decides whether to retry."""


class Stopped(BaseException):
    """Simulates a stopped execution: no further state runs, and a status change event is sent."""


class ChangeMachine(Interpreter):
    """Runs restores in process.

    `approve` is called with the services and the run to approve or decline it. If it does neither, Approval times out.
    """

    def __init__(
        self,
        services: Services,
        *,
        on_wait: Callable[[int], None],
        approve: Callable[[Services, ChangeRun], None] | None = None,
    ) -> None:
        self.services, self.on_wait = services, on_wait
        self._approve = approve or approve_plan
        self._waits = 0
        self._data: Json = {}

    def execute(self, name: str, request: ChangeRequest) -> Outcome:
        """Run one execution and return its outcome, whether it succeeds, fails or is stopped."""
        self._waits = 0
        data = request.model_dump(mode="json", exclude_defaults=True)
        return self._run(new_execution("restore", name, self.services.clock(), data), data)

    def resume(self, execution: ExecutionContext, state: ChangeState) -> Outcome:
        """Continue an execution from the state that Started returned."""
        context = new_execution("restore", execution.name, execution.started_at, execution.input)
        return self._run(context | {"RedriveCount": execution.redrives}, state.model_dump(mode="json"), "StartedDone")

    def _run(self, execution: Json, data: Json, start_at: str = "") -> Outcome:
        try:
            return Outcome.model_validate(self.interpret(definition("restore"), execution, data, start_at))
        except Stopped:
            return self._stopped(execution)
        except StatesError as error:
            # Ended reports the outcome, and then raises in order to fail the execution.
            ended = error.__cause__ and error.__cause__.__context__
            return ended.outcome if isinstance(ended, RunEnded) else self._stopped(execution, error)

    def _stopped(self, execution: Json, error: StatesError | None = None) -> Outcome:
        reported = report_end(self.services, "${RestoreStoppedFunction}", execution, error)
        assert reported is not None
        return reported

    def _enter(self, state: str, data: Any) -> None:
        self._data = data
        if state == "StartedWaits" and data["look"].keys() & {"merging", "search", "saving"}:
            run_merges(self.services, self.on_wait)

    def _invoke(self, _state: str, function: str, event: Json) -> Any:
        return invoke(self.services, function, event)

    def _new_token(self, data: Json) -> str:
        token = f"token-of-{data['run']['run_id']}"
        executions: Any = self.services.restore_executions
        executions.answers.pop(token, None)
        executions.wait_for(token)
        return token

    def _await_answer(self, token: str, data: Json) -> Any:
        self._approve(self.services, ChangeRun.model_validate(data["run"]))
        answer = self.services.restore_executions.answers.get(token)  # type: ignore[attr-defined]
        if answer is None:
            raise StatesError("States.Timeout")
        if not answer.startswith("{"):
            raise StatesError(*answer.split(": ", 1))
        return json.loads(answer)

    def _wait(self, seconds: int) -> None:
        self._waits += 1
        assert self._waits < MAX_POLLS, f"the machine never stops waiting at {self._data.get('pending', 'Started')}"
        self.on_wait(seconds)


def approve_plan(services: Services, run: ChangeRun) -> None:
    """Approve the run's stored plan."""
    digest = load_plan(services, run).digest
    approval.approve(
        services, run.cluster_id, run.run_id, approved_by="a test", confirmation=run.cluster_id, digest=digest
    )
