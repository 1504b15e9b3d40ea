"""Step Functions: each execution is a task that runs one of the builders' state machines."""

import json
from collections.abc import Callable
from contextlib import nullcontext, suppress
from datetime import datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING, Any

from builders.asl import Interpreter, Json, StatesError, definition, new_execution
from builders.lambdas import report_end
from builders.machine import BackupMachine
from builders.restore_machine import ChangeMachine, Killed, Stopped
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.base import Model
from holdfast.models.restore import ChangeRequest, ChangeRun
from holdfast.models.run import BackupRequest, Outcome
from holdfast.runs.services import Services

if TYPE_CHECKING:
    from simulation.world.world import World

_APPROVAL_TIMEOUT_S = definition("restore")["States"]["Approval"]["TimeoutSeconds"]
# After this many waits, an execution polls only once a minute, so that a long timeout is cheap to simulate.
_PROMPT_WAITS = 25
# Lambda retries an event twice.
_DELIVERIES = 3


class Machines:
    """`stop_event_delay_s` is the time until a stopped restore's event arrives. Its phase continues until then."""

    def __init__(self, world: "World") -> None:
        self._world = world
        self.stop_event_delay_s = 5
        self.repeats_states = False
        self.failing_state = ""

    def start_backup(self, name: str, payload: str) -> None:
        def work() -> None:
            self._back_up(name, BackupRequest.model_validate_json(payload))

        self._world.scheduler.spawn(work)

    def start_fleet(self, name: str, payload: str) -> None:
        def work() -> None:
            execution = new_execution("fleet", name, self._world.clock(), json.loads(payload))
            output = _Fleet(self._back_up).interpret(definition("fleet"), execution, execution["Input"])
            self._world.services.fleets.finish(name, output=json.dumps(output))

        self._world.scheduler.spawn(work)

    def start_change(self, name: str, payload: str) -> None:
        self._world.scheduler.spawn(_Change(self._world, name, ChangeRequest.model_validate_json(payload)).run)

    def _back_up(self, name: str, request: BackupRequest) -> str:
        """Run a backup, and return the execution's error, if any."""
        world, services = self._world, self._world.services
        machine = _Backup(services, on_wait=_waiter(world), on_phase=self._enter, repeat=self.repeats_states)
        machine.input, machine.world = request.model_dump(exclude_unset=True), world
        if request.target:
            machine.input["kind"] = request.kind
        else:
            log, is_own = world.model.clusters[request.cluster].log, name in world.logs.started_backups
            log.backup_started(world.now, saves_keys=not (request.verify or request.adopt), is_own=is_own)
        self.repeats_states, started_at, struck = False, world.clock(), world.faults.struck
        if not request.replay:  # a restore seals its result as an emergency backup
            world.model.clusters[request.cluster].backup_runs.add(name)
        world.observe("backup starts", request=request, run=name)
        try:
            result: Model | None = machine.output(request.cluster, started_at, name)
        except StatesError as failure:  # the Failed state failed too
            execution = new_execution("backup", name, started_at, request.model_dump(mode="json"))
            result = deliver(partial(report_end, services, "${BackupStoppedFunction}", execution, failure))
        error = "States.TaskFailed" if result is None else getattr(getattr(result, "error", None), "code", "")
        if name in services.executions.payloads:
            services.executions.finish(name, error=error, output=result.model_dump_json() if result else "")
        if isinstance(result, Outcome):
            world.run_ended(result, had_faults=world.faults.struck > struck)
        return error

    def _enter(self, state: str) -> None:
        if state == self.failing_state:
            self.failing_state = ""
            self._world.count(f"state {state} fails")
            raise PermanentError("storage_access_denied", "access denied (injected fault)")


def deliver[T](function: Callable[[], T]) -> T | None:
    """Invoke a function with an event, as Lambda does. Return None if every attempt fails."""
    for _ in range(_DELIVERIES):
        with suppress(HoldfastError, Killed, StatesError):
            return function()
    return None


def _waiter(world: "World") -> Callable[[int], None]:
    waits = iter(range(_PROMPT_WAITS))
    return lambda seconds: world.scheduler.wait(seconds if next(waits, None) is not None else max(seconds, 60))


class _Fleet(Interpreter):
    def __init__(self, back_up: Callable[[str, BackupRequest], str]) -> None:
        self._back_up = back_up

    def _run_nested(self, _machine: str, execution: Json) -> None:
        if error := self._back_up(execution["Name"], BackupRequest.model_validate(execution["Input"])):
            raise StatesError(error)


class _Backup(BackupMachine):
    """Tells the world when a backup reads or proves the log."""

    world: "World"

    def _invoke(self, state: str, function: str, event: Json) -> Any:
        world = self.world
        reads_log = state == "Compare" or (state == "Snapshot" and self.input.get("target"))
        with world.logs.reading(world.clusters[str(self.input["cluster"])]) if reads_log else nullcontext():
            result = super()._invoke(state, function, event)
        if state == "Compare" and not result["pending"] and (proof := result.get("proof")):
            world.count(f"log {proof['result']}")
            world.tell(f"the log before {proof['backup_id']} is {proof['result']} {proof['reason']}")
        return result


class _Change(ChangeMachine):
    def __init__(self, world: "World", name: str, request: ChangeRequest) -> None:
        super().__init__(world.services, on_wait=_waiter(world), approve=self._wait_for_answer)
        self._world, self._name, self._request = world, name, request
        self._executions = world.services.restore_executions
        self._run_id = request.resume or request.abort or name
        self._restore = world.model.clusters[request.cluster].restore(self._run_id)
        self._stop_event_at: datetime | None = None

    def run(self) -> None:
        world, struck = self._world, self._world.faults.struck
        self._restore.begin(world.clusters[self._request.cluster].etcd)
        result: Outcome | None = self.execute(self._name, self._request)
        if not self._is_stopped():
            error = "States.TaskFailed" if result is None else result.error.code if result.error else ""
            self._executions.finish(self._name, error=error)
        self._restore.end(has_succeeded=result is not None and result.status == "succeeded")
        if result:
            world.run_ended(result, had_faults=world.faults.struck > struck)

    def _is_stopped(self) -> bool:
        with self._world.faults.suspended():
            return self._executions.view(self._name).status == "ABORTED"

    def _wait_for_answer(self, _: Services, run: ChangeRun) -> None:
        token, answers = f"token-of-{run.run_id}", self._executions.answers
        self._restore.await_approval(self._world.clusters[run.cluster_id].etcd)
        self._world.scheduler.wait(_APPROVAL_TIMEOUT_S, lambda: token in answers or self._is_stopped())
        self._restore.proceed(self._world.clusters[run.cluster_id].etcd)
        if self._is_stopped():
            raise Stopped

    def _invoke(self, state: str, function: str, event: Json) -> Any:
        if self._is_stopped():
            delay = timedelta(seconds=self._world.machines.stop_event_delay_s)
            self._stop_event_at = self._stop_event_at or self._world.now + delay
            if state != "Work" or self._world.now >= self._stop_event_at:
                raise Stopped
        return super()._invoke(state, function, event)

    def _run_nested(self, machine: str, execution: Json) -> Any:
        if self._is_stopped():
            raise Stopped
        return super()._run_nested(machine, execution)

    def _stopped(self, execution: Json, error: StatesError | None = None) -> Any:
        if self._stop_event_at and self._stop_event_at > self._world.now:
            self._world.scheduler.wait((self._stop_event_at - self._world.now).total_seconds())
        return deliver(partial(report_end, self.services, "${RestoreStoppedFunction}", execution, error))
