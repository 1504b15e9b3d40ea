"""Checking a backup's replica with HEAD calls and one GET of its manifest."""

import hashlib

from holdfast.engine.catalogue.catalog import load_manifest, read_or_none
from holdfast.engine.services import Services
from holdfast.errors import none_on
from holdfast.models.copies import CopyState
from holdfast.planning.lifecycle.copies import ExpectedObject, ReplicaObject, compare_copies
from holdfast.planning.naming import MANIFEST, backup_key
from holdfast.storage.base import ObjectInfo, ObjectReader


def copy_state(services: Services, cluster_id: str, backup: str) -> CopyState:
    """Compare the snapshot and the manifest with their replicas.

    The secrets bundles are not compared, because no Holdfast role may read their replicas. Raises storage errors for
    either bucket, and the same errors as `load_manifest`.
    """
    replica_reader = services.copies(cluster_id)
    if replica_reader is None:
        return CopyState(kind="none", reason="S3 replication is not configured, or the cluster has a store of its own")
    manifest, body = load_manifest(services.reader, cluster_id, backup)
    snapshot, manifest_key = manifest.snapshot, backup_key(cluster_id, backup, MANIFEST)
    expected_snapshot = ExpectedObject(
        name=snapshot.key.rpartition("/")[2],
        size=snapshot.size,
        checksum=snapshot.checksum,
        replication=services.reader.head(snapshot.key).replication,
    )
    expected_manifest = ExpectedObject(
        name=MANIFEST,
        size=len(body),
        checksum=_sha256(body),
        replication=services.reader.head(manifest_key).replication,
    )
    info = _head_if_exists(replica_reader, snapshot.key)
    snapshot_replica = ReplicaObject(info.size, info.checksum) if info else None
    content = read_or_none(replica_reader, manifest_key)
    manifest_replica = ReplicaObject(len(content), _sha256(content)) if content is not None else None
    return compare_copies(((expected_manifest, manifest_replica), (expected_snapshot, snapshot_replica)))


def _sha256(body: bytes) -> str:
    return f"sha256:{hashlib.sha256(body).hexdigest()}"


def _head_if_exists(reader: ObjectReader, key: str) -> ObjectInfo | None:
    return none_on("object_not_found", lambda: reader.head(key))
