"""Verification needs disk space and a valid manifest, and reports which one is missing."""

from pathlib import Path

import pytest

from builders.services import MemoryServices
from builders.single_backup import CLUSTER, one_backup, only_backup, rewrite_manifest
from holdfast.backup.verification import verify_and_record
from holdfast.catalogue.catalog import list_backups, load_manifest
from holdfast.common.naming import MANIFEST, backup_key
from holdfast.errors import DamagedError, RefusedError


@pytest.fixture
def services() -> MemoryServices:
    return one_backup()


def test_a_database_too_large_for_the_disk_is_refused_and_not_marked_as_damaged(
    services: MemoryServices, tmp_path: Path
) -> None:
    backup = only_backup(services)
    manifest, _ = load_manifest(services.bucket, CLUSTER, backup)
    rewrite_manifest(services, backup, snapshot=manifest.snapshot.model_dump(mode="json") | {"raw_size": 1 << 60})
    with pytest.raises(RefusedError, match="disk_short"):
        verify_and_record(services, CLUSTER, backup, work_dir=tmp_path)
    assert [entry.state for entry in list_backups(services.bucket, CLUSTER)] == ["verified"]


def test_a_broken_manifest_marks_the_backup_as_damaged(services: MemoryServices, tmp_path: Path) -> None:
    backup = only_backup(services)
    services.bucket.put(backup_key(CLUSTER, backup, MANIFEST), b"{")
    with pytest.raises(DamagedError):
        verify_and_record(services, CLUSTER, backup, work_dir=tmp_path)
    assert [entry.state for entry in list_backups(services.bucket, CLUSTER)] == ["damaged"]
