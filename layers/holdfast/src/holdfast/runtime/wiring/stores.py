"""Adapters that route each key to its cluster's store."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING, Any

from holdfast.errors import none_on

if TYPE_CHECKING:
    from collections.abc import Callable

    from holdfast.adapters.aws import AwsSession
    from holdfast.adapters.state.base import ClusterRegistry
    from holdfast.adapters.storage.base import Bucket, ObjectLocks, ObjectReader, UploadGrants
    from holdfast.adapters.storage.probing import StoreProbe
    from holdfast.adapters.storage.routing import RoutedBucket, SpecCache, StorageLocation
    from holdfast.adapters.storage.s3_stores import OpenStore, S3Stores
    from holdfast.models.cluster import ClusterSpec
    from holdfast.models.own_snapshots import OwnSnapshotsSpec
    from holdfast.models.storage import BucketKind, Buckets, StorageSpec, StoreKeys
    from holdfast.runtime.settings import Settings


class WiredStores:
    """The routed stores. `clusters` and `keys` are called lazily, since few Lambda functions need them."""

    def __init__(
        self,
        settings: Settings,
        session: AwsSession,
        *,
        clusters: Callable[[], ClusterRegistry],
        keys: Callable[[str], StoreKeys],
        endpoint_url: str | None,
    ) -> None:
        self._settings = settings
        self._session = session
        self._clusters = clusters
        self._keys = keys
        self._endpoint_url = endpoint_url

    @cached_property
    def storage_of(self) -> SpecCache:
        from holdfast.adapters.storage.routing import SpecCache

        return SpecCache(self._storage_of)

    def pin_storage(self, spec: ClusterSpec) -> None:
        self.storage_of.pin(spec.id, spec.storage or self._settings.storage)

    def _storage_of(self, cluster_id: str) -> StorageSpec:
        """Return the cluster's storage, or the installation's storage if the cluster has none or was removed."""
        storage = none_on("cluster_unknown", lambda: self._clusters().get(cluster_id).storage)
        return storage or self._settings.storage

    @cached_property
    def _s3_stores(self) -> S3Stores:
        from holdfast.adapters.storage.s3_stores import S3Stores

        return S3Stores(self._session, self._keys, endpoint_url=self._endpoint_url)

    def _locator[Adapter](
        self, bucket_kind: BucketKind, adapter_of: Callable[[OpenStore], Adapter]
    ) -> Callable[[str], StorageLocation[Adapter]]:
        """Return a function that maps a cluster id to its `StorageLocation`.

        The settings are read now, so that a missing setting fails early.
        """
        from holdfast.adapters.storage.routing import StorageLocation

        default_bucket = self._settings.require(f"{bucket_kind}_bucket")
        self._settings.require("table")

        def location_of(cluster_id: str) -> StorageLocation[Adapter]:
            store = self._s3_stores.open(self.storage_of(cluster_id), bucket_kind, default_bucket)
            return StorageLocation(adapter_of(store), store.folder)

        return location_of

    def bucket(self, bucket_kind: BucketKind) -> RoutedBucket:
        from holdfast.adapters.storage.routing import RoutedBucket

        location_of: Callable[[str], StorageLocation[Any]] = self._locator(bucket_kind, lambda store: store.bucket)
        return RoutedBucket(location_of)

    def installation_bucket(self) -> Bucket:
        """Return the stack's own snapshots bucket, regardless of where clusters keep their backups."""
        from holdfast.models.storage import StorageSpec

        return self._s3_stores.open(StorageSpec(), "snapshots", self._settings.require("snapshots_bucket")).bucket

    def grants(self, bucket_kind: BucketKind) -> UploadGrants:
        from holdfast.adapters.storage.routing import RoutedGrants

        return RoutedGrants(self._locator(bucket_kind, lambda store: store.grants))

    def locks(self, bucket_kind: BucketKind) -> ObjectLocks:
        from holdfast.adapters.storage.routing import RoutedLocks

        return RoutedLocks(self._locator(bucket_kind, lambda store: store.locks))

    def probe(self) -> StoreProbe:
        from holdfast.adapters.storage.s3_probing import S3Probe

        default_buckets: dict[BucketKind, str] = {
            "snapshots": self._settings.require("snapshots_bucket"),
            "secrets": self._settings.require("secrets_bucket"),
        }
        return S3Probe(self._s3_stores, default_buckets, self._s3_stores.kms_client)

    @property
    def bucket_names(self) -> Callable[[str], Buckets]:
        from holdfast.restore.runbooks.rules.runbook import buckets_of

        default_buckets = self._settings.require("snapshots_bucket"), self._settings.require("secrets_bucket")
        return lambda cluster_id: buckets_of(self.storage_of(cluster_id), *default_buckets)

    def own_snapshots(self, spec: OwnSnapshotsSpec) -> ObjectReader:
        return self._s3_stores.open_unmanaged(spec)

    def copies(self, name: str, region: str) -> Callable[[str], ObjectReader | None]:
        """Return a function that finds a cluster's replica bucket.

        That function returns None if the stack has no replica bucket, or if the cluster uses a bucket of its own.
        """
        from holdfast.adapters.storage.routing import RoutedBucket, StorageLocation
        from holdfast.adapters.storage.s3 import S3Bucket
        from holdfast.adapters.storage.s3_client import s3_client

        if not name:
            return lambda _: None
        client = s3_client(self._session, endpoint_url=self._endpoint_url, region=region or None)
        bucket = S3Bucket(client, name, checksums=self._settings.storage.checksums)

        def copy_of(cluster_id: str) -> ObjectReader | None:
            spec = self.storage_of(cluster_id)
            return None if spec.bucket else RoutedBucket(lambda _: StorageLocation(bucket, spec.folder or ""))

        return copy_of
