"""Code shared by all compression formats. Each format stores a snapshot as a sequence of independent frames.

A frame is a zstd frame, a gzip member, or an xz or bzip2 stream. Holdfast writes zstd or gzip, followed by a seek table
(`SeekableFormat`). User-supplied files may use any of the four formats.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Protocol

from holdfast.errors import DamagedError

# This limit also applies to streams without a seek table: empty frames are cheap to write but slow to read.
MAX_FRAMES = 1 << 20


class Decompressor(Protocol):
    """Decompresses one frame. `eof` is set at its end, and `unused_data` holds the bytes after it."""

    @property
    def eof(self) -> bool: ...

    @property
    def unused_data(self) -> bytes: ...

    def decompress(self, data: bytes, /) -> bytes: ...


def decompress_all(decompressor: Any, data: bytes) -> Iterator[bytes]:
    yield decompressor.decompress(data)


@dataclass(frozen=True, slots=True, kw_only=True)
class StreamFormat:
    """A compression format that can be read sequentially.

    `recognizes` tests a file's first bytes. `decompressor_factory` is called once per stream and returns a factory that
    creates one decompressor per frame. `error_type` is the exception that a decompressor raises. `feed` passes a chunk
    of input to a decompressor and yields all its output.
    """

    name: str
    recognizes: Callable[[bytes], bool]
    decompressor_factory: Callable[[], Callable[[], Decompressor]]
    error_type: type[Exception]
    feed: Callable[[Any, bytes], Iterator[bytes]] = decompress_all


@dataclass(frozen=True, slots=True, kw_only=True)
class SeekableFormat(StreamFormat):
    """A seekable compression format for snapshots.

    `head` and `tail` wrap the seek table so that standard tools skip it; `head` takes the size of the table, including
    its footer. `decompress_frame` decompresses one frame to exactly the given size, and allocates no more than that.
    """

    head: Callable[[int], bytes]
    tail: bytes
    max_table_bytes: int
    decompress_frame: Callable[[bytes, int], bytes]


def invalid_compression(reason: str) -> DamagedError:
    return DamagedError(
        "snapshot_compression_invalid",
        reason,
        hint="Fetch the compressed file again, or use another backup: it is truncated or corrupt.",
    )


def decompress_frames(codec: StreamFormat, pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Decompress all frames. Raises DamagedError for a truncated or invalid frame, or for trailing data.

    Most formats decompress a whole piece at once, so the caller must keep pieces small to bound memory.
    """
    new_decompressor = codec.decompressor_factory()
    frame: Decompressor | None = None
    frames = 0
    try:
        for piece in pieces:
            pending = piece
            while pending:
                if frame is None:
                    frame, frames = new_decompressor(), frames + 1
                    if frames > MAX_FRAMES:
                        raise invalid_compression(f"more than {MAX_FRAMES} {codec.name} frames")
                yield from codec.feed(frame, pending)
                pending = frame.unused_data if frame.eof else b""
                frame = None if frame.eof else frame
    except codec.error_type as error:
        raise invalid_compression(f"cannot decompress the snapshot ({error})") from error
    if frame is not None or not frames:
        raise invalid_compression("the compressed snapshot ends in the middle of a frame")
