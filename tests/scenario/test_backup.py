"""Complete backups on the shipped doubles: what is stored on success, and what remains after any failure."""

from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta

import pytest

from builders.etcd_facts import etcd_facts, status
from builders.machine import PHASES, BackupMachine, Killed
from builders.services import START, MemoryServices, services_with
from builders.specs import cluster_spec
from doubles.memory_etcd import CutBeforeHash, EndsAfter, FailsAfter, FailsBefore, FlippedBit, SnapshotFault
from doubles.storage_faults import (
    Fault,
    FaultyBucket,
    Operation,
    access_denied,
    bucket_missing,
    clock_skew,
    reset,
    slow_down,
)
from holdfast.adapters.storage.memory import StoredObject
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import list_backups, load_manifest, scan_objects
from holdfast.common.naming import SNAPSHOT
from holdfast.common.timeouts import LEASE_DURATION
from holdfast.errors import HoldfastError, PermanentError, TransientError

CLUSTER = "prod-1"


def states(services: MemoryServices) -> list[str]:
    return [entry.state for entry in list_backups(services.bucket, CLUSTER)]


def leftovers(services: MemoryServices) -> list[str]:
    """Return unfinished uploads and backups that have no manifest."""
    unsealed = [entry.backup_id for entry in scan_objects(services.bucket, CLUSTER) if entry.state == "unsealed"]
    return [upload.key for upload in services.bucket.unfinished] + unsealed


def test_backup_is_verified_and_announced_and_releases_its_lease() -> None:
    services = services_with()
    outcome = BackupMachine(services).execute(CLUSTER, START)
    assert outcome.status == "succeeded"
    assert states(services) == ["verified"]
    assert services.notifier.outcomes == [outcome]
    assert services.leases.holder(CLUSTER) is None
    assert services.runs.get(CLUSTER, outcome.run_id).outcome == outcome
    assert leftovers(services) == []


def test_manifest_and_report_describe_the_database() -> None:
    services = services_with()
    outcome = BackupMachine(services).execute(CLUSTER, START)
    assert outcome.backup_id
    assert outcome.figures
    manifest, _ = load_manifest(services.bucket, CLUSTER, outcome.backup_id)
    report = load_report(services.bucket, CLUSTER, outcome.backup_id)
    assert manifest.snapshot.raw_size == len(services.member.snapshot_file)
    assert manifest.database == report.database.head
    assert report.database.resources["configmaps"].count + 1 == outcome.figures.live_keys == 38
    assert "etcd-2" in manifest.source.reason or "etcd-3" in manifest.source.reason


def test_repeating_every_phase_changes_nothing() -> None:
    services = services_with()
    outcome = BackupMachine(services, repeat=True).execute(CLUSTER, START)
    assert outcome.status == "succeeded"
    assert states(services) == ["verified"]
    assert leftovers(services) == []


@pytest.mark.parametrize("error", [access_denied, bucket_missing, clock_skew])
@pytest.mark.parametrize(
    "operation", ["put", "start_upload", "part", "complete", "head", "read", "put_if_absent", "list", "abort_uploads"]
)
def test_permanent_store_error_fails_the_run_and_leaves_nothing_unsealed(
    operation: Operation, error: Callable[[], HoldfastError]
) -> None:
    services = services_with()
    times = 2 if operation == "list" else 1  # the first listing only helps to choose a member
    services.store = FaultyBucket(services.bucket, [Fault(operation, error, times=times)])
    outcome = BackupMachine(services).execute(CLUSTER, START)
    assert outcome.status == "failed"
    assert outcome.error
    assert outcome.error.code == error().code
    assert leftovers(services) == []
    assert services.leases.holder(CLUSTER) is None
    assert services.notifier.outcomes == [outcome]


@pytest.mark.parametrize("error", [slow_down, reset])
@pytest.mark.parametrize(
    "operation", ["put", "start_upload", "part", "complete", "head", "read", "put_if_absent", "list", "abort_uploads"]
)
def test_transient_store_error_is_retried(operation: Operation, error: Callable[[], HoldfastError]) -> None:
    services = services_with()
    services.store = FaultyBucket(services.bucket, [Fault(operation, error, times=2)])
    outcome = BackupMachine(services).execute(CLUSTER, START)
    assert outcome.status == "succeeded"
    assert states(services) == ["verified"]
    assert leftovers(services) == []


@pytest.mark.parametrize(
    ("fault", "code"),
    [
        (CutBeforeHash(), "snapshot_hash_missing"),
        (EndsAfter(9000), "snapshot_truncated"),
        (EndsAfter(0), "snapshot_empty"),
        (FlippedBit(5000), "snapshot_hash_mismatch"),
        (FlippedBit(-1), "snapshot_hash_mismatch"),
        (FailsAfter(9000, TransientError("etcd_stream_stalled", "nothing came")), "etcd_stream_stalled"),
        (FailsBefore(PermanentError("etcd_untrusted", "foreign certificate")), "etcd_untrusted"),
    ],
)
def test_a_broken_stream_leaves_no_object_and_no_parts(fault: SnapshotFault, code: str) -> None:
    services = services_with()
    services.member.fault = fault
    outcome = BackupMachine(services).execute(CLUSTER, START)
    assert outcome.error
    assert (outcome.status, outcome.phase, outcome.error.code) == ("failed", "Snapshot", code)
    assert scan_objects(services.bucket, CLUSTER) == []
    assert leftovers(services) == []


def kill_at(phase: str) -> Callable[[str], None]:
    def kill(name: str) -> None:
        if name == phase:
            raise Killed

    return kill


@pytest.mark.parametrize("phase", [each for each in PHASES[1:] if each != "Secrets"])
def test_killed_run_blocks_others_until_its_lease_expires_and_is_then_cleaned_up(phase: str) -> None:
    """Only a backup through nodes has the state Secrets: see test_backup_through_node_doubles.py."""
    services = services_with(cluster_spec(lock={"mode": "governance", "days": 1}) if phase == "Lock" else None)
    with pytest.raises(Killed):
        BackupMachine(services, on_phase=kill_at(phase)).execute(CLUSTER, START)
    services.bucket.start_upload(f"{CLUSTER}/20261120T154300Z-r-000000/{SNAPSHOT}").part(1, b"half")
    refused = BackupMachine(services).execute(CLUSTER, START + timedelta(minutes=5))
    assert refused.status == "refused"
    assert refused.error
    assert refused.error.code == "lease_held"
    services.clock.advance(LEASE_DURATION + timedelta(seconds=1))
    later = BackupMachine(services).execute(CLUSTER, START + timedelta(hours=3))
    assert later.status == "succeeded"
    assert leftovers(services) == []
    assert states(services)[0] == "verified"


def test_a_refused_run_leaves_the_running_one_alone() -> None:
    services = services_with()
    refusals = []

    def second_run(phase: str) -> None:
        if phase == "Seal":
            refusals.append(BackupMachine(services).execute(CLUSTER, START + timedelta(minutes=1)))

    outcome = BackupMachine(services, on_phase=second_run).execute(CLUSTER, START)
    assert [refusal.status for refusal in refusals] == ["refused"]
    assert outcome.status == "succeeded"
    assert states(services) == ["verified"]


def test_a_damaged_backup_is_recorded_and_never_counted() -> None:
    services = services_with()

    def damage(phase: str) -> None:
        if phase == "Verify":
            key = next(key for key in services.bucket.objects if key.endswith(SNAPSHOT))
            body = bytearray(services.bucket.read(key))
            body[len(body) // 2] ^= 1
            services.bucket.objects[key] = _replaced(services, key, bytes(body))

    outcome = BackupMachine(services, on_phase=damage).execute(CLUSTER, START)
    assert outcome.status == "failed"
    assert outcome.error
    assert outcome.error.family == "damaged"
    assert states(services) == ["damaged"]
    assert services.notifier.outcomes == [outcome]


def _replaced(services: MemoryServices, key: str, body: bytes) -> StoredObject:
    """Replace the body but keep the old checksum, as bit rot would."""
    return replace(services.bucket.objects[key], body=body)


def test_retention_keeps_the_configured_number_of_backups() -> None:
    services = services_with(cluster_spec(retention={"keep_last": 2, "keep_at_least": 1}))
    outcomes = [BackupMachine(services).execute(CLUSTER, START + timedelta(hours=hour)) for hour in range(4)]
    kept = [entry.backup_id for entry in list_backups(services.bucket, CLUSTER)]
    assert kept == [outcomes[3].backup_id, outcomes[2].backup_id]
    first = outcomes[0].backup_id
    assert first
    assert not [key for key in services.bucket.objects if first in key and "/runs/" not in key]


def test_a_failed_backup_removes_no_older_one() -> None:
    services = services_with(cluster_spec(retention={"keep_last": 1, "keep_at_least": 1}))
    first = BackupMachine(services).execute(CLUSTER, START)
    services.member.fault = CutBeforeHash()
    BackupMachine(services).execute(CLUSTER, START + timedelta(hours=1))
    assert [entry.backup_id for entry in list_backups(services.bucket, CLUSTER)] == [first.backup_id]


def test_backup_without_quorum_succeeds_with_a_warning() -> None:
    services = services_with()
    services.member.facts_result = etcd_facts(status(1, leader=0))
    outcome = BackupMachine(services).execute(CLUSTER, START)
    assert outcome.status == "succeeded"
    assert any("quorum" in warning for warning in outcome.warnings)


def test_operator_is_notified_even_if_the_bucket_is_missing() -> None:
    services = services_with()
    operations: tuple[Operation, ...] = ("put", "put_if_absent", "list", "read", "abort_uploads", "remove")
    services.store = FaultyBucket(services.bucket, [Fault(each, bucket_missing, times=99) for each in operations])
    outcome = BackupMachine(services).execute(CLUSTER, START)
    assert outcome.status == "failed"
    assert services.notifier.outcomes == [outcome]
    assert services.leases.holder(CLUSTER) is None
    assert any("report.json was not stored" in warning for warning in outcome.warnings)


def test_unregistered_cluster_is_reported() -> None:
    services = MemoryServices()
    outcome = BackupMachine(services).execute("ghost", START)
    assert outcome.error
    assert outcome.error.code == "cluster_unknown"
    assert services.notifier.outcomes == [outcome]


def test_unexpected_exception_is_reported_as_unclassified() -> None:
    services = services_with()

    def bug(phase: str) -> None:
        if phase == "Seal":
            raise KeyError("a bug")

    outcome = BackupMachine(services, on_phase=bug).execute(CLUSTER, START)
    assert outcome.error
    assert outcome.error.code == "unclassified"
    assert leftovers(services) == []
