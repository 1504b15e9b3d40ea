"""Late runs: redriven after their cleanup, or started under the name of an existing backup."""

import json
from datetime import timedelta
from pathlib import Path

import pytest

from builders.machine import BackupMachine, Killed
from builders.services import START, MemoryServices, services_with
from holdfast.backup import backup
from holdfast.backup.outcome import fail
from holdfast.backup.verification import verify
from holdfast.catalogue.catalog import list_backups
from holdfast.catalogue.retention import retain
from holdfast.common.naming import scheduled_run_id
from holdfast.errors import RefusedError
from holdfast.models.run import StatusChangeEvent

CLUSTER = "prod-1"
NAME = scheduled_run_id(CLUSTER, START)
LATER = START + timedelta(hours=1)


def stopped_in(phase: str, services: MemoryServices) -> BackupMachine:
    """Return a run that was aborted at the start of `phase` and then cleaned up."""

    def stop(name: str) -> None:
        if name == phase:
            raise Killed

    machine = BackupMachine(services, on_phase=stop)
    with pytest.raises(Killed):
        machine.execute(CLUSTER, START)
    detail = {"name": NAME, "status": "ABORTED", "startDate": START, "input": json.dumps({"cluster": CLUSTER})}
    fail(services, StatusChangeEvent.model_validate({"detail": detail}).as_failure())
    return machine


def redrive(phase: str, services: MemoryServices, machine: BackupMachine, work_dir: Path) -> None:
    assert machine.state
    if phase == "Snapshot":
        backup.take_snapshot(services, machine.state)
    elif phase == "Seal":
        backup.seal(services, machine.state)
    elif phase == "Verify":
        verify(services, machine.state.run, work_dir)
    else:
        retain(services, machine.state.run)


@pytest.mark.parametrize("phase", ["Snapshot", "Seal", "Verify", "Retain"])
def test_redriven_run_changes_nothing_after_cleanup(phase: str, tmp_path: Path) -> None:
    services = services_with()
    machine = stopped_in(phase, services)
    before = dict(services.bucket.objects)
    with pytest.raises(RefusedError, match="lease_lost"):
        redrive(phase, services, machine, tmp_path)
    assert services.bucket.objects == before
    assert services.leases.holder(CLUSTER) is None


def test_redriven_retain_does_not_remove_the_snapshot_of_a_running_backup() -> None:
    services = services_with()
    redriven = stopped_in("Retain", services)

    def redrive_now(phase: str) -> None:
        if phase == "Seal":
            with pytest.raises(RefusedError, match="lease_lost"):
                redrive("Retain", services, redriven, Path())

    outcome = BackupMachine(services, on_phase=redrive_now).execute(CLUSTER, LATER)
    assert outcome.status == "succeeded"
    assert [entry.state for entry in list_backups(services.bucket, CLUSTER)] == ["verified", "verified"]


def test_reused_execution_name_does_not_overwrite_the_backup() -> None:
    services = services_with()
    BackupMachine(services).execute(CLUSTER, START)
    before = {key: body for key, body in services.bucket.objects.items() if "/runs/" not in key}
    services.member.snapshot_file = b""
    outcome = BackupMachine(services).execute(CLUSTER, START)
    assert outcome.error
    assert (outcome.status, outcome.error.code) == ("refused", "backup_exists")
    assert {key: body for key, body in services.bucket.objects.items() if "/runs/" not in key} == before
