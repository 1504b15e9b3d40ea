"""Backups that an older release wrongly marked as damaged are verified again and cleared. Real damage stays."""

from datetime import timedelta
from pathlib import Path

import pytest

from builders.machine import BackupMachine
from builders.services import START, MemoryServices
from builders.single_backup import CLUSTER, mark_unverified, one_backup, only_backup, rewrite_manifest
from doubles.storage_faults import slow_down
from holdfast.backup.verification import load_report, verify_and_record
from holdfast.catalogue.catalog import find_backup, list_backups, load_manifest, read_catalog, scan_objects
from holdfast.catalogue.catalog_index import mark_damaged
from holdfast.catalogue.damage import doubtful_backups, load_damage
from holdfast.common.naming import DAMAGED, SNAPSHOT, backup_key
from holdfast.errors import DamagedError, RefusedError


def mark_as_first_release(services: MemoryServices, backup: str, code: str = "snapshot_record_invalid") -> None:
    """Mark a backup as damaged like the first release did, with a report that has no `rules`."""
    mark_unverified(services, backup)
    report = (
        f'{{"schema_version": 1, "cluster_id": "{CLUSTER}", "backup_id": "{backup}", "found_at": '
        f'"2026-12-01T00:00:00Z", "code": "{code}", "message": "the record 00 holds another revision\'s value"}}'
    )
    services.bucket.put(backup_key(CLUSTER, backup, DAMAGED), report.encode())
    mark_damaged(services, CLUSTER, backup)


@pytest.fixture
def services() -> MemoryServices:
    return one_backup()


def states(services: MemoryServices) -> list[str]:
    """Return the states, newest first, after checking that the catalogue and the objects agree."""
    entries = list_backups(services.bucket, CLUSTER)
    assert entries == scan_objects(services.bucket, CLUSTER)
    assert entries == [find_backup(services.bucket, CLUSTER, each.backup_id) for each in entries]
    return [each.state for each in entries]


def test_verification_withdraws_a_false_damage_report_and_keeps_a_record_of_it(
    services: MemoryServices, tmp_path: Path
) -> None:
    backup = only_backup(services)
    before = list_backups(services.bucket, CLUSTER)
    mark_as_first_release(services, backup)
    assert states(services) == ["damaged"]
    assert [*doubtful_backups(services.bucket, CLUSTER)] == [backup]
    verify_and_record(services, CLUSTER, backup, work_dir=tmp_path)
    assert list_backups(services.bucket, CLUSTER) == before
    assert states(services) == ["verified"]
    assert [*doubtful_backups(services.bucket, CLUSTER)] == []
    assert load_damage(services.bucket, CLUSTER, backup) is None
    withdrawn = load_report(services.bucket, CLUSTER, backup).taken_back
    assert withdrawn
    assert withdrawn.code == "snapshot_record_invalid"


def test_the_next_backup_reverifies_all_doubtful_ones_and_retention_cleans_the_catalogue(
    services: MemoryServices,
) -> None:
    assert BackupMachine(services).execute(CLUSTER, START + timedelta(hours=1)).status == "succeeded"
    for entry in list_backups(services.bucket, CLUSTER):
        mark_as_first_release(services, entry.backup_id)
    assert states(services) == ["damaged", "damaged"]
    assert BackupMachine(services).execute(CLUSTER, START + timedelta(hours=2)).status == "succeeded"
    assert states(services) == ["verified", "verified", "verified"]
    assert read_catalog(services.bucket, CLUSTER).superseded == ()


def test_real_damage_stays_and_is_reverified_only_once(services: MemoryServices) -> None:
    backup = only_backup(services)
    mark_as_first_release(services, backup)
    manifest, _ = load_manifest(services.bucket, CLUSTER, backup)
    rewrite_manifest(services, backup, database=manifest.database.model_dump(mode="json") | {"revision": 7})
    assert BackupMachine(services).execute(CLUSTER, START + timedelta(hours=1)).status == "succeeded"
    assert states(services) == ["verified", "damaged"]
    assert [*doubtful_backups(services.bucket, CLUSTER)] == []


def test_a_foreign_damage_report_is_final_and_blocks_no_backup(services: MemoryServices) -> None:
    backup = only_backup(services)
    mark_as_first_release(services, backup)
    services.bucket.put(backup_key(CLUSTER, backup, DAMAGED), b"do not use, Ann")
    assert BackupMachine(services).execute(CLUSTER, START + timedelta(hours=1)).status == "succeeded"
    assert states(services) == ["verified", "damaged"]


@pytest.mark.parametrize("code", ["object_sha256_mismatch", "snapshot_page_invalid"])
def test_other_kinds_of_damage_are_final_even_if_the_backup_now_verifies(
    services: MemoryServices, tmp_path: Path, code: str
) -> None:
    backup = only_backup(services)
    mark_as_first_release(services, backup, code)
    verify_and_record(services, CLUSTER, backup, work_dir=tmp_path)
    assert states(services) == ["damaged"]


def test_new_damage_is_recorded_after_a_report_was_withdrawn(services: MemoryServices, tmp_path: Path) -> None:
    backup = only_backup(services)
    mark_as_first_release(services, backup)
    verify_and_record(services, CLUSTER, backup, work_dir=tmp_path)
    key = backup_key(CLUSTER, backup, SNAPSHOT)
    services.bucket.put(key, bytes(services.bucket.head(key).size))
    with pytest.raises(DamagedError):
        verify_and_record(services, CLUSTER, backup, work_dir=tmp_path)
    assert states(services) == ["damaged"]


def test_a_forced_backup_becomes_sealed_again_but_not_verified(services: MemoryServices, tmp_path: Path) -> None:
    backup = only_backup(services)
    rewrite_manifest(services, backup, possibly_dirty=True)
    mark_as_first_release(services, backup)
    with pytest.raises(RefusedError, match="backup_possibly_dirty"):
        verify_and_record(services, CLUSTER, backup, work_dir=tmp_path)
    assert states(services) == ["sealed"]


def test_an_error_in_reverifying_an_old_backup_does_not_fail_the_new_one(services: MemoryServices) -> None:
    backup = only_backup(services)
    mark_as_first_release(services, backup)
    read = services.bucket.read

    def unavailable(key: str, *, start: int = 0, end: int | None = None) -> bytes:
        if key == backup_key(CLUSTER, backup, SNAPSHOT):
            raise slow_down()
        return read(key, start=start, end=end)

    services.bucket.read = unavailable  # type: ignore[method-assign]
    assert BackupMachine(services).execute(CLUSTER, START + timedelta(hours=1)).status == "succeeded"
    assert states(services) == ["verified", "damaged"]
    assert [*doubtful_backups(services.bucket, CLUSTER)] == [backup]


def test_retention_keeps_a_doubtful_backup_until_it_is_reverified(services: MemoryServices) -> None:
    backup = only_backup(services)
    mark_as_first_release(services, backup)
    read = services.bucket.read

    def unavailable(key: str, *, start: int = 0, end: int | None = None) -> bytes:
        if key == backup_key(CLUSTER, backup, SNAPSHOT):
            raise slow_down()
        return read(key, start=start, end=end)

    services.bucket.read = unavailable  # type: ignore[method-assign]
    for hours in range(3):
        BackupMachine(services).execute(CLUSTER, START + timedelta(days=20, hours=hours))
    assert states(services) == ["verified", "verified", "verified", "damaged"]
