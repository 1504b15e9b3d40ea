"""With many backups, listing takes one call per 1,000 keys and reads no objects."""

from collections import Counter
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from builders.s3_server import put_directly
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.catalogue.catalog import list_backups, newest_verified, scan_objects
from holdfast.catalogue.rules.catalog_key import catalog_key
from holdfast.catalogue.rules.retention import decide
from holdfast.common.naming import MANIFEST, SNAPSHOT, VERIFIED, backup_id, backup_key
from holdfast.models.backup import BackupEntry
from holdfast.models.retention import RetentionSpec

CLUSTER = "prod-1"
NEWEST = datetime(2026, 11, 20, 12, tzinfo=UTC)


def entry(hours: int) -> BackupEntry:
    moment = NEWEST - timedelta(hours=hours)
    name = backup_id(moment, "recurring", CLUSTER)
    fields = {"cluster_id": CLUSTER, "backup_id": name, "kind": "recurring", "taken_at": moment, "state": "verified"}
    return BackupEntry.model_validate(fields | {"size": 7, "raw_size": 9, "live_keys": 5, "resources": "ff0a1b"})


@pytest.fixture
def calls(direct: Any) -> Counter[str]:
    """Count the client's requests by operation."""
    counted: Counter[str] = Counter()

    def note(model: Any, **_: Any) -> None:
        counted[model.name] += 1

    direct.meta.events.register("before-call.s3", note)
    return counted


@pytest.mark.parametrize(("backups", "lists"), [(1_000, 1), (1_001, 2), (2_500, 3)])
def test_a_thousand_backups_take_one_list_call_and_no_reads(
    direct: Any, bucket: str, calls: Counter[str], backups: int, lists: int
) -> None:
    entries = [entry(hours) for hours in range(backups)]
    put_directly(bucket, (catalog_key(each) for each in entries))
    # Other objects under the cluster's prefix add no calls.
    put_directly(bucket, (backup_key(CLUSTER, entries[0].backup_id, name) for name in (MANIFEST, SNAPSHOT, VERIFIED)))
    put_directly(bucket, (f"{CLUSTER}/runs/{number}/plan.json" for number in range(1_500)))
    assert list_backups(S3Bucket(direct, bucket), CLUSTER) == entries
    assert calls == {"ListObjectsV2": lists}


def test_a_scan_lists_the_objects_of_backups_but_not_those_of_runs(
    direct: Any, bucket: str, calls: Counter[str]
) -> None:
    known = entry(0)
    put_directly(bucket, (backup_key(CLUSTER, known.backup_id, name) for name in (MANIFEST, SNAPSHOT, VERIFIED)))
    put_directly(bucket, [catalog_key(known)])
    put_directly(bucket, (f"{CLUSTER}/runs/{number}/plan.json" for number in range(1_500)))
    assert [each.backup_id for each in scan_objects(S3Bucket(direct, bucket), CLUSTER)] == [known.backup_id]
    assert calls == {"ListObjectsV2": 2}


@pytest.mark.parametrize(("unverified", "lists"), [(0, 2), (3, 5), (30, 1 + 20 + 2)])
def test_the_newest_verified_backup_is_found_with_few_calls(
    direct: Any, bucket: str, calls: Counter[str], unverified: int, lists: int
) -> None:
    """After 20 unverified backups, the search lists all objects and the catalogue instead."""
    entries = [entry(hours) for hours in range(100)]
    put_directly(
        bucket, (backup_key(CLUSTER, each.backup_id, name) for each in entries for name in (MANIFEST, SNAPSHOT))
    )
    put_directly(bucket, (backup_key(CLUSTER, each.backup_id, VERIFIED) for each in entries[unverified:]))
    assert newest_verified(S3Bucket(direct, bucket), CLUSTER) == entries[unverified].backup_id
    assert calls == {"ListObjectsV2": lists}


def test_retention_is_decided_from_the_catalogue_without_further_calls(
    direct: Any, bucket: str, calls: Counter[str]
) -> None:
    put_directly(bucket, (catalog_key(entry(hours)) for hours in range(1_200)))
    listed = list_backups(S3Bucket(direct, bucket), CLUSTER)
    calls.clear()
    verdicts = decide(listed, RetentionSpec(keep_last=10, keep_daily=7), now=NEWEST)
    assert sum(verdict.keep for verdict in verdicts) < 20
    assert calls == {}
