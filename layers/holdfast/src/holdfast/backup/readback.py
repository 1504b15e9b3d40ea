"""Reading a stored snapshot back into a file, and comparing it with what was uploaded."""

import hashlib
import os
import shutil
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from tempfile import NamedTemporaryFile, TemporaryFile
from typing import BinaryIO

from holdfast.adapters.storage.base import ObjectReader
from holdfast.backup.inspect import unpack_stream
from holdfast.backup.stored_head import check_size
from holdfast.errors import DamagedError, RefusedError
from holdfast.formats.snapshot.kine import convert
from holdfast.formats.snapshot.source import FileSource
from holdfast.formats.snapshot.trailer import TRAILER_BYTES
from holdfast.models.backup import SnapshotObject

RANGE_BYTES = 8 * 1024 * 1024
# How many ranges to prefetch, so that downloading overlaps with decompression.
PREFETCHED_RANGES = 3
THREADS = 2


def require_disk_space(directory: Path, size: int) -> None:
    """Raise RefusedError `disk_short` unless `size` bytes fit into the directory."""
    free = shutil.disk_usage(directory).free
    if free < size:
        hint = "Choose a directory with more space. On AWS, the limit is EphemeralStorage in template.yaml."
        raise RefusedError("disk_short", f"{directory} has {free} bytes free, but the database needs {size}", hint=hint)


def read_back(
    reader: ObjectReader, expected: SnapshotObject, out: BinaryIO, *, progress: Callable[[int], None] | None = None
) -> None:
    """Write the raw snapshot to `out`. `progress` receives the number of compressed bytes read so far.

    Raises DamagedError if a size or hash differs, and the same errors as `unpack_stream`. The size is checked first,
    because reading past the end of a truncated object would look like a transient error. The store's checksum is
    ignored, because it changes when an object is copied with a different part size.
    """
    check_size(reader, expected)
    received = hashlib.sha256()
    sha256, raw_size = unpack_stream(_hash_and_report(_ranges(reader, expected), received, progress), out)
    _require_object_hash(received.hexdigest(), expected)
    _require_equal("snapshot_size_mismatch", "the unpacked size", str(raw_size), str(expected.raw_size), expected)
    _require_equal("snapshot_sha256_mismatch", "the database's SHA-256", sha256, expected.sha256, expected)


def read_as_etcd(
    reader: ObjectReader,
    expected: SnapshotObject,
    out: BinaryIO,
    work_dir: Path,
    *,
    progress: Callable[[int], None] | None = None,
) -> None:
    """Like `read_back`, but convert an SQLite database to an etcd snapshot. `out` must be seekable and readable."""
    if expected.sqlite is None:
        read_back(reader, expected, out, progress=progress)
        return
    require_disk_space(work_dir, 2 * expected.raw_size)
    with NamedTemporaryFile(dir=work_dir, prefix="sqlite-") as file:
        read_back(reader, expected, file.file, progress=progress)  # type: ignore[arg-type] # it is a binary file
        file.truncate(expected.raw_size - TRAILER_BYTES)
        found = convert(Path(file.name), out)
    _require_equal("manifest_mismatch", "the database's state", str(found), str(expected.sqlite), expected)


@contextmanager
def open_database(
    reader: ObjectReader, snapshot: SnapshotObject, work_dir: Path, progress: Callable[[int], None] | None = None
) -> Iterator[FileSource]:
    """Read a snapshot back into an unnamed temporary file. Raises `disk_short`, or any error from `read_back`."""
    require_disk_space(work_dir, snapshot.raw_size)
    with TemporaryFile(dir=work_dir) as file:
        read_as_etcd(reader, snapshot, file, work_dir, progress=progress)
        yield database_in(file)


def database_in(file: BinaryIO) -> FileSource:
    """Return the database in a snapshot file, without its trailer."""
    return FileSource(file.fileno(), os.fstat(file.fileno()).st_size - TRAILER_BYTES)


def check_object(reader: ObjectReader, expected: SnapshotObject, progress: Callable[[int], None] | None = None) -> None:
    """Compare the stored object with its SHA-256, without unpacking it. Raises DamagedError if it differs."""
    check_size(reader, expected)
    received = hashlib.sha256()
    deque(_hash_and_report(_ranges(reader, expected), received, progress), maxlen=0)
    _require_object_hash(received.hexdigest(), expected)


def _require_object_hash(actual: str, expected: SnapshotObject) -> None:
    _require_equal("object_sha256_mismatch", "the object's SHA-256", actual, expected.object_sha256, expected)


def _ranges(reader: ObjectReader, expected: SnapshotObject) -> Iterator[bytes]:
    """Yield the object's bytes in order, with prefetching. After a connection reset, only one range is read again."""
    in_flight: deque[Future[bytes]] = deque()
    with ThreadPoolExecutor(THREADS, thread_name_prefix="range") as pool:
        try:
            for start in range(0, expected.size, RANGE_BYTES):
                end = min(start + RANGE_BYTES, expected.size)
                in_flight.append(pool.submit(reader.read, expected.key, start=start, end=end))
                if len(in_flight) >= PREFETCHED_RANGES:
                    yield in_flight.popleft().result()
            while in_flight:
                yield in_flight.popleft().result()
        finally:
            for future in in_flight:
                future.cancel()


def _hash_and_report(
    chunks: Iterator[bytes], digest: "hashlib._Hash", progress: Callable[[int], None] | None
) -> Iterator[bytes]:
    done = 0
    for chunk in chunks:
        digest.update(chunk)
        done += len(chunk)
        if progress is not None:
            progress(done)
        yield chunk


def _require_equal(code: str, label: str, actual: str, recorded: str, expected: SnapshotObject) -> None:
    if actual != recorded:
        hint = "Do not use this backup. Take a new one, and check the store."
        raise DamagedError(code, f"{expected.key}: {label} is {actual}, but the manifest says {recorded}", hint=hint)
