"""Present several stores as one bucket, routing each key by its first segment, the cluster id.

Callers always use keys of the form `<cluster>/…`. Keys without a cluster id are rejected, so no listing spans clusters.
This module adds and removes a cluster's folder prefix, so callers never see it.
"""

import math
import re
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import groupby
from typing import Protocol

from pydantic import SecretStr

from holdfast.adapters.storage.base import (
    Bucket,
    CompletedUpload,
    LockState,
    ObjectInfo,
    ObjectLocks,
    SentPart,
    Upload,
    UploadGrants,
    UrlSettings,
)
from holdfast.errors import PermanentError
from holdfast.models.cluster import LockMode
from holdfast.models.storage import StorageSpec

# Cache lifetime of a cluster's spec, so that a long-lived function still sees changes.
SPEC_TTL_S = 60.0
_ID = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,46}[a-z0-9])?")


@dataclass(frozen=True)
class StorageLocation[Adapter]:
    """The location of one cluster's objects: a store's adapter and a folder in its bucket."""

    adapter: Adapter
    folder: str = ""

    def key(self, key: str) -> str:
        return f"{self.folder}/{key}" if self.folder else key

    def strip_folder(self, key: str) -> str:
        return key.removeprefix(f"{self.folder}/") if self.folder else key

    def info(self, info: ObjectInfo) -> ObjectInfo:
        return replace(info, key=self.strip_folder(info.key)) if self.folder else info


class SpecCache:
    """A one-minute cache of each cluster's storage settings. Errors are not cached.

    Settings passed to `pin` stay cached until the next `pin`, so that every phase of a run uses the same store.
    """

    def __init__(self, lookup: Callable[[str], StorageSpec], *, clock: Callable[[], float] = time.monotonic) -> None:
        self._lookup, self._clock = lookup, clock
        self._lock = threading.Lock()
        self._cache: dict[str, tuple[float, StorageSpec]] = {}

    def pin(self, cluster_id: str, storage: StorageSpec) -> None:
        with self._lock:
            self._cache[cluster_id] = (math.inf, storage)

    def __call__(self, cluster_id: str) -> StorageSpec:
        with self._lock:
            cached = self._cache.get(cluster_id)
        if cached is not None and self._clock() - cached[0] < SPEC_TTL_S:
            return cached[1]
        spec = self._lookup(cluster_id)
        with self._lock:
            self._cache[cluster_id] = (self._clock(), spec)
        return spec


def cluster_of(key: str) -> str:
    """Return the cluster id of a key or prefix. Raises PermanentError `storage_key_unrouted` if it has none."""
    cluster_id, slash, _ = key.partition("/")
    if not slash or not _ID.fullmatch(cluster_id):
        raise PermanentError("storage_key_unrouted", f"the key {key!r} does not start with a cluster id")
    return cluster_id


class ChangeGuard(Protocol):
    def before_change(self, key: str, *, is_removal: bool) -> None:
        """Raise an error if the object with this key, or those with this prefix, must not be changed."""

    def removable(self, keys: Sequence[str]) -> Sequence[str]:
        """Return those of a cluster's keys or prefixes that a removal may touch. It skips the others."""


class _Routed[Adapter]:
    def __init__(
        self, location_of: Callable[[str], StorageLocation[Adapter]], guard: ChangeGuard | None = None
    ) -> None:
        self._location_of = location_of
        self._guard = guard

    def _route_change(self, key: str, *, is_removal: bool = False) -> StorageLocation[Adapter]:
        location = self._route(key)
        if self._guard:
            self._guard.before_change(key, is_removal=is_removal)
        return location

    def _route(self, key: str) -> StorageLocation[Adapter]:
        return self._location_of(cluster_of(key))


class RoutedBucket(_Routed[Bucket]):
    """Routes reads, writes and removals to the bucket of the key's cluster."""

    def head(self, key: str) -> ObjectInfo:
        location = self._route(key)
        return location.info(location.adapter.head(location.key(key)))

    def read(self, key: str, *, start: int = 0, end: int | None = None) -> bytes:
        location = self._route(key)
        return location.adapter.read(location.key(key), start=start, end=end)

    def list(self, prefix: str) -> Iterator[ObjectInfo]:
        location = self._route(prefix)
        return (location.info(info) for info in location.adapter.list(location.key(prefix)))

    def folders(self, prefix: str) -> Iterator[str]:
        location = self._route(prefix)
        return (location.strip_folder(folder) for folder in location.adapter.folders(location.key(prefix)))

    def put_if_absent(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:
        location = self._route_change(key)
        return location.adapter.put_if_absent(location.key(key), body, content_type=content_type)

    def put(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:
        location = self._route_change(key)
        return location.adapter.put(location.key(key), body, content_type=content_type)

    def start_upload(self, key: str) -> Upload:
        location = self._route_change(key)
        return location.adapter.start_upload(location.key(key))

    def abort_uploads(self, prefix: str) -> int:
        if self._guard and not self._guard.removable([prefix]):
            return 0
        location = self._route_change(prefix, is_removal=True)
        return location.adapter.abort_uploads(location.key(prefix))

    def remove(self, keys: Iterable[str]) -> int:
        removed = 0
        for _, group in groupby(keys, key=cluster_of):
            batch: Sequence[str] = list(group)
            if self._guard:
                batch = self._guard.removable(batch)
            if not batch:
                continue
            location = self._route_change(batch[0], is_removal=True)
            removed += location.adapter.remove([location.key(key) for key in batch])
        return removed


class RoutedLocks(_Routed[ObjectLocks]):
    """Routes Object Lock calls to the bucket of the key's cluster."""

    def lock(self, key: str, mode: LockMode, until: datetime) -> None:
        location = self._route_change(key)
        location.adapter.lock(location.key(key), mode, until)

    def hold(self, key: str) -> None:
        location = self._route_change(key)
        location.adapter.hold(location.key(key))

    def release(self, key: str) -> None:
        location = self._route_change(key)
        location.adapter.release(location.key(key))

    def lock_state(self, key: str) -> LockState:
        location = self._route(key)
        return location.adapter.lock_state(location.key(key))


class RoutedGrants(_Routed[UploadGrants]):
    """Presigns URLs for the bucket of the key's cluster."""

    def begin_upload(self, key: str, *, content_type: str) -> str:
        location = self._route_change(key)
        return location.adapter.begin_upload(location.key(key), content_type=content_type)

    def part_urls(self, key: str, upload_id: str, count: int, *, expires_s: int) -> list[SecretStr]:
        location = self._route_change(key)
        return location.adapter.part_urls(location.key(key), upload_id, count, expires_s=expires_s)

    def sent_parts(self, key: str, upload_id: str) -> tuple[SentPart, ...]:
        location = self._route(key)
        return location.adapter.sent_parts(location.key(key), upload_id)

    def complete_upload(self, key: str, upload_id: str, parts: Sequence[SentPart]) -> CompletedUpload:
        location = self._route_change(key)
        return location.adapter.complete_upload(location.key(key), upload_id, parts)

    def abort_upload(self, key: str, upload_id: str) -> None:
        location = self._route(key)
        location.adapter.abort_upload(location.key(key), upload_id)

    def put_url(self, key: str, *, expires_s: int) -> SecretStr:
        location = self._route_change(key)
        return location.adapter.put_url(location.key(key), expires_s=expires_s)

    def read_url(self, key: str, *, expires_s: int) -> SecretStr:
        location = self._route(key)
        return location.adapter.read_url(location.key(key), expires_s=expires_s)

    def url_use(self, key: str, /) -> UrlSettings:
        location = self._route(key)
        return location.adapter.url_use(location.key(key))
