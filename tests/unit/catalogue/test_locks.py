"""The Lock state locks the objects of a verified backup for the configured period, and nothing else."""

from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from builders.fake_node_backups import attach_transport
from builders.fake_node_backups import run as run_through_nodes
from builders.fake_nodes import FakeNodes, nodes_spec
from builders.machine import BackupMachine
from builders.messages import mentions
from builders.services import START, MemoryServices, services_with
from builders.single_backup import CLUSTER, only_backup
from builders.specs import cluster_spec
from doubles.storage_faults import Fault, FaultyBucket, access_denied, reset
from holdfast.adapters.storage.base import LockState
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.catalogue.catalog import list_backups
from holdfast.catalogue.locks import lock
from holdfast.catalogue.removal import remove_backup
from holdfast.common.naming import SNAPSHOT, VERIFIED, backup_key
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.run import BackupState, Outcome

LOCK = {"mode": "governance", "days": 30}
UNTIL = (START + timedelta(days=30)).replace(microsecond=0)


@pytest.fixture
def services() -> MemoryServices:
    services = services_with(cluster_spec(lock=LOCK))
    services.bucket = MemoryBucket(clock=services.clock)
    return services


def locked_files(services: MemoryServices, lock: LockState) -> set[str]:
    """Return the names of the files in both buckets that have this lock."""
    both = {**services.bucket.locks, **services.secrets.locks}
    return {key.rpartition("/")[2] for key, lock_state in both.items() if lock_state == lock}


def backed_up(services: MemoryServices, hours: int = 0) -> Outcome:
    return BackupMachine(services).execute(CLUSTER, START + timedelta(hours=hours))


def test_every_object_of_a_verified_backup_is_locked_counting_from_the_start_of_its_run(
    services: MemoryServices,
) -> None:
    assert backed_up(services).status == "succeeded"
    assert locked_files(services, LockState("governance", UNTIL)) == {
        "manifest.json",
        "manifest.sig",
        "snapshot.db.zst",
        "verified.json",
    }
    with pytest.raises(RefusedError) as refused:
        remove_backup(services, CLUSTER, only_backup(services))
    assert refused.value.code == "object_locked"


def test_the_backups_own_secrets_are_locked_but_not_those_of_other_backups() -> None:
    services = services_with(nodes_spec(lock=LOCK))
    attach_transport(FakeNodes(services))
    services.secrets.put("prod-1/20200101T000000Z-r-000000/n1/bundle.tar", b"x")
    assert run_through_nodes(services).status == "succeeded"
    locked = {key for key, lock_state in services.secrets.locks.items() if lock_state.until == UNTIL}
    backup = only_backup(services)
    assert locked == {
        f"prod-1/{backup}/{node}/{name}" for node in ("n1", "n2", "n3") for name in ("bundle.tar", "certificates.pem")
    }


def test_a_spec_without_a_lock_locks_nothing() -> None:
    services = services_with()
    assert backed_up(services).status == "succeeded"
    assert services.bucket.locks == {}


def test_a_damaged_backup_stays_removable(services: MemoryServices) -> None:

    def corrupt(phase: str) -> None:
        if phase == "Verify":
            (key,) = [key for key in services.bucket.objects if key.endswith(SNAPSHOT)]
            stored = services.bucket.objects[key]
            services.bucket.objects[key] = replace(stored, body=stored.body[:-9] + b"\0" + stored.body[-8:])

    outcome = BackupMachine(services, on_phase=corrupt).execute(CLUSTER, START)
    assert (outcome.status, outcome.phase) == ("failed", "Verify")
    assert [entry.state for entry in list_backups(services.bucket, CLUSTER)] == ["damaged"]
    assert services.bucket.locks == {}


def test_an_unverified_backup_is_not_locked(services: MemoryServices) -> None:
    machine = BackupMachine(services)
    machine.execute(CLUSTER, START)
    assert machine.state
    services.bucket.locks.clear()
    services.bucket.remove([backup_key(CLUSTER, only_backup(services), VERIFIED)])
    services.leases.acquire(CLUSTER, machine.state.run.run_id, now=START, expires_at=START + timedelta(days=9))
    with pytest.raises(PermanentError) as unverified:
        lock(services, machine.state)
    assert unverified.value.code == "backup_not_verified"
    assert services.bucket.locks == {}


@pytest.mark.parametrize("call", [1, 2, 3, 4])
def test_an_interrupted_lock_is_completed_by_the_next_attempt(services: MemoryServices, call: int) -> None:
    services.store = FaultyBucket(services.bucket, [Fault("lock", reset, call=call)])
    assert backed_up(services).status == "succeeded"
    assert len(locked_files(services, LockState("governance", UNTIL))) == 4


def test_repeated_phases_lock_until_the_same_time(services: MemoryServices) -> None:
    assert BackupMachine(services, repeat=True).execute(CLUSTER, START).status == "succeeded"
    assert {lock_state.until for lock_state in services.bucket.locks.values()} == {UNTIL}


@pytest.mark.parametrize("year", [2025, 2027])
def test_a_function_clock_that_is_a_year_off_never_extends_the_lock(services: MemoryServices, year: int) -> None:
    """If the clock is ahead, the function may conclude that the lock has expired, and warns about that."""

    def jump(phase: str) -> None:
        if phase == "Lock":
            services.clock.now = START.replace(year=year)

    def jump_and_return(phase: str) -> None:
        jump(phase)
        if phase == "Retain":
            services.clock.now = START

    outcome = BackupMachine(services, on_phase=jump_and_return).execute(CLUSTER, START)
    assert outcome.status == "succeeded"
    assert {lock_state.until for lock_state in services.bucket.locks.values()} == ({UNTIL} if year < 2026 else set())
    assert any("not locked" in each and "30 days" in each for each in outcome.warnings) == (year > 2026)


def test_a_user_chosen_run_name_cannot_extend_the_lock() -> None:
    """A backup's id, and therefore its time, may come from the execution's name, so the lock must not count from it."""
    services = services_with(cluster_spec(lock={"mode": "compliance", "days": 1}))
    machine = BackupMachine(services)
    machine.execute(CLUSTER, START)
    assert machine.state
    assert machine.state.run.started_at == START
    services.bucket.locks.clear()
    services.leases.acquire(CLUSTER, machine.state.run.run_id, now=START, expires_at=START + timedelta(days=9))
    backup = only_backup(services)
    future_id = "20991231T000000Z-m-000000"
    for key in [key for key in services.bucket.objects if f"/{backup}/" in key]:
        services.bucket.put(key.replace(backup, future_id), services.bucket.read(key))
    run = machine.state.run.model_copy(update={"backup_id": future_id})
    lock(services, machine.state.model_copy(update={"run": run}))
    assert {lock_state.until for lock_state in services.bucket.locks.values()} == {(START + timedelta(days=1))}


@pytest.mark.parametrize(("days", "locked"), [(9, True), (31, False)])
def test_a_backup_verified_late_is_locked_for_the_rest_of_its_period(
    services: MemoryServices, days: int, *, locked: bool
) -> None:
    def fail_store(phase: str) -> None:
        if phase == "Verify":
            raise reset()

    assert BackupMachine(services, on_phase=fail_store).execute(CLUSTER, START).status == "failed"
    assert services.bucket.locks == {}
    services.clock.advance(timedelta(days=days))
    outcome = BackupMachine(services, verify=only_backup(services)).execute(CLUSTER, services.clock())
    assert (outcome.status, outcome.warnings) == ("succeeded", ())
    assert {lock_state.until for lock_state in services.bucket.locks.values()} == ({UNTIL} if locked else set())


@pytest.mark.parametrize("bucket", ["bucket", "secrets"])
def test_a_store_without_object_lock_causes_only_a_warning(bucket: str) -> None:
    services = services_with(nodes_spec(lock=LOCK))
    attach_transport(FakeNodes(services))
    getattr(services, bucket).object_lock = False
    outcome = run_through_nodes(services)
    assert outcome.status == "succeeded"
    bucket_name = "snapshots" if bucket == "bucket" else "secrets"
    (warning,) = outcome.warnings
    assert mentions(warning, f"{bucket_name} bucket", "no Object Lock")
    assert [entry.state for entry in list_backups(services.bucket, CLUSTER)] == ["verified"]
    other = services.secrets if bucket == "bucket" else services.bucket
    assert other.locks


def test_a_missing_lock_permission_fails_the_run_but_keeps_the_backup(services: MemoryServices) -> None:
    services.store = FaultyBucket(services.bucket, [Fault("lock", access_denied)])
    outcome = backed_up(services)
    assert outcome.error
    assert (outcome.status, outcome.phase, outcome.error.code) == ("failed", "Lock", "storage_access_denied")
    assert [entry.state for entry in list_backups(services.bucket, CLUSTER)] == ["verified"]


def test_an_existing_longer_lock_is_kept_and_reported(services: MemoryServices) -> None:
    longer: datetime = START + timedelta(days=90)

    def lock_longer(phase: str) -> None:
        if phase == "Lock":
            services.bucket.lock(backup_key(CLUSTER, only_backup(services), VERIFIED), "governance", longer)

    outcome = BackupMachine(services, on_phase=lock_longer).execute(CLUSTER, START)
    assert outcome.status == "succeeded"
    (warning,) = outcome.warnings
    assert "is locked in governance mode until 2027-02-18T15:43:00Z" in warning
    assert len(locked_files(services, LockState("governance", UNTIL))) == 3


def test_a_run_uses_the_lock_settings_that_it_started_with(services: MemoryServices) -> None:
    """A spec that is applied during the run does not change them."""

    def change(phase: str) -> None:
        if phase == "Seal":
            services.clusters.put(cluster_spec(lock={"mode": "compliance", "days": 3_000}), replace=True)

    assert BackupMachine(services, on_phase=change).execute(CLUSTER, START).status == "succeeded"
    assert {lock_state.mode for lock_state in services.bucket.locks.values()} == {"governance"}


def test_a_state_without_a_lock_is_returned_unchanged(services: MemoryServices) -> None:
    machine = BackupMachine(services)
    machine.execute(CLUSTER, START)
    assert machine.state
    state: BackupState = machine.state.model_copy(update={"lock": None})
    assert lock(services, state) == state
