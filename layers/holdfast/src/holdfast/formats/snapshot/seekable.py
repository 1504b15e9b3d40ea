"""Random access to a compressed snapshot: independent frames, followed by a seek table of their sizes.

Both zstd and gzip use the table of the zstd seekable format (little endian). It lists each frame's compressed and raw
size (u32), plus a checksum if the descriptor's top bit is set. It ends with the frame count (u32), the descriptor byte
and the magic number 0x8F92EAB1. Each format wraps the table in its own way. (Source: zstd contrib/seekable_format.)
"""

import struct
from bisect import bisect_right
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import accumulate
from typing import Self

from holdfast.errors import DamagedError
from holdfast.formats.snapshot.compression import MAX_FRAMES, SeekableFormat, invalid_compression
from holdfast.formats.snapshot.gzip_members import GZIP
from holdfast.formats.snapshot.source import short_read
from holdfast.formats.snapshot.trailer import TRAILER_BYTES
from holdfast.formats.snapshot.zstd_frames import ZSTD
from holdfast.models.backup import Compression

MAX_RAW_FRAME_BYTES = 64 * 1024 * 1024
SEEKABLE_FORMATS: dict[Compression, SeekableFormat] = {"zstd": ZSTD, "gzip": GZIP}
_TABLE_MAGIC = 0x8F92EAB1
_FOOTER, _ENTRY = struct.Struct("<IBI"), struct.Struct("<II")
_WITH_CHECKSUMS, _RESERVED = 0x80, 0x7C
_CHECKSUM_BYTES = 4

type ReadRange = Callable[[int, int], bytes]
"""Reads an object's bytes from `start` (inclusive) to `end` (exclusive)."""


def invalid_table(reason: str) -> DamagedError:
    return DamagedError(
        "snapshot_seek_table_invalid",
        f"invalid seek table in the compressed snapshot: {reason}",
        hint="The object is truncated or corrupt. Try `holdfast snapshot inspect`, which needs no table and reads "
        "any file that `zstd -t` or `gzip -t` accepts.",
    )


@dataclass(slots=True)
class SeekTable:
    """The (compressed, raw) size of each frame, in order. A writer appends to it."""

    frames: list[tuple[int, int]] = field(default_factory=list)
    compression: Compression = "zstd"

    @property
    def compressed_size(self) -> int:
        """The total size of the frames, excluding the table."""
        return sum(compressed for compressed, _ in self.frames)

    @property
    def raw_size(self) -> int:
        return sum(raw for _, raw in self.frames)

    def to_bytes(self) -> bytes:
        """Return the bytes to write after the last frame: the table in its format's wrapper.

        The table must not exceed the format's `max_table_bytes`.
        """
        codec = SEEKABLE_FORMATS[self.compression]
        body = b"".join(_ENTRY.pack(*sizes) for sizes in self.frames)
        body += _FOOTER.pack(len(self.frames), 0, _TABLE_MAGIC)
        return codec.head(len(body)) + body + codec.tail

    @classmethod
    def from_tail(cls, read_range: ReadRange, object_size: int, compression: Compression = "zstd") -> Self:
        """Read an object's table with two ranged reads. Raises DamagedError `snapshot_seek_table_invalid`."""
        codec = SEEKABLE_FORMATS[compression]
        end = object_size - len(codec.tail)
        if end < len(codec.head(0)) + _FOOTER.size:
            raise invalid_table(f"an object of {object_size} bytes is too small to have one")
        footer = _read_exactly(read_range, end - _FOOTER.size, object_size)
        count, descriptor, magic = _FOOTER.unpack_from(footer)
        if magic != _TABLE_MAGIC or descriptor & _RESERVED or footer[_FOOTER.size :] != codec.tail:
            raise invalid_table("the footer is missing")
        entry_bytes = _ENTRY.size + (_CHECKSUM_BYTES if descriptor & _WITH_CHECKSUMS else 0)
        max_frames = min(MAX_FRAMES, (codec.max_table_bytes - _FOOTER.size) // entry_bytes)
        if not 0 < count <= max_frames:
            raise invalid_table(f"{count} frames; expected at least 1 and at most {max_frames}")
        head = codec.head(count * entry_bytes + _FOOTER.size)
        start = end - _FOOTER.size - count * entry_bytes - len(head)
        if start < 0:
            raise invalid_table(f"{count} frames do not fit into {object_size} bytes")
        table = _read_exactly(read_range, start, end - _FOOTER.size)
        if not table.startswith(head):
            raise invalid_table("its header does not match its footer")
        frames = [_ENTRY.unpack_from(table, offset) for offset in range(len(head), len(table), entry_bytes)]
        if any(not compressed or not 0 < raw <= MAX_RAW_FRAME_BYTES for compressed, raw in frames):
            raise invalid_table(f"a frame is empty or has more than {MAX_RAW_FRAME_BYTES} raw bytes")
        seek_table = cls([(compressed, raw) for compressed, raw in frames], compression)
        if seek_table.compressed_size != start:
            raise invalid_table(f"the frames total {seek_table.compressed_size} bytes, but the table starts at {start}")
        return seek_table


class FrameSource:
    """A PageSource over a compressed object. It fetches frames on demand and keeps them in an LRU cache.

    Holds at most `cached_frames` raw frames and one compressed frame in memory.
    """

    def __init__(self, table: SeekTable, read_range: ReadRange, *, cached_frames: int = 4) -> None:
        self._table, self._read_range, self._cached_frames = table, read_range, cached_frames
        self._codec = SEEKABLE_FORMATS[table.compression]
        self._raw_ends = list(accumulate(raw for _, raw in table.frames))
        self._ends = list(accumulate(compressed for compressed, _ in table.frames))
        self._frames: OrderedDict[int, bytes] = OrderedDict()
        self.size = max(table.raw_size - TRAILER_BYTES, 0)

    def read(self, offset: int, length: int) -> bytes:
        if offset < 0 or length < 0 or offset + length > self.size:
            raise short_read(offset, length, self.size)
        end = offset + length
        pieces: list[bytes] = []
        while offset < end:
            index = bisect_right(self._raw_ends, offset)
            frame = self._frame(index)
            frame_offset = offset - (self._raw_ends[index] - len(frame))
            pieces.append(frame[frame_offset : frame_offset + end - offset])
            offset += len(pieces[-1])
        return pieces[0] if len(pieces) == 1 else b"".join(pieces)

    def _frame(self, index: int) -> bytes:
        if index in self._frames:
            self._frames.move_to_end(index)
            return self._frames[index]
        compressed, raw = self._table.frames[index]
        start = self._ends[index] - compressed
        frame = self._codec.decompress_frame(_read_exactly(self._read_range, start, start + compressed), raw)
        self._frames[index] = frame
        if len(self._frames) > self._cached_frames:
            self._frames.popitem(last=False)
        return frame


def _read_exactly(read_range: ReadRange, start: int, end: int) -> bytes:
    data = read_range(start, end)
    if len(data) != end - start:
        raise invalid_compression(f"short read: requested bytes {start} to {end}, received {len(data)}")
    return data
