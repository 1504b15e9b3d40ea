"""A forced backup is stored and readable, but never counts as verified."""

from datetime import timedelta
from pathlib import Path

import pytest

from builders.fake_node_backups import CLUSTER, manifest_of, run, three_node_cluster
from builders.fake_nodes import nodes_spec
from builders.machine import BackupMachine
from builders.services import MemoryServices
from holdfast.backup.verification import find_report, verify_and_record
from holdfast.catalogue.catalog import find_backup, newest_verified, read_catalog
from holdfast.catalogue.catalog_index import rebuild_catalog
from holdfast.catalogue.retention import retain
from holdfast.catalogue.rules.catalog_key import catalog_prefix
from holdfast.errors import DamagedError, RefusedError
from holdfast.models.run import BackupRun, Outcome


@pytest.fixture
def dirty() -> tuple[MemoryServices, Outcome]:
    services, _ = three_node_cluster(edit=lambda report: report | {"possibly_dirty": True})
    return services, run(services)


def test_the_run_succeeds_with_a_warning_and_no_verification(dirty: tuple[MemoryServices, Outcome]) -> None:
    services, outcome = dirty
    manifest = manifest_of(services, outcome)
    assert manifest.possibly_dirty
    assert any("possibly dirty" in warning for warning in outcome.warnings)
    assert outcome.figures
    assert (outcome.figures.revision, outcome.figures.live_keys) == (manifest.database.revision, 0)
    assert find_report(services.reader, CLUSTER, manifest.backup_id) is None
    assert newest_verified(services.reader, CLUSTER) is None


def test_the_catalogue_marks_it_as_dirty_even_after_a_rebuild(dirty: tuple[MemoryServices, Outcome]) -> None:
    services, _ = dirty
    before = read_catalog(services.reader, CLUSTER).entries
    assert [(entry.state, entry.possibly_dirty) for entry in before] == [("sealed", True)]
    services.bucket.remove([info.key for info in services.bucket.list(catalog_prefix(CLUSTER))])
    rebuild_catalog(services, CLUSTER)
    assert read_catalog(services.reader, CLUSTER).entries == before


def test_retention_removes_nothing_after_it_and_does_not_count_it_as_verified() -> None:
    services, nodes = three_node_cluster()
    services.clusters.put(nodes_spec(retention={"keep_last": 1}), replace=True)
    first = manifest_of(services, run(services))
    nodes.edit = lambda report: report | {"possibly_dirty": True}
    services.clock.advance(timedelta(days=2))
    second = manifest_of(services, BackupMachine(services).execute(CLUSTER, services.clock()))
    stored = {entry.backup_id: entry.state for entry in read_catalog(services.reader, CLUSTER).entries}
    assert stored == {first.backup_id: "verified", second.backup_id: "sealed"}
    assert newest_verified(services.reader, CLUSTER) == first.backup_id


def test_an_execution_started_before_an_upgrade_still_succeeds(dirty: tuple[MemoryServices, Outcome]) -> None:
    """It runs the first release's state machine, which continues to Retain after every backup."""
    services, outcome = dirty
    backup_run = BackupRun(
        run_id=outcome.run_id,
        cluster_id=CLUSTER,
        backup_id=str(outcome.backup_id),
        kind="recurring",
        started_at=outcome.started_at,
    )
    now = services.clock()
    services.leases.acquire(CLUSTER, outcome.run_id, now=now, expires_at=now + timedelta(hours=1))
    before = read_catalog(services.reader, CLUSTER).entries
    assert [verdict.state for verdict in retain(services, backup_run)] == ["sealed"]
    assert read_catalog(services.reader, CLUSTER).entries == before


def test_it_is_not_locked_and_the_run_still_succeeds() -> None:
    services, _ = three_node_cluster(edit=lambda report: report | {"possibly_dirty": True})
    services.clusters.put(nodes_spec(lock={"mode": "governance", "days": 7}), replace=True)
    manifest = manifest_of(services, run(services))
    assert services.locks.lock_state(manifest.snapshot.key).until is None


def test_verifying_it_reads_all_of_it_and_then_refuses_with_the_reason(
    dirty: tuple[MemoryServices, Outcome], tmp_path: Path
) -> None:
    services, outcome = dirty
    with pytest.raises(RefusedError) as refused:
        verify_and_record(services, CLUSTER, str(outcome.backup_id), work_dir=tmp_path)
    assert refused.value.code == "backup_possibly_dirty"


def test_damage_to_it_is_still_recorded(dirty: tuple[MemoryServices, Outcome], tmp_path: Path) -> None:
    services, outcome = dirty
    key = manifest_of(services, outcome).snapshot.key
    body = bytearray(services.bucket.objects[key].body)
    body[len(body) // 2] ^= 1
    services.bucket.put(key, bytes(body))
    with pytest.raises(DamagedError):
        verify_and_record(services, CLUSTER, str(outcome.backup_id), work_dir=tmp_path)
    stored = find_backup(services.reader, CLUSTER, str(outcome.backup_id))
    assert stored
    assert stored.state == "damaged"
