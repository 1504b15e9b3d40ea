"""Check a data folder by writing, reading and removing a probe object."""

from pathlib import Path

from holdfast.adapters.storage.folder import FolderBucket
from holdfast.adapters.storage.probing import StoreProbe
from holdfast.errors import HoldfastError
from holdfast.models.run import ErrorInfo
from holdfast.models.storage import Side, StorageSpec
from holdfast.models.store import StoreFacts

_PROBE_BODY = b"holdfast cluster check wrote this, and removes it\n"


class FolderProbe:
    """The StoreProbe for a data folder. `other` checks the clusters that have buckets of their own."""

    def __init__(self, root: Path, other: StoreProbe | None = None) -> None:
        self._root, self._other = root, other

    def look(self, cluster_id: str, spec: StorageSpec, side: Side, check_id: str) -> StoreFacts:
        if self._other is not None and spec.bucket_of(side):
            return self._other.look(cluster_id, spec, side, check_id)
        bucket, where = FolderBucket(self._root, side), str(self._root / side)
        key = "/".join(filter(None, (spec.folder, cluster_id, "check", check_id)))
        try:
            bucket.put(key, _PROBE_BODY)
            try:
                is_unchanged = bucket.read(key) == _PROBE_BODY
            finally:
                bucket.remove([key])
        except HoldfastError as error:
            return StoreFacts(side=side, bucket=where, error=ErrorInfo.of(error))
        return StoreFacts(side=side, bucket=where, tried=True, same_bytes=is_unchanged, object_lock="on")
