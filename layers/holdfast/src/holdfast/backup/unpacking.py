"""Decompressing a snapshot into a file, with hashing and a size limit."""

import io
import shutil
import tempfile
from collections import deque
from collections.abc import Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from itertools import chain
from pathlib import Path
from typing import BinaryIO, Protocol

from holdfast.errors import PermanentError
from holdfast.formats.snapshot.chunk_reader import ChunkReader
from holdfast.formats.snapshot.compression import decompress_frames, invalid_compression
from holdfast.formats.snapshot.seekable import SEEKABLE_FORMATS
from holdfast.formats.snapshot.start import START_BYTES
from holdfast.formats.snapshot.trailer import TrailerHash

READ_BYTES = 1 << 20
# Four bytes of zstd data decompress to at most 128 KiB, so one slice yields at most 32 MiB. gzip's ratio is lower.
_SLICE_BYTES = 1024
_BLOCK_BYTES = 1 << 20
_MAX_AHEAD_BYTES = 4 * _BLOCK_BYTES
_DISK_RESERVE_BYTES = 64 << 20
_MAGIC_BYTES = 4


class Readable(Protocol):
    def read(self, size: int, /) -> bytes: ...


def unpack_stream(chunks: Iterable[bytes], out: BinaryIO, *, max_size: int = 1 << 40) -> tuple[str, int]:
    """Decompress zstd frames or gzip members into `out`, and return the database's SHA-256 and the raw size.

    Raises DamagedError for invalid data or a wrong trailer, and PermanentError `snapshot_too_large` beyond `max_size`.
    """
    return write_hashed(decompress(chunks), out, max_size).finish()


def write_hashed(raw: Iterable[bytes], out: BinaryIO, max_size: int) -> TrailerHash:
    """Write and hash a snapshot, each in a thread. Raises PermanentError `snapshot_too_large` beyond `max_size`."""
    size = 0
    trailer = TrailerHash()
    in_flight: deque[tuple[int, Future[object]]] = deque()  # each with the position at which its block ends
    with ThreadPoolExecutor(1, "snapshot-hash") as hasher, ThreadPoolExecutor(1, "snapshot-write") as writer:
        for block in _blocks(raw):
            size += len(block)
            if size > max_size:
                raise too_large(f"the snapshot decompresses to more than {max_size} bytes")
            while in_flight and size - in_flight[0][0] > _MAX_AHEAD_BYTES:
                in_flight.popleft()[1].result()
            in_flight.append((size, hasher.submit(trailer.update, block)))
            in_flight.append((size, writer.submit(out.write, block)))
        for _, future in in_flight:
            future.result()
    out.flush()
    return trailer


def decompress(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Detect zstd or gzip and decompress it. Raises DamagedError for truncated data or trailing garbage."""
    pieces = slices(chunks)
    start = b""
    for piece in pieces:
        start += piece
        if len(start) >= _MAGIC_BYTES:
            break
    compression = next(
        (compression for compression in SEEKABLE_FORMATS.values() if compression.recognizes(start)), None
    )
    if compression is None:
        raise invalid_compression("the compressed snapshot is neither zstd nor gzip")
    return decompress_frames(compression, chain([start], pieces))


def slices(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Split chunks into slices whose decompressed size is bounded."""
    return chain.from_iterable(
        (chunk[offset : offset + _SLICE_BYTES] for offset in range(0, len(chunk), _SLICE_BYTES)) for chunk in chunks
    )


def chunks_of(file: Readable) -> Iterator[bytes]:
    return iter(lambda: file.read(READ_BYTES), b"")


def buffered(chunks: Iterable[bytes]) -> io.BufferedReader:
    """Wrap `chunks` as a file that supports peeking at its first START_BYTES bytes."""
    return io.BufferedReader(ChunkReader(chunks), START_BYTES)


def free_bytes(work_dir: Path | None) -> int:
    """Return the usable space in `work_dir` (default: the temporary directory)."""
    free = shutil.disk_usage(work_dir or tempfile.gettempdir()).free
    return max(free - _DISK_RESERVE_BYTES, 0)


def too_large(reason: str) -> PermanentError:
    hint = "Free up disk space or set TMPDIR to another disk, and check that the file is a snapshot."
    return PermanentError("snapshot_too_large", reason, hint=hint)


def _blocks(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Join small pieces into blocks that are worth handing to a thread."""
    pending: list[bytes] = []
    size = 0
    for piece in pieces:
        pending.append(piece)
        size += len(piece)
        if size >= _BLOCK_BYTES:
            yield b"".join(pending)
            pending, size = [], 0
    if pending:
        yield b"".join(pending)
