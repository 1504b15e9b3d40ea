"""Each phase updates the catalogue, and a lost catalogue is rebuilt from the objects."""

import tempfile
from pathlib import Path

import pytest

from builders.machine import BackupMachine
from builders.services import START, MemoryServices, services_with
from builders.single_backup import CLUSTER, mark_unverified, one_backup, only_backup, rewrite_manifest
from doubles.storage_faults import Fault, FaultyBucket, access_denied
from holdfast.backup.verification import verify_and_record
from holdfast.catalogue.catalog import find_backup, list_backups, read_catalog, scan_objects
from holdfast.catalogue.catalog_index import rebuild_catalog
from holdfast.catalogue.rules.catalog_key import accept_key, catalog_prefix, hold_key
from holdfast.common.naming import DAMAGED, FILES, MANIFEST, SNAPSHOT, VERIFIED, backup_key
from holdfast.errors import PermanentError


@pytest.fixture
def services() -> MemoryServices:
    return one_backup()


def catalogue_keys(services: MemoryServices) -> list[str]:
    prefix = catalog_prefix(CLUSTER)
    return [key.removeprefix(prefix) for key in services.bucket.objects if key.startswith(prefix)]


def delete_catalogue(services: MemoryServices) -> None:
    services.bucket.remove([f"{catalog_prefix(CLUSTER)}{name}" for name in catalogue_keys(services)])


def test_a_finished_backup_has_catalogue_keys_with_the_verification_results(services: MemoryServices) -> None:
    backup = only_backup(services)
    (entry,) = list_backups(services.bucket, CLUSTER)
    assert sorted(catalogue_keys(services)) == [
        f"{backup}.v.{entry.size}.{entry.raw_size}.38.{entry.resources}",
        f"{backup}.v.lasting-38.39",
    ]
    assert entry.raw_size == len(services.member.snapshot_file)
    assert entry.size == services.bucket.head(backup_key(CLUSTER, backup, SNAPSHOT)).size
    assert find_backup(services.bucket, CLUSTER, backup) == entry
    assert scan_objects(services.bucket, CLUSTER) == [entry]


def test_seal_updates_the_catalogue_before_verification() -> None:
    services = services_with()

    def stop(phase: str) -> None:
        if phase == "Verify":
            raise PermanentError("storage_access_denied", "no more")

    BackupMachine(services, on_phase=stop).execute(CLUSTER, START)
    (entry,) = list_backups(services.bucket, CLUSTER)
    assert (entry.state, entry.raw_size, entry.live_keys, entry.resources) == (
        "sealed",
        len(services.member.snapshot_file),
        0,
        "",
    )


def test_a_rebuild_adds_a_backup_whose_seal_failed_after_writing_the_manifest() -> None:
    services = services_with()
    # The puts write the plan, the two files for a recovery, the signature, and then the catalogue key.
    services.store = FaultyBucket(services.bucket, [Fault("put", access_denied, call=5)])
    assert BackupMachine(services).execute(CLUSTER, START).status == "failed"
    assert list_backups(services.bucket, CLUSTER) == []
    (stored,) = scan_objects(services.bucket, CLUSTER)
    assert stored.state == "sealed"
    services.store = None
    (written,) = rebuild_catalog(services, CLUSTER).written
    assert list_backups(services.bucket, CLUSTER) == [written] == scan_objects(services.bucket, CLUSTER)


def test_a_lost_catalogue_is_rebuilt_unchanged(services: MemoryServices) -> None:
    before = catalogue_keys(services)
    delete_catalogue(services)
    assert list_backups(services.bucket, CLUSTER) == []
    result = rebuild_catalog(services, CLUSTER)
    assert catalogue_keys(services) == before
    assert [entry.backup_id for entry in result.written] == [only_backup(services)]
    again = rebuild_catalog(services, CLUSTER)
    assert (again.written, again.removed, again.unreadable) == ((), (), ())


@pytest.mark.parametrize(
    ("removed", "state"),
    [((VERIFIED,), "sealed"), ((SNAPSHOT,), "damaged"), ((MANIFEST,), "damaged"), (FILES, None), ((), "verified")],
)
def test_a_rebuild_takes_each_state_from_the_objects(
    services: MemoryServices, removed: tuple[str, ...], state: str | None
) -> None:
    backup = only_backup(services)
    services.bucket.remove(backup_key(CLUSTER, backup, name) for name in removed)
    assert [entry.state for entry in list_backups(services.bucket, CLUSTER)] == ["verified"]
    result = rebuild_catalog(services, CLUSTER)
    assert [entry.state for entry in list_backups(services.bucket, CLUSTER)] == ([state] if state else [])
    assert result.removed == (() if state else (backup,))
    assert read_catalog(services.bucket, CLUSTER).superseded == ()


def test_a_backup_whose_snapshot_reappears_is_no_longer_damaged(services: MemoryServices) -> None:
    backup = only_backup(services)
    key = backup_key(CLUSTER, backup, SNAPSHOT)
    kept = services.bucket.objects.pop(key)
    assert [entry.state for entry in rebuild_catalog(services, CLUSTER).written] == ["damaged"]
    services.bucket.objects[key] = kept
    assert [entry.state for entry in rebuild_catalog(services, CLUSTER).written] == ["verified"]
    assert [entry.state for entry in list_backups(services.bucket, CLUSTER)] == ["verified"]


def test_recorded_damage_survives_a_rebuild(services: MemoryServices) -> None:
    services.bucket.put(backup_key(CLUSTER, only_backup(services), DAMAGED), b"{}")
    delete_catalogue(services)
    rebuild_catalog(services, CLUSTER)
    assert [entry.state for entry in list_backups(services.bucket, CLUSTER)] == ["damaged"]


def test_an_unparsable_manifest_is_damage_and_another_clusters_manifest_is_only_reported(
    services: MemoryServices,
) -> None:
    backup = only_backup(services)
    delete_catalogue(services)
    rewrite_manifest(services, backup, cluster_id="prod-2")
    result = rebuild_catalog(services, CLUSTER)
    assert (result.written, result.unreadable) == ((), ((backup, "backup_of_other_cluster"),))
    services.bucket.put(backup_key(CLUSTER, backup, MANIFEST), b"{")
    assert [entry.state for entry in rebuild_catalog(services, CLUSTER).written] == ["damaged"]


def test_markers_survive_a_rebuild_and_a_hold_survives_its_backup(services: MemoryServices) -> None:
    backup = only_backup(services)
    for key in (hold_key(CLUSTER, backup), accept_key(CLUSTER, backup)):
        services.bucket.put(key, b"")
    services.bucket.remove([backup_key(CLUSTER, backup, VERIFIED)])
    rebuild_catalog(services, CLUSTER)
    (entry,) = list_backups(services.bucket, CLUSTER)
    assert (entry.state, entry.held, entry.accepted) == ("sealed", True, True)
    assert scan_objects(services.bucket, CLUSTER)[0].held
    services.bucket.remove(backup_key(CLUSTER, backup, name) for name in FILES)
    rebuild_catalog(services, CLUSTER)
    assert catalogue_keys(services) == [f"{backup}.hold"]


def test_denied_access_is_not_mistaken_for_an_empty_catalogue(services: MemoryServices) -> None:
    denied = FaultyBucket(services.bucket, [Fault("list", access_denied, times=9)])
    for list_entries in (list_backups, scan_objects):
        with pytest.raises(PermanentError) as raised:
            list_entries(denied, CLUSTER)
        assert raised.value.code == "storage_access_denied"


def test_a_backup_verified_during_a_rebuild_stays_verified(services: MemoryServices) -> None:
    backup = only_backup(services)
    mark_unverified(services, backup)
    delete_catalogue(services)
    read = services.bucket.read

    def verified_meanwhile(key: str, *, start: int = 0, end: int | None = None) -> bytes:
        body = read(key, start=start, end=end)
        services.bucket.read = read  # type: ignore[method-assign]
        with tempfile.TemporaryDirectory() as folder:
            verify_and_record(services, CLUSTER, backup, work_dir=Path(folder))
        return body

    services.bucket.read = verified_meanwhile  # type: ignore[method-assign]
    rebuild_catalog(services, CLUSTER)
    assert [(entry.state, entry.live_keys) for entry in list_backups(services.bucket, CLUSTER)] == [("verified", 38)]


def test_an_unparsable_manifest_is_indexed_only_once(services: MemoryServices) -> None:
    services.bucket.put(backup_key(CLUSTER, only_backup(services), MANIFEST), b"{")
    delete_catalogue(services)
    assert [entry.state for entry in rebuild_catalog(services, CLUSTER).written] == ["damaged"]
    assert rebuild_catalog(services, CLUSTER).written == ()
