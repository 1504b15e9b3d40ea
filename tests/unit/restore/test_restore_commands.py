"""Resuming and aborting a run: what is stopped, and what is refused before anything is stopped."""

import json
from collections.abc import Callable
from datetime import timedelta

import pytest

from builders.changes import (
    BACKUP,
    NODES,
    RUN,
    begin,
    end,
    record_approval,
    record_step,
    set_progress,
    wait_for_approval,
)
from builders.runs import NOON
from builders.services import MemoryServices, services_with
from holdfast.common.naming import run_key
from holdfast.errors import PermanentError, RefusedError, none_on
from holdfast.models.run import StartedRun
from holdfast.restore.commands import abort_change, resume_change

CLUSTER = "prod-1"


def running(step: str = "stop-api") -> MemoryServices:
    services = services_with()
    begin(services)
    record_approval(services)
    set_progress(services, "Restore")
    record_step(services, step)
    return services


def abort(services: MemoryServices, sleep: Callable[[float], None] = lambda _: None) -> StartedRun | None:
    return abort_change(services, CLUSTER, RUN, aborted_by="ops", sleep=sleep)


def resume(services: MemoryServices, sleep: Callable[[float], None] = lambda _: None) -> StartedRun:
    return resume_change(services, CLUSTER, RUN, sleep=sleep)


def test_an_abort_past_the_point_of_no_return_is_refused_and_the_restore_continues() -> None:
    services = running("swap")
    with pytest.raises(RefusedError) as raised:
        abort(services)
    assert raised.value.code == "past_no_return"
    assert services.restore_executions.view(RUN).status == "RUNNING"
    assert list(services.restore_executions.payloads) == [RUN]


def test_aborting_a_run_that_another_one_blocked_leads_to_that_one() -> None:
    services = services_with()
    begin(services)
    end(services, code="unfinished_restore", phase="Started")
    with pytest.raises(RefusedError) as raised:
        abort(services)
    assert (raised.value.code, raised.value.hint) == ("unfinished_restore", "Mend it.")


def test_an_abort_that_the_swap_overtakes_does_not_promise_a_rollback() -> None:
    services = running()

    def swap_then_end(_: float) -> None:
        record_step(services, "swap")
        end(services, code="run_aborted", phase="Restore")

    with pytest.raises(RefusedError, match="no longer running") as raised:
        abort(services, swap_then_end)
    assert (raised.value.code, f"holdfast restore resume {RUN}" in raised.value.hint) == ("past_no_return", True)
    assert list(services.restore_executions.payloads) == [RUN]


def test_a_successful_run_cannot_be_aborted() -> None:
    services = running("swap")
    end(services)
    with pytest.raises(RefusedError, match="nothing_to_resume"):
        abort(services)


def test_a_successful_run_cannot_be_resumed() -> None:
    services = running("swap")
    end(services)
    with pytest.raises(RefusedError, match="nothing_to_resume"):
        resume(services)
    assert list(services.restore_executions.payloads) == [RUN]


def test_an_approved_run_waiting_for_a_backup_is_stopped_and_rolled_back() -> None:
    """Its record still has the approval request, although the task token has been used."""
    services = services_with()
    begin(services)
    wait_for_approval(services)
    services.restore_executions.answer(services.runs.get(CLUSTER, RUN).question.token, "{}")  # type: ignore[union-attr]
    rollback = abort(services, lambda _: end(services, code="run_aborted", phase="Shutdown"))
    assert rollback is not None
    assert json.loads(services.restore_executions.payloads[rollback.execution]) == {"cluster": CLUSTER, "abort": RUN}
    assert services.restore_executions.view(RUN).error == "run_aborted"


def test_a_run_that_was_refused_before_it_had_a_plan_needs_no_rollback() -> None:
    services = services_with()
    begin(services)
    services.bucket.remove([run_key(CLUSTER, RUN, "plan.json")])
    end(services, code="lease_held", phase="Started")
    assert (abort(services), list(services.restore_executions.payloads)) == (None, [RUN])


def test_a_run_aborted_before_it_has_a_plan_needs_no_rollback() -> None:
    services = services_with()
    begin(services)
    services.bucket.remove([run_key(CLUSTER, RUN, "plan.json")])
    assert abort(services, lambda _: end(services, code="run_aborted", phase="Started")) is None
    assert list(services.restore_executions.payloads) == [RUN]


@pytest.mark.parametrize("action", [abort, resume])
def test_resume_and_abort_record_an_outcome_that_was_never_reported(
    action: Callable[[MemoryServices], StartedRun],
) -> None:
    """The event was lost or its function failed, so the record says that the run is running although it has stopped."""
    services = running()
    services.leases.acquire(CLUSTER, RUN, now=services.clock(), expires_at=services.clock().replace(year=2027))
    services.restore_executions.stop(RUN, "stopped in the console")
    started = action(services)
    record = services.runs.get(CLUSTER, RUN)
    assert record.outcome is not None
    assert record.outcome.error is not None
    assert (record.outcome.error.code, record.outcome.phase) == ("run_aborted", "Restore")
    assert services.notifier.outcomes == [record.outcome]
    assert services.leases.holder(CLUSTER) is None
    assert services.restore_executions.payloads[started.execution]


def test_an_outcome_that_arrives_in_the_meantime_is_not_reported_twice() -> None:
    services = running()
    services.restore_executions.stop(RUN, "stopped in the console")
    resume(services, lambda _: end(services, code="run_timeout", phase="Restore"))
    outcome = services.runs.get(CLUSTER, RUN).outcome
    assert outcome is not None
    assert outcome.error is not None
    assert outcome.error.code == "run_timeout"
    assert services.notifier.outcomes == []


def test_a_run_whose_execution_has_expired_can_be_resumed() -> None:
    services = running()
    services.restore_executions = type(services.restore_executions)()
    assert resume(services).execution == f"{RUN}-2"
    assert services.runs.get(CLUSTER, RUN).outcome is not None


def test_a_running_run_cannot_be_resumed() -> None:
    services = running()
    with pytest.raises(RefusedError, match="run_at_work") as refused:
        resume(services)
    assert f"holdfast run watch {RUN}" in refused.value.hint
    assert list(services.restore_executions.payloads) == [RUN]


def rolled_back(*nodes: str) -> MemoryServices:
    """Return the services of a run that failed at its first step, which was rolled back on these nodes."""
    services = running()
    record_step(services, "stop-api", nodes, undo=True)
    end(services, code="restore_disk_short", phase="Shutdown")
    return services


@pytest.mark.parametrize("action", [abort, resume])
def test_after_a_rollback_the_only_option_is_a_new_run(action: Callable[[MemoryServices], object]) -> None:
    services = rolled_back(*NODES)
    with pytest.raises(RefusedError, match="run_taken_back") as refused:
        action(services)
    assert refused.value.hint == f"Start a new one: holdfast restore run {CLUSTER} {BACKUP}"
    assert list(services.restore_executions.payloads) == [RUN]


def test_an_abort_completes_a_partial_rollback() -> None:
    services = rolled_back("n1")
    with pytest.raises(RefusedError, match="run_taken_back") as refused:
        resume(services)
    assert f"holdfast restore abort {RUN}" in refused.value.hint
    assert abort(services) is not None


def test_a_backup_cannot_be_aborted_as_a_restore() -> None:
    services = services_with()
    begin(services, job="backup")
    with pytest.raises(PermanentError, match="not_a_change"):
        abort(services)
    assert services.restore_executions.view(RUN).status == "RUNNING"


@pytest.mark.parametrize(
    ("step", "hours", "is_refused"), [("fetch", 23, False), ("fetch", 25, True), ("stop-api", 25, False)]
)
def test_a_run_that_left_the_cluster_running_can_be_resumed_for_a_day(
    step: str, hours: int, *, is_refused: bool
) -> None:
    """No backup shows that the cluster has run if its schedule is paused, as it is after a recovery."""
    services = running(step)
    end(services, code="run_aborted", phase="Shutdown")
    services.clock.now = NOON + timedelta(hours=hours)
    assert (none_on("nothing_to_resume", lambda: resume(services)) is None) == is_refused


def test_an_abort_that_loses_the_race_to_the_swap_does_not_stop_the_run() -> None:
    services = running()
    services.runs.settle(CLUSTER, RUN, "finish")
    with pytest.raises(RefusedError, match="past_no_return"):
        abort(services)
    assert services.restore_executions.view(RUN).status == "RUNNING"


def test_an_abort_stops_the_execution_even_if_it_cannot_mark_the_record() -> None:
    services = running()
    services.runs.fail("settle", PermanentError("state_access_denied", "the test says so"))
    assert abort(services, lambda _: end(services, code="run_aborted", phase="Shutdown")) is not None


def test_a_refused_abort_reports_each_node_and_claims_no_more_than_is_known() -> None:
    services = running()
    record_step(services, "swap", ("n1",))
    record_step(services, "swap", ("n2",), "failed")
    end(services, code="restore_tool_failed", phase="Restore")
    with pytest.raises(
        RefusedError, match=r"done on n1; it failed on n2, where it may or may not .* not started on n3"
    ):
        abort(services)
