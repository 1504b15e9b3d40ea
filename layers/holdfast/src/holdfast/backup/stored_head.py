"""Checking a stored snapshot without reading all of it: its size, its checksum and the database's metadata."""

from holdfast.adapters.storage.base import ObjectInfo, ObjectReader
from holdfast.errors import DamagedError, TransientError
from holdfast.formats.snapshot.head import read_head
from holdfast.formats.snapshot.kine import read_sqlite_head
from holdfast.formats.snapshot.seekable import FrameSource, SeekTable
from holdfast.models.backup import SnapshotObject
from holdfast.models.database import DatabaseHead


def check_size(reader: ObjectReader, snapshot: SnapshotObject) -> ObjectInfo:
    """Return the object's metadata. Raises DamagedError `object_size_mismatch`."""
    stored = reader.head(snapshot.key)
    if stored.size != snapshot.size:
        raise DamagedError(
            "object_size_mismatch",
            f"{snapshot.key} has {stored.size} bytes in the bucket, but {snapshot.size} were sent",
        )
    return stored


def check_stored(reader: ObjectReader, snapshot: SnapshotObject) -> None:
    """Raise DamagedError `object_size_mismatch` or `object_checksum_mismatch` if the stored object differs."""
    stored = check_size(reader, snapshot)
    if stored.checksum and stored.checksum != snapshot.checksum:
        raise DamagedError(
            "object_checksum_mismatch",
            f"{snapshot.key} has checksum {stored.checksum} in the bucket, but {snapshot.checksum} was sent",
        )


def read_stored_head(reader: ObjectReader, snapshot: SnapshotObject) -> DatabaseHead:
    """Read the database's metadata, such as its revision and members, with a few ranged reads."""
    check_stored(reader, snapshot)
    source = open_stored(reader, snapshot)
    return read_sqlite_head(source, snapshot.sqlite) if snapshot.sqlite else read_head(source)


def open_stored(reader: ObjectReader, snapshot: SnapshotObject, *, cached_frames: int = 4) -> FrameSource:
    """Open the database for ranged reads. Raises DamagedError."""

    def read_range(start: int, end: int) -> bytes:
        try:
            return reader.read(snapshot.key, start=start, end=end)
        except TransientError:
            check_size(reader, snapshot)  # a truncated object looks like a broken connection, but no retry helps
            raise

    table = SeekTable.from_tail(read_range, snapshot.size, snapshot.compression)
    if table.raw_size != snapshot.raw_size:
        raise DamagedError(
            "snapshot_size_mismatch",
            f"{snapshot.key} unpacks to {table.raw_size} bytes, but the snapshot had {snapshot.raw_size}",
        )
    return FrameSource(table, read_range, cached_frames=cached_frames)
