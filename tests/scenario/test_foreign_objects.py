"""A foreign or damaged object in the bucket is reported and does not hide good backups."""

from datetime import timedelta
from pathlib import Path

import pytest

from builders.machine import BackupMachine
from builders.services import START, MemoryServices
from builders.single_backup import CLUSTER, one_backup, only_backup
from holdfast.backup.verification import find_report, verify_and_record
from holdfast.backup.version_watch import last_backup
from holdfast.catalogue.catalog import list_backups, read_catalog, scan_objects
from holdfast.catalogue.catalog_index import rebuild_catalog
from holdfast.catalogue.rules.catalog_key import catalog_prefix
from holdfast.common.naming import MANIFEST, VERIFIED, backup_key
from holdfast.fleet.status.freshness import check_freshness


@pytest.fixture
def services() -> MemoryServices:
    return one_backup()


@pytest.fixture
def newer(services: MemoryServices) -> str:
    """Add a second backup to `services` and return its id."""
    moment = START + timedelta(hours=6)
    services.clock.now = moment
    outcome = BackupMachine(services).execute(CLUSTER, moment)
    assert outcome.status == "succeeded", outcome.error
    return str(outcome.backup_id)


def states(services: MemoryServices) -> dict[str, str]:
    return {entry.backup_id: entry.state for entry in list_backups(services.bucket, CLUSTER)}


def test_foreign_objects_are_not_listed_as_backups(services: MemoryServices) -> None:
    backup = only_backup(services)
    foreign = f"{catalog_prefix(CLUSTER)}{backup}.v.many"
    for key in (
        foreign,
        f"{CLUSTER}/20261399T000000Z-r-1a2b3c/manifest.json",
        f"{CLUSTER}/2026-notes.txt",
        f"{CLUSTER}/{backup}/copy of manifest.json",
    ):
        services.bucket.put(key, b"{")
    assert read_catalog(services.bucket, CLUSTER).unrecognized == (foreign,)
    assert states(services) == {backup: "verified"}
    assert [entry.backup_id for entry in scan_objects(services.bucket, CLUSTER)] == [backup]
    assert rebuild_catalog(services, CLUSTER).unreadable == ()
    assert check_freshness(services).clusters[0].state == "fresh"


def test_older_backup_is_still_found_when_the_newest_manifest_is_damaged(services: MemoryServices, newer: str) -> None:
    (older,) = states(services).keys() - {newer}
    services.bucket.put(backup_key(CLUSTER, newer, MANIFEST), b"{")
    last = last_backup(services, CLUSTER)
    assert last
    assert last.backup_id == older
    services.bucket.remove([key for key in services.bucket.objects if key.startswith(catalog_prefix(CLUSTER))])
    rebuild_catalog(services, CLUSTER)
    assert states(services) == {newer: "damaged", older: "verified"}


def test_unreadable_report_is_listed_and_rewritten_by_verification(
    services: MemoryServices, newer: str, tmp_path: Path
) -> None:
    (older,) = states(services).keys() - {newer}
    services.bucket.put(backup_key(CLUSTER, newer, VERIFIED), b"{")
    services.bucket.remove([key for key in services.bucket.objects if key.startswith(catalog_prefix(CLUSTER))])
    assert rebuild_catalog(services, CLUSTER).unreadable == ((newer, "report_unreadable"),)
    assert states(services) == {newer: "sealed", older: "verified"}
    assert find_report(services.bucket, CLUSTER, newer) is None
    verify_and_record(services, CLUSTER, newer, work_dir=tmp_path)
    assert find_report(services.bucket, CLUSTER, newer)
    assert states(services) == {newer: "verified", older: "verified"}
