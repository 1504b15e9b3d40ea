"""Verified backups written directly to a bucket without a run: small objects and a catalogue entry."""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from builders.reports import database, verification
from builders.services import Clock, MemoryServices
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.catalogue.rules.catalog_key import accept_key, catalog_key
from holdfast.catalogue.rules.suspicion import resources_digest
from holdfast.catalogue.signing import put_signature
from holdfast.common.naming import MANIFEST, SNAPSHOT, VERIFIED, backup_id, backup_key
from holdfast.models.backup import BackupEntry, Manifest, SnapshotObject, SnapshotSource
from holdfast.models.cluster import ClusterSpec
from holdfast.models.database import ESSENTIAL

RESOURCES = (*ESSENTIAL, "pods", "deployments")


@dataclass
class BackupStore:
    """A bucket with a clock that the test controls, and the registered clusters."""

    services: MemoryServices
    clock: Clock

    def put(
        self,
        cluster_id: str,
        taken_at: datetime,
        *,
        stored_at: datetime | None = None,
        keys: int = 1000,
        raw_size: int = 10_000_000,
        resources: Sequence[str] = RESOURCES,
        accepted: bool = False,
    ) -> str:
        """Store a verified backup and return its id."""
        self.clock.now = stored_at or taken_at + timedelta(minutes=2)
        backup = backup_id(taken_at, "recurring", f"{cluster_id} {taken_at}")
        body = b"x" * 100
        entry = BackupEntry(
            cluster_id=cluster_id,
            backup_id=backup,
            kind="recurring",
            taken_at=taken_at,
            size=len(body),
            state="verified",
            raw_size=raw_size,
            live_keys=keys,
            resources=resources_digest(resources),
        )
        manifest = _manifest(entry).model_dump_json().encode()
        report = verification(entry, resources, manifest_sha256=hashlib.sha256(manifest).hexdigest())
        bucket = self.services.bucket
        bucket.put(backup_key(cluster_id, backup, SNAPSHOT), body)
        bucket.put(backup_key(cluster_id, backup, MANIFEST), manifest)
        put_signature(self.services, cluster_id, backup, manifest)
        bucket.put(backup_key(cluster_id, backup, VERIFIED), report.model_dump_json().encode())
        bucket.put(catalog_key(entry), b"")
        if accepted:
            bucket.put(accept_key(cluster_id, backup), b"")
        return backup


def _manifest(entry: BackupEntry) -> Manifest:
    return Manifest(
        cluster_id=entry.cluster_id,
        backup_id=entry.backup_id,
        run_id=f"{entry.cluster_id}-{entry.backup_id}",
        kind=entry.kind,
        sealed_at=entry.taken_at,
        holdfast_version="0",
        source=SnapshotSource(
            driver="kubeadm",
            transport="ssh",
            etcd_cluster_id="c1",
            etcd_version="3.5.16",
            endpoint="https://10.0.0.1:2379",
            member_id="a1",
            member_name="etcd-1",
            reason="it is a follower",
        ),
        snapshot=SnapshotObject(
            key=backup_key(entry.cluster_id, entry.backup_id, SNAPSHOT),
            size=entry.size,
            object_sha256="1" * 64,
            raw_size=entry.raw_size,
            sha256="2" * 64,
            checksum="sha256:x",
            started_at=entry.taken_at,
            finished_at=entry.taken_at,
        ),
        database=database(entry.live_keys, ()).head,
    )


def backup_store(*specs: ClusterSpec) -> BackupStore:
    clock = Clock()
    services = MemoryServices(bucket=MemoryBucket(clock=clock))
    for spec in specs:
        services.clusters.put(spec, replace=True)
    return BackupStore(services, clock)
