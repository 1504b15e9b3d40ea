"""The places that can hold a copy: a bucket or a directory. Both raise the errors of adapters/storage/base.py."""

import os
import secrets
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager, suppress
from datetime import datetime
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn, Protocol

from holdfast.adapters.storage.base import Upload
from holdfast.adapters.storage.folder_files import FolderFiles
from holdfast.adapters.storage.versions import BucketAsOf, History, Version
from holdfast.adapters.system import sync_folder, sync_if_supported
from holdfast.errors import DamagedError, HoldfastError, PermanentError, TransientError
from holdfast.models.folder_copy import CopyAddress
from holdfast.models.storage import StoreAddress, StoreKeys
from holdfast.runtime.encrypted_copy.mounts import call_on_mount

if TYPE_CHECKING:
    from holdfast.adapters.aws import AwsSession
    from holdfast.adapters.storage.s3 import S3Bucket

type Write = Callable[[bytes], object]

OWNERS = "owners/"
# The errors of `Destination.chunks` that concern only that object.
OF_ONE_OBJECT = ("object_not_found", "folder_copy_damaged")
_PATIENCE_S = 10
_PART_BYTES = 8 << 20
_MAX_PARTS = 9_000
# For each file, beside the part that is being encrypted or decrypted.
_PARTS_IN_FLIGHT = 2
# botocore's connect timeout also limits each write of 128 kB, and all uploads share what may be a slow link.
_CONNECT_S, _UPLOAD_SILENCE_S = 10, 60
# So many other objects are tried before a failed read counts as an outage.
_WITNESSES = 3
_STAGING = ".holdfast-staging"
_BLOCK_BYTES = 1 << 20


class Destination(Protocol):
    def sizes(self, prefix: str) -> dict[str, int]:
        """Return the size of each object below a prefix that ends with a slash."""

    def chunks(self, key: str, size: int) -> Iterator[bytes]:
        """Yield at most `size` bytes of an object. Any error but those in OF_ONE_OBJECT is of the whole destination."""

    def writer(self, key: str, size: int) -> AbstractContextManager[Write]:
        """Store an object of about this size. It appears only if the block ends without an error."""

    def remove(self, keys: Iterable[str]) -> None:
        """Delete objects, but none of their versions."""

    def remove_unfinished(self) -> int:
        """Free the space of uploads that were interrupted, and return their number. None may be in progress."""

    def piles_up_versions(self) -> bool:
        """Return whether the last small object got a version, and no rule is known to expire old ones."""


def open_destination(address: CopyAddress, keys: "Callable[[], StoreKeys | AwsSession]") -> Destination:
    """Makes no request."""
    if not address.is_bucket:
        return _Directory(Path(address.location))
    from holdfast.adapters.storage.machine_cas import machine_ca_file
    from holdfast.adapters.storage.s3 import S3Bucket
    from holdfast.adapters.storage.s3_client import s3_client
    from holdfast.adapters.storage.s3_stores import ca_file
    from holdfast.runtime.wiring.session import KeySession

    name, _, folder = address.location.removeprefix("s3://").partition("/")
    identity = keys()
    session = KeySession(identity) if isinstance(identity, StoreKeys) else identity
    authority = ca_file(address.ca) if address.ca else None
    if not (authority or address.endpoint):  # a company's proxy may stand before AWS
        authority = machine_ca_file(session)
    creating = threading.Lock()

    @cache
    def bucket(timeout_s: int) -> S3Bucket:
        # The next round is the retry. The objects are encrypted and signed, so the endpoint may be plain http.
        region = address.region or "us-east-1"
        store = StoreAddress(region=region, checksums="none", attempts=3, connect_timeout_s=timeout_s)
        with creating:
            client = s3_client(session, store, endpoint_url=address.endpoint, ca_file=authority)
        return S3Bucket(client, name, checksums="none", plain_policy=True, predicts_etag=False)

    return BucketFolder(bucket(_CONNECT_S), partial(bucket, _UPLOAD_SILENCE_S), f"{folder}/" if folder else "")


def require_response(destination: Destination, address: CopyAddress) -> None:
    """Raise TransientError if a listing hangs, so that a command does not wait for all its retries."""

    def list_one_folder() -> None:
        with suppress(HoldfastError):  # the caller's own request reports it
            destination.sizes(OWNERS)

    thread = threading.Thread(target=list_one_folder, daemon=True)
    thread.start()
    thread.join(_PATIENCE_S)
    if thread.is_alive():
        text = f"{address.location} has not responded for {_PATIENCE_S} seconds"
        raise TransientError("storage_unavailable", text, hint="Check the destination, then: holdfast copy --now")


def put(destination: Destination, key: str, body: bytes) -> None:
    with destination.writer(key, len(body)) as write:
        write(body)


def _read_range(
    destination: Destination, read: Callable[[str, int, int], bytes], key: str, start: int, end: int
) -> bytes:
    """Blame a failed read on the object if the destination serves another one, and the read then fails again."""
    try:
        return read(key, start, end)
    except HoldfastError as error:
        if error.code == "object_not_found" or not _serves_others(destination, read, key):
            raise
    try:
        return read(key, start, end)
    except HoldfastError as error:
        raise DamagedError("folder_copy_damaged", f"it cannot be read: {error.message}") from error


def _serves_others(destination: Destination, read: Callable[[str, int, int], bytes], key: str) -> bool:
    """A listing would not show that: keys may lose the permission to read, and providers cap downloads."""
    sizes = destination.sizes(OWNERS) | destination.sizes("index/")
    others = sorted(other for other, size in sizes.items() if size and other != key)
    for other in others[-_WITNESSES:][::-1]:
        with suppress(HoldfastError):
            read(other, 0, 1)
            return True
    return False


class BucketFolder:
    """`uploads` returns the same bucket, with the patience for a slow link."""

    def __init__(self, bucket: "S3Bucket", uploads: "Callable[[], S3Bucket]", prefix: str) -> None:
        self._bucket, self._uploads, self._prefix = bucket, uploads, prefix
        self._has_versions = False

    @property
    def history(self) -> History:
        return self._bucket.history.within(self._prefix.removesuffix("/"))

    def as_of(self, moment: datetime) -> "BucketFolder":
        """Return the copy as it was then, for reading."""
        return _EarlierFolder(self._bucket, self._uploads, self._prefix, BucketAsOf(self.history, moment))

    def with_version(self, version: Version) -> "BucketFolder":
        """Return the copy as it was when this version was written, even if another followed in the same second."""
        return _EarlierFolder(
            self._bucket, self._uploads, self._prefix, BucketAsOf(self.history, version.modified, version)
        )

    def sizes(self, prefix: str) -> dict[str, int]:
        return {info.key.removeprefix(self._prefix): info.size for info in self._bucket.list(self._prefix + prefix)}

    def chunks(self, key: str, size: int) -> Iterator[bytes]:
        with ThreadPoolExecutor(_PARTS_IN_FLIGHT) as pool:
            reads: deque[Future[bytes]] = deque()
            for start in range(0, size, _PART_BYTES):
                reads.append(pool.submit(_read_range, self, self._read, key, start, min(start + _PART_BYTES, size)))
                if len(reads) >= _PARTS_IN_FLIGHT:
                    yield reads.popleft().result()
            while reads:
                yield reads.popleft().result()

    def _read(self, key: str, start: int, end: int) -> bytes:
        return self._bucket.read(self._prefix + key, start=start, end=end)

    @contextmanager
    def writer(self, key: str, size: int) -> Iterator[Write]:
        if size < _PART_BYTES:
            pieces: list[bytes] = []
            yield pieces.append
            version = self._uploads().put(self._prefix + key, b"".join(pieces), content_type="application/octet-stream")
            self._has_versions = version is not None
            return
        upload = self._uploads().start_upload(self._prefix + key)
        try:
            with ThreadPoolExecutor(_PARTS_IN_FLIGHT) as pool:
                parts = _Parts(upload, pool, max(_PART_BYTES, size // _MAX_PARTS))
                yield parts.write
                parts.finish()
            upload.complete()
        except BaseException:
            with suppress(HoldfastError):  # report the first error; `remove_unfinished` frees the parts later
                upload.abort()
            raise

    def remove(self, keys: Iterable[str]) -> None:
        for key in keys:
            self._bucket.delete(self._prefix + key)

    def remove_unfinished(self) -> int:
        return self._bucket.abort_uploads(f"{self._prefix}files/")

    def piles_up_versions(self) -> bool:
        return self._has_versions and not self._bucket.is_known_to_expire_versions(self._prefix)


class _EarlierFolder(BucketFolder):
    def __init__(self, bucket: "S3Bucket", uploads: "Callable[[], S3Bucket]", prefix: str, objects: BucketAsOf) -> None:
        super().__init__(bucket, uploads, prefix)
        self._objects = objects

    def sizes(self, prefix: str) -> dict[str, int]:
        return {info.key: info.size for info in self._objects.list(prefix)}

    def _read(self, key: str, start: int, end: int) -> bytes:
        return self._objects.read(key, start=start, end=end)

    def writer(self, key: str, size: int) -> NoReturn:  # noqa: ARG002
        raise TypeError("an earlier state cannot be changed")

    def remove(self, keys: Iterable[str]) -> NoReturn:  # noqa: ARG002
        raise TypeError("an earlier state cannot be changed")


class _Parts:
    """Cuts a stream into parts of one size, as some stores demand, and sends them while the next is being filled."""

    def __init__(self, upload: Upload, pool: ThreadPoolExecutor, part_size: int) -> None:
        self._upload, self._pool, self._part_size = upload, pool, part_size
        self._buffer, self._count = bytearray(), 0
        self._sending: deque[Future[None]] = deque()

    def write(self, data: bytes) -> None:
        self._buffer += data
        while len(self._buffer) >= self._part_size:
            part, self._buffer = self._buffer, self._buffer[self._part_size :]
            del part[self._part_size :]
            self._send(part)

    def finish(self) -> None:
        if self._buffer:
            self._send(self._buffer)
        for sending in self._sending:
            sending.result()

    def _send(self, part: bytearray) -> None:
        if len(self._sending) >= _PARTS_IN_FLIGHT:
            self._sending.popleft().result()
        self._count += 1
        # botocore would send a bytearray in one call, which its timeout would limit as a whole.
        self._sending.append(self._pool.submit(self._upload.part, self._count, bytes(part)))


class _Directory:
    """It has one writer, so it needs no file locks, which differ on shares. A file is closed before it is renamed."""

    def __init__(self, root: Path) -> None:
        self._root, self._files = root, FolderFiles(root)
        self._naming = threading.Lock()  # a removal must not take away the empty folder that a new file is about to get

    def sizes(self, prefix: str) -> dict[str, int]:
        return self._call(prefix, partial(self._walk, self._root / prefix))

    def _walk(self, top: Path) -> dict[str, int]:
        """Below `top`, a folder or file that cannot be inspected counts as empty, so that it is sent again."""

        def fail(error: OSError) -> None:
            if error.filename == str(top) and not isinstance(error, FileNotFoundError):
                raise error

        sizes = {}
        for folder, _, names in top.walk(on_error=fail):
            for name in names:
                key = str((folder / name).relative_to(self._root))
                try:
                    sizes[key] = (folder / name).stat().st_size
                except FileNotFoundError:  # the copy's writer has just removed it
                    continue
                except OSError:
                    sizes[key] = 0
        return sizes

    def chunks(self, key: str, size: int) -> Iterator[bytes]:
        for start in range(0, size, _BLOCK_BYTES):
            yield _read_range(self, self._read, key, start, min(start + _BLOCK_BYTES, size))

    def _read(self, key: str, start: int, end: int) -> bytes:
        def read() -> bytes:
            try:
                with self._files.path(key).open("rb") as file:
                    file.seek(start)
                    return file.read(end - start)
            except FileNotFoundError:
                raise PermanentError("object_not_found", f"{self._root / key} does not exist") from None

        return self._call(key, read)

    @contextmanager
    def writer(self, key: str, size: int) -> Iterator[Write]:  # noqa: ARG002
        staged, buffer = self._root / _STAGING / f"object-{secrets.token_hex(8)}", bytearray()

        def append(*, is_last: bool = False) -> None:
            staged.parent.mkdir(mode=0o700, exist_ok=True)
            with open(staged, "ab", opener=partial(os.open, mode=0o600)) as file:
                file.write(buffer)
                if is_last:
                    file.flush()
                    sync_if_supported(file.fileno())
            buffer.clear()

        def write(data: bytes) -> None:
            buffer.extend(data)
            if len(buffer) >= _PART_BYTES:
                self._call(key, append)

        try:
            yield write
            self._call(key, partial(append, is_last=True))
            self._call(key, partial(self._commit, staged, key))
        except BaseException:
            with suppress(HoldfastError):  # report the first error; `remove_unfinished` frees the space later
                self._call(key, staged.unlink)
            raise

    def _commit(self, staged: Path, key: str) -> None:
        path = self._files.path(key)
        with self._naming:
            missing = [folder for folder in path.parents if folder.is_relative_to(self._root) and not folder.is_dir()]
            for folder in reversed(missing):
                folder.mkdir(mode=0o700, exist_ok=True)
            staged.replace(path)
            for changed in (path, *missing):
                sync_folder(changed.parent)

    def remove(self, keys: Iterable[str]) -> None:
        for key in keys:
            self._call(key, partial(self._remove, key))

    def _remove(self, key: str) -> None:
        path = self._files.path(key)
        with self._naming:
            path.unlink(missing_ok=True)
            with suppress(OSError):  # the first folder that is not empty ends this
                for folder in Path(key).parents[:-1]:
                    (self._root / folder).rmdir()

    def remove_unfinished(self) -> int:
        def sweep() -> int:
            removed = 0
            for path in (self._root / _STAGING).glob("object-*"):
                with suppress(OSError):  # a share keeps a file that is still open elsewhere
                    path.unlink()
                    removed += 1
            return removed

        return self._call("", sweep)

    def piles_up_versions(self) -> bool:
        return False

    def _call[T](self, key: str, action: Callable[[], T]) -> T:
        def translated() -> T:
            if not os.path.isdir(self._root):  # noqa: PTH112 - unlike Path.is_dir, this never raises
                text = f"the directory {self._root} does not exist"
                raise PermanentError("bucket_not_found", text, hint="Check that its disk is mounted.")
            with self._files.errors(key):
                return action()

        return call_on_mount(self._root, translated)
