"""The backup state machine without Step Functions: the same phases, events, retries and Catch, in a loop.

Timeouts are not simulated. Where the real machine waits, this one calls `on_wait` with the number of seconds. tests/e2e
runs the real definition.
"""

import json
import tempfile
from collections.abc import Callable, Sequence
from datetime import datetime
from pathlib import Path
from typing import Any

from holdfast.engine import outcome
from holdfast.engine.backups import backup
from holdfast.engine.backups.adoption import start_adoption
from holdfast.engine.backups.reverify import start_verification
from holdfast.engine.backups.verification import verify
from holdfast.engine.catalogue import locks
from holdfast.engine.catalogue.retention import retain
from holdfast.engine.continuous.merge_phases import merge_snapshot, start_merge
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError, TransientError
from holdfast.executions.memory import MemoryExecutions
from holdfast.handler import classify_error, for_step_functions
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.run import BackupRequest, BackupState, CaughtError, FailedEvent, Outcome, Verification
from holdfast.planning.naming import scheduled_run_id

MAX_ATTEMPTS = 4
# The real machine can poll about 350 times in its 6,600 seconds, but no test needs that many.
MAX_POLLS = 200
PHASES = ("Started", "Snapshot", "Secrets", "Seal", "Verify", "Lock", "Retain", "Finished")


class Killed(BaseException):
    """Simulates a killed function: no Holdfast code runs after it."""


class BackupMachine:
    """Runs backups in process.

    `on_phase(name)` is called before each attempt of a phase and may raise. `repeat` calls every phase twice with the
    same input, as Step Functions does after a lost response, and continues with the second result.
    """

    def __init__(
        self,
        services: Services,
        *,
        on_phase: Callable[[str], None] = lambda _name: None,
        on_wait: Callable[[int], None] = lambda _seconds: None,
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
        self.state: BackupState | None = None
        self.waits = 0

    def execute(self, cluster: str, scheduled_time: datetime) -> Outcome:
        result = self.output(cluster, scheduled_time, scheduled_run_id(cluster, scheduled_time))
        assert isinstance(result, Outcome)
        return result

    def output(self, cluster: str, scheduled_time: datetime, name: str) -> Outcome | BackupState:
        """Run the execution `name`. A merge that is skipped ends with its state."""
        request = BackupRequest.model_validate({"cluster": cluster, "kind": "recurring"} | self.input | self._merge)
        try:
            for phase in ("Started", "Verify", "Lock", "Finished") if request.verify else PHASES:
                result = self._run_with_retries(phase, request, name, scheduled_time)
                while isinstance(result, BackupState) and result.pending:
                    self._wait(result.pending.wait_s)
                    result = self._run_with_retries(phase, request, name, scheduled_time)
                if request.target and isinstance(result, BackupState) and result.skipped:
                    return result
        except HoldfastError as error:
            return self._fail(request, name, scheduled_time, error)
        assert isinstance(result, Outcome)
        return result

    def _wait(self, seconds: int) -> None:
        self.waits += 1
        assert self.waits < MAX_POLLS, "the machine never stops waiting"
        self.on_wait(seconds)

    def _run_with_retries(self, phase: str, request: BackupRequest, name: str, started_at: datetime) -> Any:
        input_state = self.state
        for attempt in range(1, MAX_ATTEMPTS + 1):
            try:
                self.on_phase(phase)
                for _ in range(2 if self.repeat else 1):
                    self.state = input_state
                    result = self._phase(phase, request, name, started_at)
                return result
            except Exception as error:
                classified = classify_error(error)
                if not isinstance(classified, TransientError) or attempt == MAX_ATTEMPTS:
                    raise for_step_functions(classified, phase) from error
        raise AssertionError("every attempt returns or raises")

    def _phase(self, phase: str, request: BackupRequest, name: str, started_at: datetime) -> Any:
        if phase == "Started":
            pending = self.state.pending if self.state else None
            start = start_verification if request.verify else start_adoption if request.adopt else backup.start
            start = start_merge if request.target else start
            self.state = self._round_trip(start(self.services, request, name, started_at, pending))
            return self.state
        assert self.state
        if phase == "Snapshot" and request.target:
            self.state = self._round_trip(merge_snapshot(self.services, self.state, Path(tempfile.gettempdir())))
            return self.state
        if phase == "Snapshot":
            self.state = self._round_trip(backup.take_snapshot(self.services, self.state))
            return self.state
        if phase == "Secrets":
            if self.state.bundled:
                self.state = self._round_trip(backup.take_secrets(self.services, self.state))
            return self.state
        if phase == "Seal":
            backup.seal(self.services, self.state)
        elif phase == "Verify":
            with tempfile.TemporaryDirectory() as folder:
                report = verify(self.services, self.state.run, Path(folder))
            self.state = self.state.model_copy(update={"verification": Verification(verified=report is not None)})
        elif phase in ("Lock", "Retain") and not self._verified():
            return None
        elif phase == "Lock":
            if self.state.lock:
                self.state = self._round_trip(locks.lock(self.services, self.state))
        elif phase == "Retain":
            retain(self.services, self.state.run)
        else:
            return outcome.finish(self.services, self.state.run, self.state.warnings)
        return None

    def _verified(self) -> bool:
        return bool(self.state and self.state.verification and self.state.verification.verified)

    @staticmethod
    def _round_trip(state: BackupState) -> BackupState:
        """Pass the state through size-limited JSON, as Step Functions does between functions."""
        text = state.model_dump_json()
        assert len(text) < 262_144
        return BackupState.model_validate_json(text)

    def _fail(self, request: BackupRequest, name: str, started_at: datetime, error: HoldfastError) -> Outcome:
        cause = json.dumps({"errorMessage": str(error), "errorType": type(error).__name__})
        event = FailedEvent(
            input=request.model_dump(mode="json"),
            run_id=name,
            started_at=started_at,
            run=self.state.run if self.state else None,
            error=CaughtError(Error=type(error).__name__, Cause=cause),
        )
        return outcome.fail(self.services, event)


def run_merges(services: Services, on_wait: Callable[[int], None] = lambda _seconds: None) -> None:
    """Run the merges that were started in the in-memory `services.executions`, and store their results there."""
    executions = services.executions
    if not isinstance(executions, MemoryExecutions):
        return
    for name, payload in list(executions.payloads.items()):
        request = BackupRequest.model_validate_json(payload)
        if request.target and executions.view(name).status == "RUNNING":
            machine = BackupMachine(services, on_wait=on_wait, target=request.target, allow=request.allow)
            output = machine.output(request.cluster, services.clock(), name)
            error = output.error.code if isinstance(output, Outcome) and output.error else ""
            executions.finish(name, error=error, output="" if error else output.model_dump_json())
