"""Retention in versioned buckets with Object Lock, on Ceph and MinIO: only expired backups lose versions."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, cast

import pytest

from builders.history import every, ids
from builders.s3_server import new_bucket
from builders.services import MemoryServices
from builders.sites import Site
from builders.specs import cluster_spec
from builders.stored_history import CLUSTER, store
from holdfast.adapters.storage.base import ObjectLocks
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.s3_locks import S3Locks
from holdfast.catalogue.catalog import list_backups, scan_objects
from holdfast.catalogue.retention import apply_retention, plan_retention
from holdfast.common.naming import FILES, MANIFEST, SNAPSHOT, backup_key, bundle_key
from holdfast.models.retain import Applied

DAY = timedelta(days=1)
BACKUPS = every(DAY, 6, cluster=CLUSTER)


@dataclass
class OnS3(MemoryServices):
    """In-memory services whose two buckets are on a real server."""

    client: Any = None
    snapshots: str = ""
    secret: str = ""

    @property
    def locks(self) -> ObjectLocks:
        return S3Locks(self.client, self.snapshots)

    @property
    def secrets_locks(self) -> Any:
        return S3Locks(self.client, self.secret)


@pytest.fixture
def services(site: Site) -> OnS3:
    client = site.client()
    snapshots, secret = (new_bucket(client, locks=True) for _ in range(2))
    on_s3 = OnS3(
        client=client,
        snapshots=snapshots,
        secret=secret,
        store=S3Bucket(client, snapshots, checksums=site.checksums),
        secrets=cast("MemoryBucket", S3Bucket(client, secret, checksums=site.checksums)),
    )
    on_s3.clusters.put(cluster_spec(CLUSTER, retention={"keep_last": 4}), replace=True)
    # The store evaluates locks by its own clock, so use the real time.
    on_s3.clock.now = datetime.now(UTC)
    store(on_s3, BACKUPS)
    return on_s3


def apply_plan(services: OnS3) -> Applied:
    digest = plan_retention(services, CLUSTER).plan.digest
    return apply_retention(services, CLUSTER, digest=digest, owner="retention")


def versions(services: OnS3, bucket: str) -> list[tuple[str, str]]:
    response = services.client.list_object_versions(Bucket=bucket)
    return [
        (item["Key"], item["VersionId"]) for part in ("Versions", "DeleteMarkers") for item in response.get(part, ())
    ]


def test_removal_deletes_all_versions_of_the_backup_only(services: OnS3) -> None:
    first, kept = BACKUPS[0].backup_id, BACKUPS[-1].backup_id
    for backup in (first, kept):
        # Overwrite the object and delete it without its versions, as users do in a console.
        services.writer.put(backup_key(CLUSTER, backup, "runbook.md"), b"again")
        services.client.delete_object(Bucket=services.snapshots, Key=backup_key(CLUSTER, backup, "runbook.md"))
    foreign = [backup_key(CLUSTER, first, "notes.txt"), f"{CLUSTER}0/{first}/{MANIFEST}"]
    for key in [*foreign, *foreign]:
        services.writer.put(key, b"mine")
    before = versions(services, services.snapshots)
    assert list(apply_plan(services).removed) == ids(BACKUPS[:2])
    removed_keys = {backup_key(CLUSTER, item.backup_id, name) for item in BACKUPS[:2] for name in FILES}
    after = versions(services, services.snapshots)
    names = tuple(f"{CLUSTER}/catalog/{item.backup_id}." for item in BACKUPS[:2])
    assert after == [item for item in before if item[0] not in removed_keys and not item[0].startswith(names)]
    assert {key.split("/")[1] for key, _ in versions(services, services.secret)} == set(ids(BACKUPS[2:]))


@pytest.mark.parametrize("mode", ["GOVERNANCE", "COMPLIANCE"])
def test_locked_backup_stays_intact_and_listed_without_errors(services: OnS3, mode: str) -> None:
    until = (datetime.now(UTC) + DAY).replace(microsecond=0)
    services.client.put_object_retention(
        Bucket=services.snapshots,
        Key=backup_key(CLUSTER, BACKUPS[0].backup_id, SNAPSHOT),
        Retention={"Mode": mode, "RetainUntilDate": until},
    )
    services.secrets_locks.hold(bundle_key(CLUSTER, BACKUPS[1].backup_id, "n1"))
    before = versions(services, services.snapshots)
    oldest = plan_retention(services, CLUSTER).plan.verdicts[-1]
    assert (oldest.keep, oldest.reason) == (True, f"locked until {until:%Y-%m-%dT%H:%M:%SZ}")
    completed = apply_plan(services)
    assert [(item.backup_id, item.reason) for item in completed.spared] == [
        (BACKUPS[1].backup_id, "under a legal hold")
    ]
    assert versions(services, services.snapshots) == before
    listed = ids(list_backups(services.reader, CLUSTER))
    assert listed == ids(scan_objects(services.reader, CLUSTER)) == ids(reversed(BACKUPS))
