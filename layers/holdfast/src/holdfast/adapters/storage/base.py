"""The contract of an object store. It is split into read, write and remove, like the Lambda functions' permissions.

Requirements for every implementation, enforced by tests/contract/test_storage_contract.py:

- Raise only Holdfast errors: PermanentError `object_not_found`, `bucket_not_found`, `storage_access_denied` or
  `storage_clock_skew`; TransientError `storage_unavailable` (5xx, throttling or a reset connection, after the client's
  own retries); RefusedError `object_exists` (a conditional put found an existing object).
- An upload is not visible before `complete`. `abort` leaves nothing behind, not even parts.
- Parts may be sent from several threads. `complete` and `abort` are called only when no part is in flight.
- `complete` returns the checksum that the store confirmed. If it differs from what was sent, `complete` raises
  DamagedError `object_checksum_mismatch`.
- A part that arrives corrupted raises TransientError `storage_bytes_changed`.
- Keys are plain strings without a leading slash.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol

from pydantic import SecretStr

from holdfast.errors import none_on
from holdfast.models.cluster import LockMode


@dataclass(frozen=True)
class ObjectInfo:
    """An object's metadata from a listing or a HEAD request.

    `checksum` has the format of `SnapshotObject.checksum`, and is empty in listings. `replication` comes from HEAD:
    PENDING, COMPLETED, FAILED, REPLICA (on the copy), or empty.
    """

    key: str
    size: int
    modified: datetime
    checksum: str = ""
    version_id: str | None = None
    replication: str = ""


@dataclass(frozen=True)
class CompletedUpload:
    """What the store confirmed for a finished upload."""

    checksum: str
    version_id: str | None


class Upload(Protocol):
    """One multipart upload. Part numbers start at 1; all parts but the last are the same size, at least 5 MiB."""

    def part(self, number: int, data: bytes | bytearray) -> None:
        """Upload a part and wait for it. The caller may reuse `data` afterwards."""

    def complete(self) -> CompletedUpload: ...

    def abort(self) -> None: ...


class ObjectReader(Protocol):
    def head(self, key: str) -> ObjectInfo: ...

    def read(self, key: str, *, start: int = 0, end: int | None = None) -> bytes:
        """Read bytes [start, end), by default the whole object. A short read raises `storage_unavailable`."""

    def list(self, prefix: str) -> Iterator[ObjectInfo]:
        """List the objects under the prefix in key order, using only LIST calls."""

    def folders(self, prefix: str) -> Iterator[str]:
        """List the common prefixes under `prefix` in order, each with its trailing slash.

        Uses only LIST calls, each of which returns up to 1,000 folders regardless of their contents.
        """


class ObjectWriter(Protocol):
    def put_if_absent(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:
        """Create the object and return its version id.

        If the object already exists, succeed if its bytes are identical, and raise `object_exists` otherwise.
        """

    def put(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None: ...

    def start_upload(self, key: str) -> Upload: ...

    def abort_uploads(self, prefix: str) -> int:
        """Abort all unfinished uploads under the prefix and return how many there were."""


class ObjectRemover(Protocol):
    def remove(self, keys: Iterable[str]) -> int:
        """Remove all versions of the objects and return how many objects existed. Missing keys are ignored.

        Raises RefusedError `object_locked` at the first locked object; by then, the earlier keys have been removed.
        """

    def abort_uploads(self, prefix: str) -> int: ...


class Bucket(ObjectReader, ObjectWriter, ObjectRemover, Protocol):
    """All operations on a bucket except Object Lock."""


@dataclass(frozen=True)
class LockState:
    """An object's protection: a retention period (`mode`, `until`), a legal hold (`held`), both or neither."""

    mode: LockMode | None = None
    until: datetime | None = None
    held: bool = False


class ObjectLocks(Protocol):
    """Object Lock operations, on the newest version of an object.

    Methods raise PermanentError `object_lock_unsupported` if the store or bucket lacks Object Lock, and
    `object_not_found` for a missing key.

    Retention can only be extended: an earlier date or a weaker mode raises RefusedError `lock_would_be_shorter`. Some
    stores also reject a stricter mode: Ceph RADOS Gateway with `storage_access_denied`, and MinIO with `object_locked`.
    """

    def lock(self, key: str, mode: LockMode, until: datetime) -> None:
        """Set the retention, truncated to whole seconds. Does nothing if the same retention is already set."""

    def hold(self, key: str) -> None:
        """Place a legal hold, which lasts until `release` is called."""

    def release(self, key: str) -> None: ...

    def lock_state(self, key: str) -> LockState:
        """Return the object's lock state, which is empty if the bucket has no Object Lock."""


@dataclass(frozen=True)
class SentPart:
    """One uploaded part, as the store reports it."""

    number: int
    size: int
    etag: str


@dataclass(frozen=True)
class UrlSettings:
    """The non-secret settings needed to use a presigned URL.

    `ca` is the PEM bundle that verifies the store's certificate, and `proxy` is "http://host:port"; empty values mean
    the machine's defaults. `put_headers` are signed "name: value" lines that a PUT to a `put_url` must send. Part
    uploads need no such headers.
    """

    ca: str = ""
    proxy: str = ""
    put_headers: tuple[str, ...] = ()


class UploadGrants(Protocol):
    """Uploads through presigned URLs, so that the sender needs none of our credentials.

    Treat a URL as a secret until it expires. A URL expires early if the session that signed it ends.
    """

    def begin_upload(self, key: str, *, content_type: str) -> str:
        """Start an upload and return its id. Parts carry only Content-MD5, no S3 checksum header."""

    def part_urls(self, key: str, upload_id: str, count: int, *, expires_s: int) -> list[SecretStr]:
        """Presign one PUT URL per part, starting at part 1. Makes no request."""

    def sent_parts(self, key: str, upload_id: str) -> tuple[SentPart, ...]:
        """List the uploaded parts in order. Raises PermanentError `upload_gone` if the upload does not exist."""

    def complete_upload(self, key: str, upload_id: str, parts: Sequence[SentPart]) -> CompletedUpload:
        """Complete the upload with exactly these parts; some stores refuse if more were uploaded.

        If the upload was already completed, succeed if the object's size matches the parts, and raise `upload_gone`
        otherwise.
        """

    def abort_upload(self, key: str, upload_id: str) -> None: ...

    def put_url(self, key: str, *, expires_s: int) -> SecretStr:
        """Presign a single PUT, for an object under 5 GB."""

    def read_url(self, key: str, *, expires_s: int) -> SecretStr: ...

    def url_use(self, key: str, /) -> UrlSettings:
        """Return the settings for this key's presigned URLs. Makes no request."""


def read_or_none(reader: ObjectReader, key: str) -> bytes | None:
    """Return an object's bytes, or None if it does not exist."""
    return none_on("object_not_found", lambda: reader.read(key))
