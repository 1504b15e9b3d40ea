"""An in-memory object store for tests and dry runs. It implements the whole contract, including errors."""

import threading
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from holdfast.adapters.storage.base import CompletedUpload, LockState, ObjectInfo
from holdfast.adapters.storage.checksums import base64_text, composite_sha256, sha256_digest
from holdfast.adapters.storage.lock_rules import blocks_removal, locked, needs_lock, unsupported, whole_second
from holdfast.errors import PermanentError, RefusedError, TransientError
from holdfast.models.cluster import LockMode


@dataclass(frozen=True)
class StoredObject:
    body: bytes
    checksum: str
    modified: datetime
    content_type: str


class MemoryBucket:
    """An unversioned bucket, so a put clears the key's lock. Tests inspect `objects`, `unfinished` and `locks`."""

    def __init__(
        self,
        name: str = "memory",
        *,
        clock: Callable[[], datetime] = lambda: datetime.now(UTC),
        object_lock: bool = True,
    ) -> None:
        self.objects: dict[str, StoredObject] = {}
        self.locks: dict[str, LockState] = {}
        self.object_lock = object_lock
        self.unfinished: list[MemoryUpload] = []
        self.name = name
        self._clock = clock
        self._lock = threading.Lock()

    def _stored(self, key: str) -> StoredObject:
        if key not in self.objects:
            raise PermanentError("object_not_found", f"memory://{self.name}/{key} does not exist")
        return self.objects[key]

    def head(self, key: str) -> ObjectInfo:
        stored = self._stored(key)
        return ObjectInfo(key=key, size=len(stored.body), modified=stored.modified, checksum=stored.checksum)

    def read(self, key: str, *, start: int = 0, end: int | None = None) -> bytes:
        body = self._stored(key).body[start:end]
        if end is not None and len(body) != end - start:
            raise TransientError("storage_unavailable", f"memory://{self.name}/{key}: short read")
        return body

    def list(self, prefix: str) -> Iterator[ObjectInfo]:
        for key, stored in sorted(self.objects.items()):
            if key.startswith(prefix):
                yield ObjectInfo(key=key, size=len(stored.body), modified=stored.modified)

    def folders(self, prefix: str) -> Iterator[str]:
        slashes = ((key, key[len(prefix) :].find("/")) for key in self.objects if key.startswith(prefix))
        yield from sorted({key[: len(prefix) + end + 1] for key, end in slashes if end >= 0})

    def put_if_absent(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:
        with self._lock:
            current = self.objects.get(key)
            if current is None:
                self._store(key, body, f"sha256:{base64_text(sha256_digest(body))}", content_type)
            elif current.body != body:
                raise RefusedError("object_exists", f"memory://{self.name}/{key} already exists with different content")
        return None

    def put(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:
        with self._lock:
            self._store(key, body, f"sha256:{base64_text(sha256_digest(body))}", content_type)
        return None

    def _store(self, key: str, body: bytes, checksum: str, content_type: str) -> None:
        self.objects[key] = StoredObject(bytes(body), checksum, self._clock(), content_type)
        self.locks.pop(key, None)

    def start_upload(self, key: str, *, content_type: str = "application/zstd") -> "MemoryUpload":
        upload = MemoryUpload(self, key, content_type)
        with self._lock:
            self.unfinished.append(upload)
        return upload

    def finish_upload(self, upload: "MemoryUpload", body: bytes | None, checksum: str) -> None:
        """Finish the upload: store `body` as the object, or discard the upload if it is None."""
        with self._lock:
            if upload in self.unfinished:
                self.unfinished.remove(upload)
            if body is not None:
                self._store(upload.key, body, checksum, upload.content_type)

    def abort_uploads(self, prefix: str) -> int:
        uploads = [upload for upload in self.unfinished if upload.key.startswith(prefix)]
        for upload in uploads:
            upload.abort()
        return len(uploads)

    def remove(self, keys: Iterable[str]) -> int:
        with self._lock:
            return sum(self._remove_one(key) for key in keys)

    def _remove_one(self, key: str) -> bool:
        current = self.locks.get(key, LockState())
        if blocks_removal(current, self._clock()):
            raise locked(self._uri(key), "protected by object lock")
        self.locks.pop(key, None)
        return self.objects.pop(key, None) is not None

    def lock(self, key: str, mode: LockMode, until: datetime) -> None:
        current, until = self._lockable(key), whole_second(until)
        if needs_lock(current, mode, until, self._uri(key)):
            self.locks[key] = replace(current, mode=mode, until=until)

    def hold(self, key: str) -> None:
        self.locks[key] = replace(self._lockable(key), held=True)

    def release(self, key: str) -> None:
        self.locks[key] = replace(self._lockable(key), held=False)

    def lock_state(self, key: str) -> LockState:
        self._stored(key)
        return self.locks.get(key, LockState())

    def _lockable(self, key: str) -> LockState:
        current = self.lock_state(key)
        if not self.object_lock:
            raise unsupported(self._uri(key))
        return current

    def _uri(self, key: str) -> str:
        return f"memory://{self.name}/{key}"


class MemoryUpload:
    def __init__(self, bucket: MemoryBucket, key: str, content_type: str) -> None:
        self.key = key
        self.content_type = content_type
        self.parts: dict[int, bytes] = {}
        self._bucket = bucket
        self._open = True

    def part(self, number: int, data: bytes | bytearray) -> None:
        self._require_open()
        self.parts[number] = bytes(data)

    def complete(self) -> CompletedUpload:
        self._require_open()
        bodies = [self.parts[number] for number in sorted(self.parts)]
        checksum = composite_sha256([sha256_digest(body) for body in bodies])
        self.end(b"".join(bodies), checksum)
        return CompletedUpload(checksum=checksum, version_id=None)

    def abort(self) -> None:
        self.end(None, "")

    def _require_open(self) -> None:
        if not self._open:
            raise TransientError("upload_gone", f"the multipart upload of {self.key} no longer exists")

    def end(self, body: bytes | None, checksum: str) -> None:
        """Finish the upload: store `body` as the object, or discard the upload if it is None."""
        self._open = False
        self.parts = {}
        self._bucket.finish_upload(self, body, checksum)
