"""The backup that a successful restore starts."""

import json
from collections.abc import Callable
from datetime import timedelta

import pytest

from builders.changes import NODES, RUN, begin, record_step, restore_plan, set_progress
from builders.command_line import holdfast
from builders.runs import NOON
from builders.services import MemoryServices, services_with
from doubles.memory_executions import MemoryExecutions
from holdfast.adapters.notify.message import body
from holdfast.common.naming import backup_id_of_run, parse_backup_id
from holdfast.common.timeouts import LEASE_DURATION
from holdfast.errors import PermanentError, TransientError
from holdfast.models.run import BackupRequest, Outcome
from holdfast.restore.outcomes import outcome
from holdfast.restore.records.run_state import run_of

CLUSTER = "prod-1"


class EagerExecutions(MemoryExecutions):
    """Executions that immediately do the first thing that their Started state would do."""

    def __init__(self, first: Callable[[str], None]) -> None:
        super().__init__()
        self._first = first

    def start(self, name: str, payload: str) -> bool:
        new = super().start(name, payload)
        if new:
            self._first(name)
        return new


def after_last_step(*, backup_after: bool = True) -> MemoryServices:
    """Return the services of a run that has finished its steps and still holds the lease."""
    services = services_with()
    plan = restore_plan(backup_after=backup_after)
    begin(services, plan=plan)
    for step in plan.steps[:-1]:
        record_step(services, step.name, NODES)
    set_progress(services, "Finished")
    services.leases.acquire(CLUSTER, RUN, now=services.clock(), expires_at=services.clock() + LEASE_DURATION)

    def acquire_lease(name: str) -> None:
        now = services.clock()
        services.leases.acquire(CLUSTER, name, now=now, expires_at=now + LEASE_DURATION)

    services.executions = EagerExecutions(acquire_lease)
    return services


def finished(services: MemoryServices) -> Outcome:
    return outcome.finish(services, run_of(services.runs.get(CLUSTER, RUN)))


def test_the_backup_acquires_the_lease_that_the_restore_released() -> None:
    services = after_last_step()
    result = finished(services)
    ((name, payload),) = services.executions.payloads.items()
    assert result.followed_by == name
    assert json.loads(payload) == BackupRequest(cluster=CLUSTER, kind="manual").model_dump()
    assert services.leases.holder(CLUSTER) == name


def test_the_backup_is_named_after_the_time_of_the_last_step() -> None:
    name = finished(after_last_step()).followed_by
    moment, kind = parse_backup_id(backup_id_of_run(CLUSTER, name, NOON, "manual"))
    assert (moment, kind) == (NOON + timedelta(seconds=7), "manual")


def test_a_retried_report_starts_no_second_backup() -> None:
    services = after_last_step()
    first = finished(services)
    services.clock.advance(timedelta(seconds=40))
    assert finished(services).followed_by == first.followed_by
    assert len(services.executions.payloads) == 1


@pytest.mark.parametrize("error", [PermanentError, TransientError])
def test_a_restore_succeeds_even_if_its_backup_cannot_start(
    error: type[PermanentError] | type[TransientError],
) -> None:
    services = after_last_step()
    services.executions.fail("start", error("executions_unavailable", "the test says so"))
    result = finished(services)
    assert (result.status, result.followed_by) == ("succeeded", "")
    assert any(f"holdfast backup run {CLUSTER}" in warning for warning in result.warnings)
    assert services.leases.holder(CLUSTER) is None


def test_no_backup_starts_unless_the_plan_calls_for_one() -> None:
    services = after_last_step(backup_after=False)
    assert finished(services).followed_by == ""
    assert services.executions.payloads == {}


def test_every_report_of_the_restore_mentions_the_backup() -> None:
    services = after_last_step()
    result = finished(services)
    line = f"holdfast run watch {result.followed_by}"
    assert result.followed_by in body(services.notifier.outcomes[-1])
    assert line in holdfast("restore", "status", RUN, services=services).stdout
    assert line in holdfast("run", "show", RUN, services=services).stdout
