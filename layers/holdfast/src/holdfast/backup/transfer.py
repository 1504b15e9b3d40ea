"""Streaming a snapshot to the bucket while hashing and compressing it. This uses constant memory and no disk space.

Any error aborts the upload, and the snapshot's hash is checked before the upload is completed.
"""

from collections.abc import Callable, Generator, Iterable
from contextlib import closing
from datetime import datetime

from holdfast.adapters.storage.base import ObjectWriter, Upload
from holdfast.backup.frames import FramePacker, PackedFrame
from holdfast.backup.packed_database import PackedDatabase
from holdfast.backup.part_sender import PartSender
from holdfast.errors import HoldfastError
from holdfast.formats.snapshot.seekable import ReadRange, SeekTable
from holdfast.formats.snapshot.trailer import TrailerHash
from holdfast.models.backup import Compression, SnapshotObject

# Returns the database's SHA-256 and the raw size, after the last frame.
type _Finish = Callable[[], tuple[str, int]]


def transfer_snapshot(
    blobs: Iterable[bytes],
    writer: ObjectWriter,
    key: str,
    *,
    part_bytes: int,
    clock: Callable[[], datetime],
    progress: Callable[[int], None],
    compression: Compression = "zstd",
) -> SnapshotObject:
    """Store `blobs` under `key`. `progress` receives the raw byte count every 4 MiB.

    Raises any error from the source, the store or `TrailerHash.finish`, or PermanentError `snapshot_outgrew_parts`. An
    error leaves nothing behind, except an unsealed object if the store had already completed the upload.
    """
    trailer = TrailerHash()

    def frames() -> Generator[PackedFrame]:
        with FramePacker(compression) as packer:
            yield from packer.pack(blobs, trailer.update)

    return _store(
        frames(),
        trailer.finish,
        writer,
        key,
        part_bytes=part_bytes,
        clock=clock,
        progress=progress,
        compression=compression,
    )


def transfer_packed(
    database: PackedDatabase,
    writer: ObjectWriter,
    key: str,
    *,
    part_bytes: int,
    clock: Callable[[], datetime],
    progress: Callable[[int], None] = lambda _done: None,
) -> SnapshotObject:
    """Like `transfer_snapshot`, for a database that Holdfast has built and compressed."""

    def finish() -> tuple[str, int]:
        return database.sha256, database.raw_size

    return _store(database.frames(), finish, writer, key, part_bytes=part_bytes, clock=clock, progress=progress)


def transfer_frames(
    read_range: ReadRange,
    size: int,
    sha256: str,
    writer: ObjectWriter,
    key: str,
    *,
    part_bytes: int,
    clock: Callable[[], datetime],
    progress: Callable[[int], None],
) -> SnapshotObject:
    """Copy an object of `size` bytes that `transfer_snapshot` has stored with zstd, without unpacking it.

    `sha256` is the database's, and is not checked: the caller compares the result's `object_sha256`.
    """
    table = SeekTable.from_tail(read_range, size)

    def frames() -> Generator[PackedFrame]:
        start = 0
        for length, raw_size in table.frames:
            yield PackedFrame(read_range(start, start + length), raw_size)
            start += length

    def finish() -> tuple[str, int]:
        return sha256, table.raw_size

    return _store(frames(), finish, writer, key, part_bytes=part_bytes, clock=clock, progress=progress)


def _store(
    frames: Generator[PackedFrame],
    finish: _Finish,
    writer: ObjectWriter,
    key: str,
    *,
    part_bytes: int,
    clock: Callable[[], datetime],
    progress: Callable[[int], None],
    compression: Compression = "zstd",
) -> SnapshotObject:
    started_at = clock()
    upload = writer.start_upload(key)
    try:
        sender, raw_size, sha256 = _send(
            frames, finish, upload, part_bytes, progress, SeekTable(compression=compression)
        )
        completed = upload.complete()
    except BaseException as error:
        _abort(upload, error)
        raise
    return SnapshotObject(
        key=key,
        size=sender.size,
        object_sha256=sender.sha256,
        raw_size=raw_size,
        sha256=sha256,
        checksum=completed.checksum,
        compression=compression,
        version_id=completed.version_id,
        started_at=started_at,
        finished_at=clock(),
    )


def _send(
    frames: Generator[PackedFrame],
    finish: _Finish,
    upload: Upload,
    part_bytes: int,
    progress: Callable[[int], None],
    table: SeekTable,
) -> tuple[PartSender, int, str]:
    done = 0
    with PartSender(upload, part_bytes) as sender:
        with closing(frames):
            for frame in frames:
                table.frames.append((len(frame.data), frame.raw_size))
                sender.add(frame.data)
                done += frame.raw_size
                progress(done)
        sha256, raw_size = finish()
        sender.add(table.to_bytes())
        sender.finish()
    return sender, raw_size, sha256


def _abort(upload: Upload, error: BaseException) -> None:
    """Abort the upload. If that fails too, add a note to the original error and leave the upload to the next run."""
    try:
        upload.abort()
    except HoldfastError as abort_error:
        error.add_note(f"the unfinished upload could not be aborted either: {abort_error}")
