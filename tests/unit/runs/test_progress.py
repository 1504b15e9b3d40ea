"""A run's record shows its progress, and a failed progress update never fails a backup."""

from datetime import timedelta

import pytest

from builders.services import START, MemoryServices, services_with
from doubles.memory_etcd import FailsBefore
from holdfast.backup import backup
from holdfast.common.naming import scheduled_run_id
from holdfast.errors import PermanentError, TransientError
from holdfast.models.run import BackupRequest, BackupState, Progress
from holdfast.runs.progress import UPDATE_INTERVAL, ProgressReporter

NAME = scheduled_run_id("prod-1", START)


def started() -> tuple[MemoryServices, BackupState]:
    services = services_with()
    return services, backup.start(services, BackupRequest(cluster="prod-1"), NAME, START)


def recorded(services: MemoryServices) -> Progress:
    return services.runs.get("prod-1", NAME).progress


def test_a_phase_is_recorded_before_its_work_begins() -> None:
    services, state = started()
    services.member.fault = FailsBefore(PermanentError("etcd_untrusted", "foreign certificate"))
    with pytest.raises(PermanentError, match="etcd_untrusted"):
        backup.take_snapshot(services, state)
    assert recorded(services).phase == "Snapshot"


def test_progress_is_written_at_most_every_two_seconds() -> None:
    services, state = started()
    progress = ProgressReporter(services, state.run, "Snapshot", total=100)
    for done in (10, 20):
        progress.report(done)
    assert recorded(services).done == 10
    services.clock.advance(UPDATE_INTERVAL)
    progress.report(30)
    assert recorded(services) == Progress(phase="Snapshot", done=30, total=100)


def test_a_dynamodb_error_loses_one_update_but_not_the_backup() -> None:
    services, state = started()
    progress = ProgressReporter(services, state.run, "Snapshot", total=100)
    services.runs.fail("progress", TransientError("state_unavailable", "throttled"))
    progress.report(10)
    services.clock.advance(UPDATE_INTERVAL + timedelta(seconds=1))
    progress.report(20)
    assert recorded(services).done == 20
