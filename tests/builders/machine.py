"""The backup state machine in process: backup.asl.json with the real handlers.

At a Wait state, the machine calls `on_wait` with the number of seconds, and advances a test's clock if `on_wait` has
not. builders/asl.py lists what is not simulated.
"""

import json
from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from typing import Any

from pydantic_core import to_jsonable_python

from builders.asl import Interpreter, Json, StatesError, definition, new_execution
from builders.lambdas import function_error, invoke
from builders.services import Clock
from doubles.memory_executions import MemoryExecutions
from holdfast.common.naming import scheduled_run_id
from holdfast.errors import PermanentError
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.run import BackupRequest, BackupState, Outcome
from holdfast.runs.services import Services
from holdfast.runtime.handler import classify_error, for_step_functions

# The real machine can poll about 350 times in its 6,600 seconds, but no test needs that many.
MAX_POLLS = 200
PHASES = tuple(
    name for name, state in definition("backup")["States"].items() if state["Type"] == "Task" and name != "Failed"
)


class Killed(BaseException):
    """Simulates an execution that ends abruptly: no further state runs, not even Failed."""


class BackupMachine(Interpreter):
    """Runs backups in process.

    `on_phase(name)` is called before each attempt of a phase and may raise. `repeat` calls every phase twice with the
    same input, as Step Functions does after a lost response, and continues with the second result.
    """

    def __init__(
        self,
        services: Services,
        *,
        on_phase: Callable[[str], None] = lambda _name: None,
        on_wait: Callable[[int], object] = lambda _seconds: None,
        repeat: bool = False,
        force: bool = False,
        adopt: bool = False,
        own_snapshot: str | None = None,
        verify: str | None = None,
        target: RecoveryTarget | None = None,
        allow: Sequence[str] = (),
    ) -> None:
        self.services, self.on_phase, self.on_wait, self.repeat = services, on_phase, on_wait, repeat
        self.input = {"force": force, "adopt": adopt, "own_snapshot": own_snapshot, "verify": verify}
        self._merge = {"target": target, "allow": allow, "kind": "manual"} if target else {}
        self.waits = 0
        self._data: Json = {}
        self._outcome: Outcome | None = None

    @property
    def state(self) -> BackupState | None:
        """The input of the current or last state, or None until Started has returned."""
        if not self._data.get("run"):
            return None
        return BackupState.model_validate(
            {key: self._data[key] for key in self._data.keys() & BackupState.model_fields}
        )

    def execute(self, cluster: str, scheduled_time: datetime) -> Outcome:
        result = self.output(cluster, scheduled_time, scheduled_run_id(cluster, scheduled_time))
        assert isinstance(result, Outcome)
        return result

    def output(self, cluster: str, scheduled_time: datetime, name: str) -> Outcome | BackupState:
        """Run the execution `name`. One that is skipped ends with its state. Raises StatesError if Failed fails."""
        request = to_jsonable_python({"cluster": cluster, "kind": "recurring"} | self.input | self._merge)
        self._outcome = None
        try:
            output = self.interpret(
                definition("backup"), new_execution("backup", name, scheduled_time, request), request
            )
        except StatesError:
            if self._outcome is None:
                raise
            return self._outcome
        return BackupState.model_validate(output) if output.get("skipped") else Outcome.model_validate(output)

    def _enter(self, _state: str, data: Any) -> None:
        self._data = data

    def _wait(self, seconds: int) -> None:
        self.waits += 1
        assert self.waits < MAX_POLLS, "the machine never stops waiting"
        clock = self.services.clock
        before = clock.now if isinstance(clock, Clock) else None
        self.on_wait(seconds)
        if isinstance(clock, Clock) and clock.now == before:
            clock.advance(timedelta(seconds=seconds))

    def _invoke(self, state: str, function: str, event: Json) -> Any:
        if state == "Failed":
            result = invoke(self.services, function, event)
            self._outcome = Outcome.model_validate(result)
            return result
        try:
            self.on_phase(state)
        except Exception as error:
            raise function_error(for_step_functions(classify_error(error), state)) from error
        if self.repeat:
            invoke(self.services, function, event)
        return invoke(self.services, function, event)


def fail_compare(phase: str) -> None:
    """Fail the Compare state, as an `on_phase`. The backup then succeeds without waiting for a capture."""
    if phase == "Compare":
        raise PermanentError("storage_access_denied", "access denied (injected fault)")


def run_merges(services: Services, on_wait: Callable[[int], None] = lambda _seconds: None) -> None:
    """Run the merges, replays and verifications in the in-memory `services.executions`, and store the results."""
    executions = services.executions
    if not isinstance(executions, MemoryExecutions):
        return
    for name, payload in list(executions.payloads.items()):
        request = BackupRequest.model_validate_json(payload)
        if (request.target or request.verify or request.replay) and executions.view(name).status == "RUNNING":
            machine = BackupMachine(
                services, on_wait=on_wait, target=request.target, allow=request.allow, verify=request.verify
            )
            if request.replay:
                machine.input = json.loads(payload)
            output = machine.output(request.cluster, services.clock(), name)
            error = output.error.code if isinstance(output, Outcome) and output.error else ""
            executions.finish(name, error=error, output="" if error else output.model_dump_json())
