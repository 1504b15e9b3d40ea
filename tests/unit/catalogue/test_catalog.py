"""Listing backups, and checking that a manifest belongs to the backup that it is stored with."""

import pytest

from builders.services import MemoryServices
from builders.single_backup import CLUSTER, convert_to_gzip, one_backup, only_backup, rewrite_manifest
from holdfast.catalogue.catalog import load_manifest, scan_objects
from holdfast.common.naming import GZIPPED_SNAPSHOT, MANIFEST, SNAPSHOT, backup_key
from holdfast.errors import DamagedError, HoldfastError, PermanentError, RefusedError


@pytest.fixture
def services() -> MemoryServices:
    return one_backup()


def refusal(services: MemoryServices, backup: str) -> HoldfastError:
    with pytest.raises(HoldfastError) as raised:
        load_manifest(services.bucket, CLUSTER, backup)
    return raised.value


@pytest.mark.parametrize("body", [b"", b"{", b"[]", b"{}", b"\xff"])
def test_an_unreadable_manifest_counts_as_damage(services: MemoryServices, body: bytes) -> None:
    backup = only_backup(services)
    services.bucket.put(backup_key(CLUSTER, backup, MANIFEST), body)
    error = refusal(services, backup)
    assert (type(error), error.code) == (DamagedError, "manifest_invalid")


def test_the_manifest_of_another_backup_counts_as_damage(services: MemoryServices) -> None:
    backup = only_backup(services)
    rewrite_manifest(services, backup, backup_id="20261120T154300Z-r-000000")
    assert refusal(services, backup).code == "manifest_invalid"


def test_a_manifest_of_another_cluster_is_refused(services: MemoryServices) -> None:
    backup = only_backup(services)
    rewrite_manifest(services, backup, cluster_id="prod-2")
    error = refusal(services, backup)
    assert (type(error), error.code) == (RefusedError, "backup_of_other_cluster")


def test_a_manifest_that_points_to_another_backups_snapshot_is_invalid(services: MemoryServices) -> None:
    backup = only_backup(services)
    manifest, _ = load_manifest(services.bucket, CLUSTER, backup)
    elsewhere = manifest.snapshot.model_copy(update={"key": f"{CLUSTER}/other/snapshot.db.zst"})
    rewrite_manifest(services, backup, snapshot=elsewhere.model_dump(mode="json"))
    assert refusal(services, backup).code == "manifest_invalid"


def test_a_manifest_with_a_newer_schema_is_not_damage(services: MemoryServices) -> None:
    backup = only_backup(services)
    rewrite_manifest(services, backup, schema_version=2)
    error = refusal(services, backup)
    assert (type(error), error.code) == (PermanentError, "manifest_newer")


@pytest.mark.parametrize("name", [SNAPSHOT, GZIPPED_SNAPSHOT])
def test_a_scan_accepts_either_snapshot_name_and_reports_a_missing_snapshot_as_damage(
    services: MemoryServices, name: str
) -> None:
    backup = only_backup(services)
    if name == GZIPPED_SNAPSHOT:
        convert_to_gzip(services, backup)
    key = backup_key(CLUSTER, backup, name)
    (entry,) = scan_objects(services.bucket, CLUSTER)
    assert (entry.state, entry.size) == ("verified", services.bucket.head(key).size)
    services.bucket.remove([key])
    (entry,) = scan_objects(services.bucket, CLUSTER)
    assert (entry.state, entry.size) == ("damaged", 0)


def test_a_gzipped_snapshot_without_a_manifest_is_a_leftover(services: MemoryServices) -> None:
    backup = only_backup(services)
    convert_to_gzip(services, backup)
    services.bucket.remove([backup_key(CLUSTER, backup, MANIFEST)])
    assert [entry.state for entry in scan_objects(services.bucket, CLUSTER)] == ["unsealed"]


def test_the_snapshot_name_must_match_its_compression(services: MemoryServices) -> None:
    backup = only_backup(services)
    manifest = convert_to_gzip(services, backup)
    assert load_manifest(services.bucket, CLUSTER, backup)[0] == manifest
    wrong = manifest.snapshot.model_copy(update={"compression": "zstd"})
    rewrite_manifest(services, backup, snapshot=wrong.model_dump(mode="json"))
    assert refusal(services, backup).code == "manifest_invalid"
