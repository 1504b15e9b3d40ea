"""Check a data folder by writing, reading and removing a probe object."""

from pathlib import Path

from holdfast.adapters.storage.folder import FolderBucket
from holdfast.adapters.storage.probing import StoreProbe
from holdfast.errors import HoldfastError
from holdfast.models.run import ErrorInfo
from holdfast.models.storage import BucketKind, StorageSpec
from holdfast.models.store import StoreFacts

_PROBE_BODY = b"holdfast cluster check wrote this, and removes it\n"


class FolderProbe:
    """The StoreProbe for a data folder. `other` checks the clusters that have buckets of their own."""

    def __init__(self, root: Path, other: StoreProbe | None = None) -> None:
        self._root, self._other = root, other

    def inspect(self, cluster_id: str, spec: StorageSpec, bucket_kind: BucketKind, check_id: str) -> StoreFacts:
        if self._other is not None and spec.bucket_of(bucket_kind):
            return self._other.inspect(cluster_id, spec, bucket_kind, check_id)
        bucket, where = FolderBucket(self._root, bucket_kind), str(self._root / bucket_kind)
        key = "/".join(filter(None, (spec.folder, cluster_id, "check", check_id)))
        try:
            bucket.put(key, _PROBE_BODY)
            try:
                is_unchanged = bucket.read(key) == _PROBE_BODY
            finally:
                bucket.remove([key])
        except HoldfastError as error:
            return StoreFacts(bucket_kind=bucket_kind, bucket=where, error=ErrorInfo.of(error))
        return StoreFacts(bucket_kind=bucket_kind, bucket=where, tried=True, same_bytes=is_unchanged, object_lock="on")
