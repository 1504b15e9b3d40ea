"""Checking a backup's replica."""

import hashlib
from collections.abc import Callable, Iterator

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.catalog import load_manifest
from holdfast.catalogue.rules.copies import ExpectedObject, ReplicaObject, compare_copies
from holdfast.common.naming import MANIFEST, backup_key, backup_prefix, bundle_owner
from holdfast.errors import none_on
from holdfast.models.backup import Manifest
from holdfast.models.copies import CopyState
from holdfast.runs.services import Services


def copy_state(services: Services, cluster_id: str, backup: str) -> CopyState:
    """Compare the sizes in a listing of the replicas, and the checksums too if the caller may read the replicas.

    Raises storage errors for any bucket, and the same errors as `load_manifest`.
    """
    replicas = services.copies(cluster_id)
    if replicas is None:
        return CopyState(kind="none", reason="S3 replication is not configured, or the cluster has a store of its own")
    manifest, body = load_manifest(services.reader, cluster_id, backup)
    snapshot, manifest_key = manifest.snapshot, backup_key(cluster_id, backup, MANIFEST)
    sizes = _sizes(replicas, backup_prefix(cluster_id, backup))

    def replica(key: str, checksum: Callable[[], str]) -> ReplicaObject | None:
        return ReplicaObject(sizes[key], none_on("storage_access_denied", checksum) or "") if key in sizes else None

    def expected(key: str, size: int, checksum: str) -> ExpectedObject:
        return ExpectedObject(key.rpartition("/")[2], size, checksum, _replication(services.reader, key))

    files = (
        (
            expected(manifest_key, len(body), _sha256(body)),
            replica(manifest_key, lambda: _sha256(replicas.read(manifest_key))),
        ),
        (
            expected(snapshot.key, snapshot.size, snapshot.checksum),
            replica(snapshot.key, lambda: replicas.head(snapshot.key).checksum),
        ),
    )
    return compare_copies(files, tuple(_bundles(services, manifest)))


def _bundles(services: Services, manifest: Manifest) -> Iterator[tuple[ExpectedObject, ReplicaObject | None]]:
    """Few may read a bundle, which its replication status needs too."""
    replicas = services.secrets_copies(manifest.cluster_id)
    if replicas is None or not manifest.bundles:
        return
    sizes = _sizes(replicas, backup_prefix(manifest.cluster_id, bundle_owner(manifest)))
    for bundle in manifest.bundles:
        expected = ExpectedObject(f"the secrets bundle of {bundle.node}", bundle.size, "", None)
        yield expected, ReplicaObject(sizes[bundle.key], "") if bundle.key in sizes else None


def _replication(reader: ObjectReader, key: str) -> str | None:
    return none_on("storage_access_denied", lambda: reader.head(key).replication)


def _sizes(reader: ObjectReader, prefix: str) -> dict[str, int]:
    return {info.key: info.size for info in reader.list(prefix)}


def _sha256(body: bytes) -> str:
    return f"sha256:{hashlib.sha256(body).hexdigest()}"
