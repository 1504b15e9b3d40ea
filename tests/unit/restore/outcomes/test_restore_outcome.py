"""Only the execution named in a run's record may end the run. Other executions report only their own end."""

import json
from typing import Any

import pytest

from builders.changes import RUN, begin, end, record_approval, record_step, set_progress
from builders.fake_node_backups import attach_transport
from builders.fake_nodes import FakeNodes, nodes_spec
from builders.runs import NOON
from builders.services import MemoryServices, services_with
from doubles.memory_transports import MemoryTransport
from holdfast.common.naming import run_key
from holdfast.errors import RefusedError
from holdfast.models.restore import (
    ChangeEndedEvent,
    ChangeFailedEvent,
    ChangeRequest,
    ChangeRun,
    ChangeState,
    EndedState,
    ExecutionContext,
    Failure,
    FailureDecision,
)
from holdfast.models.run import CaughtError, ErrorInfo, Outcome
from holdfast.restore.outcomes import outcome
from holdfast.restore.records.run_state import resume_or_abort, run_of, take_over

CLUSTER = "prod-1"
ERROR_JSON = json.dumps({"code": "lease_lost", "message": "another execution took over"})
LOST = CaughtError(Error="RefusedError", Cause=json.dumps({"errorMessage": ERROR_JSON}))


def running() -> tuple[MemoryServices, MemoryTransport]:
    """Set up an approved run that has stopped the API servers on three nodes."""
    services = services_with(nodes_spec())
    transport = attach_transport(FakeNodes(services))
    begin(services)
    record_approval(services)
    set_progress(services, "Restore")
    record_step(services, "stop-api")
    return services, transport


def current_run(services: MemoryServices) -> ChangeRun:
    return run_of(services.runs.get(CLUSTER, RUN))


def execution(name: str, redrives: int = 0, **extra_input: Any) -> ExecutionContext:
    fields = {"Name": name, "StartTime": NOON, "Input": {"cluster": CLUSTER, **extra_input}, "RedriveCount": redrives}
    return ExecutionContext.model_validate(fields)


def continue_run(services: MemoryServices, number: int, action: str = "resume") -> ChangeRun:
    request = ChangeRequest.model_validate({"cluster": CLUSTER, action: RUN})
    return resume_or_abort(services, request, f"{RUN}-{number}").run


def ended(
    services: MemoryServices, run: ChangeRun, context: ExecutionContext, failure: Failure
) -> Outcome | ChangeState:
    state = EndedState(run=run, decided=FailureDecision(failure=failure))
    return outcome.end(services, ChangeEndedEvent(execution=context, state=state))


def failure(redrives: int = 0, *, goes_back: bool = False) -> Failure:
    error = ErrorInfo(code="lease_lost", family="refused", message="another execution took over")
    return Failure(error=error, phase="Restore", goes_back=goes_back, redrives=redrives)


def test_a_redriven_execution_does_not_interfere_with_the_one_that_resumed_its_run() -> None:
    services, transport = running()
    old = current_run(services)
    end(services, code="run_aborted", phase="Restore")
    continue_run(services, 2)
    services.notifier.outcomes.clear()

    redriven = execution(RUN, 1, backup="20261120T120000Z-r-1a2b3c")
    decided = outcome.decide(services, ChangeFailedEvent(execution=redriven, run=old, error=LOST))
    assert (decided.goes_back, transport.cancelled) == (False, [])

    result = ended(services, old, redriven, decided)
    assert isinstance(result, Outcome)
    assert result.error is not None
    assert result.error.code == "lease_lost"
    record = services.runs.get(CLUSTER, RUN)
    assert (record.execution, record.outcome) == (f"{RUN}-2", None)
    assert services.leases.holder(CLUSTER) == RUN
    assert services.notifier.outcomes == []


def test_a_superseded_execution_reports_under_its_own_name() -> None:
    services, _ = running()
    end(services, code="run_aborted", phase="Restore")
    second = continue_run(services, 2)
    end(services, code="run_aborted", phase="Restore")
    continue_run(services, 3)

    result = ended(services, second, execution(f"{RUN}-2", resume=RUN), failure())
    assert services.runs.get(CLUSTER, f"{RUN}-2").outcome == result == services.notifier.outcomes[-1]
    assert services.runs.get(CLUSTER, RUN).outcome is None
    assert services.leases.holder(CLUSTER) == RUN


def test_a_superseded_execution_cannot_finish_the_run() -> None:
    services, _ = running()
    old = current_run(services)
    end(services, code="run_aborted", phase="Restore")
    continue_run(services, 2)

    with pytest.raises(RefusedError, match="lease_lost"):
        outcome.finish(services, old)
    assert services.runs.get(CLUSTER, RUN).outcome is None


def test_a_failure_after_the_run_has_ended_rolls_nothing_back() -> None:
    """An execution that was stopped in a phase and then redriven enters that phase again, and is refused."""
    services, transport = running()
    end(services, code="run_aborted", phase="Restore")
    event = ChangeFailedEvent(execution=execution(RUN, 1), run=current_run(services), error=LOST)
    assert outcome.decide(services, event).goes_back is False
    assert transport.cancelled == []


def test_only_one_of_two_concurrent_resumes_succeeds() -> None:
    services, _ = running()
    end(services, code="run_aborted", phase="Restore")
    record = services.runs.get(CLUSTER, RUN)
    second, third = (current_run(services).model_copy(update={"execution": f"{RUN}-{number}"}) for number in (2, 3))
    take_over(services, record, second)
    with pytest.raises(RefusedError, match="run_at_work"):
        take_over(services, record, third)
    take_over(services, record, second)  # a retry after a lost response
    assert services.runs.get(CLUSTER, RUN).execution == second.execution


@pytest.mark.parametrize("undone", [False, True])
def test_a_redriven_abort_rolls_back_and_never_executes_the_plan(*, undone: bool) -> None:
    services, _ = running()
    end(services, code="run_aborted", phase="Restore")
    rollback = continue_run(services, 2, "abort")
    if undone:
        record_step(services, "stop-api", ("n1",), undo=True)
    first = execution(f"{RUN}-2", abort=RUN)
    assert isinstance(ended(services, rollback, first, failure(goes_back=True)), Outcome)

    state = ended(services, rollback, execution(f"{RUN}-2", 1, abort=RUN), failure(goes_back=True))
    assert isinstance(state, ChangeState)
    assert (state.abort, state.run) == (True, rollback)
    assert services.runs.get(CLUSTER, RUN).outcome is None


def test_a_redriven_abort_that_fails_again_ends() -> None:
    """The failure that the Aborted state creates includes the execution, and therefore its redrive count."""
    services, _ = running()
    end(services, code="run_aborted", phase="Restore")
    rollback, redriven = continue_run(services, 2, "abort"), execution(f"{RUN}-2", 1, abort=RUN)
    state = EndedState(run=rollback, decided=FailureDecision(failure=failure(goes_back=True), execution=redriven))
    assert isinstance(outcome.end(services, ChangeEndedEvent(execution=redriven, state=state)), Outcome)


def test_a_redrive_of_a_run_without_a_plan_is_refused() -> None:
    services, _ = running()
    run = current_run(services)
    services.bucket.remove([run_key(CLUSTER, RUN, "plan.json")])
    assert isinstance(ended(services, run, execution(RUN), failure()), Outcome)
    with pytest.raises(RefusedError, match="nothing_to_resume"):
        ended(services, run, execution(RUN, 1), failure())


def test_the_urls_of_an_unfinished_emergency_backup_are_cleared() -> None:
    services, _ = running()
    key = run_key(CLUSTER, RUN, "upload.txt")
    services.bucket.put(key, b"https://presigned\n")
    ended(services, current_run(services), execution(RUN), failure())
    assert services.bucket.read(key) == b""


def test_the_outcome_warns_about_components_that_are_still_down_after_a_rollback() -> None:
    services, _ = running()
    record_step(
        services, "stop-api", ("n2",), undo=True, report={"back": ["kube-apiserver"], "down": ["kube-apiserver"]}
    )
    result = ended(services, current_run(services), execution(RUN), failure(goes_back=True))
    assert isinstance(result, Outcome)
    (warning,) = result.warnings
    assert "kube-apiserver is not running there" in warning
