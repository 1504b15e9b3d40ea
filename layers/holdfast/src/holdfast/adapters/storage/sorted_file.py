"""A file of sorted lines, stored in a bucket as compressed blocks so that a lookup reads only the blocks it needs.

block ...    a zstd frame with a checksum: lines that end in a newline
directory    a zstd frame: JSON with the caller's metadata, and each block's size and first line
footer       the size of the directory (u32, little endian), and the magic number with the format's version
"""

import heapq
import json
import struct
from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack
from io import BytesIO
from itertools import accumulate, batched, chain
from pathlib import Path
from tempfile import TemporaryFile
from types import SimpleNamespace
from typing import Any, cast

import zstandard

from holdfast.adapters.storage.base import ObjectReader, ObjectWriter
from holdfast.errors import PermanentError, none_on

_MAGIC = b"HFS1"
_FOOTER = struct.Struct("<I4s")
_BLOCK_BYTES = 128 * 1024
_MAX_BLOCK_BYTES = 64 * 1024 * 1024
_FIRST_LINE_BYTES = 128
_TAIL_BYTES = 32 * 1024
_BLOCKS_PER_READ = 64
_PART_BYTES = 8 * 1024 * 1024
_RUN_LINES = 50_000


def sort_lines(lines: Iterable[bytes], work_dir: Path | None = None) -> Iterator[bytes]:
    """Sort any number of lines in bounded memory, by merging sorted runs from temporary files."""
    with ExitStack() as stack:
        runs: list[Iterable[bytes]] = []
        for batch in batched(lines, _RUN_LINES, strict=False):
            if len(batch) < _RUN_LINES:
                runs.append(sorted(batch))
                continue
            file = stack.enter_context(TemporaryFile(dir=work_dir))
            file.writelines(sorted(batch))
            file.seek(0)
            runs.append(file)
        yield from heapq.merge(*runs)


def write_sorted(writer: ObjectWriter, key: str, lines: Iterable[bytes], metadata: Callable[[], object]) -> None:
    """Store sorted lines; `metadata` is called after the last line. If an error occurs, nothing is stored."""
    parts = _parts(_encode(lines, metadata))
    first = next(parts)
    if len(first) < _PART_BYTES:
        writer.put(key, first, content_type="application/octet-stream")
        return
    upload = writer.start_upload(key)
    try:
        for number, part in enumerate(chain([first], parts), 1):
            upload.part(number, part)
        upload.complete()
    except BaseException:
        upload.abort()
        raise


def _encode(lines: Iterable[bytes], metadata: Callable[[], object]) -> Iterator[bytes]:
    compress = zstandard.ZstdCompressor(write_checksum=True).compress
    blocks = []
    for block in _blocks(lines):
        frame = compress(b"".join(block))
        blocks.append((len(frame), block[0][:_FIRST_LINE_BYTES].decode("latin-1")))
        yield frame
    directory = compress(json.dumps({"metadata": metadata(), "blocks": blocks}).encode())
    yield directory + _FOOTER.pack(len(directory), _MAGIC)


def _blocks(lines: Iterable[bytes]) -> Iterator[list[bytes]]:
    block: list[bytes] = []
    size = 0
    for line in lines:
        block.append(line)
        size += len(line)
        if size >= _BLOCK_BYTES:
            yield block
            block, size = [], 0
    if block:
        yield block


def _parts(chunks: Iterable[bytes]) -> Iterator[bytes]:
    pending = bytearray()
    for chunk in chunks:
        pending += chunk
        while len(pending) >= _PART_BYTES:
            yield bytes(pending[:_PART_BYTES])
            del pending[:_PART_BYTES]
    if pending:
        yield bytes(pending)


class SortedFile:
    """A stored file of `size` bytes. Reading a damaged part raises PermanentError `object_index_invalid`."""

    def __init__(self, reader: ObjectReader, key: str, size: int) -> None:
        self._reader, self._key, self.size = reader, key, size
        if size < _FOOTER.size:
            raise self.invalid("it is truncated")
        self._tail_start = max(size - _TAIL_BYTES, 0)
        self._tail = reader.read(key, start=self._tail_start, end=size)
        length, magic = _FOOTER.unpack(self._tail[-_FOOTER.size :])
        start = size - _FOOTER.size - length
        if magic != _MAGIC or start < 0:
            raise self.invalid("it is truncated or has an unknown format")
        try:
            directory = json.loads(self._decompress(self._read(start, start + length)))
            self.metadata: Any = directory["metadata"]
            self._offsets = [0, *accumulate(int(each) for each, _ in directory["blocks"])]
            self._first_lines: list[bytes] = [line.encode("latin-1") for _, line in directory["blocks"]]
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise self.invalid("its directory is malformed") from error
        if self._offsets[-1] != start:
            raise self.invalid("its directory does not match its size")

    def lines(
        self, prefix: bytes = b"", containing: bytes | Sequence[bytes] = b"", start: bytes = b""
    ) -> Iterator[bytes]:
        """Yield the lines that start with `prefix` and contain `containing`, or one of several, in order.

        Blocks in which every line sorts before `start` are skipped.
        """
        return chain.from_iterable(self.batches(prefix, containing, start))

    def batches(
        self, prefix: bytes = b"", containing: bytes | Sequence[bytes] = b"", start: bytes = b""
    ) -> Iterator[list[bytes]]:
        """Yield the same lines as `lines`, a block at a time."""
        needles = [each for each in ([containing] if isinstance(containing, bytes) else containing) if each]
        short_prefix = prefix[:_FIRST_LINE_BYTES]
        first = max(bisect_left(self._first_lines, max(short_prefix, start[:_FIRST_LINE_BYTES])) - 1, 0)
        end = bisect_left(self._first_lines, True, key=lambda line: line[: len(short_prefix)] > short_prefix)
        for block in self._decompressed(first, end):
            lines = _lines_containing(block, needles) if needles else BytesIO(block).readlines()
            yield [line for line in lines if line.startswith(prefix)] if prefix else lines

    def check(self) -> None:
        """Read every block, so that damage raises an error."""
        deque(self._decompressed(0, len(self._first_lines)), maxlen=0)

    def invalid(self, reason: str) -> PermanentError:
        hint = f"Rebuild the index (the backup is unaffected): holdfast backup index {self._key.partition('/')[0]}"
        return PermanentError("object_index_invalid", f"cannot read {self._key}: {reason}", hint=hint)

    def _decompressed(self, first: int, end: int) -> Iterator[bytes]:
        for numbers in batched(range(first, end), _BLOCKS_PER_READ, strict=False):
            base = self._offsets[numbers[0]]
            data = self._read(base, self._offsets[numbers[-1] + 1])
            for number in numbers:
                yield self._decompress(data[self._offsets[number] - base : self._offsets[number + 1] - base])

    def _read(self, start: int, end: int) -> bytes:
        if start >= self._tail_start:
            return self._tail[start - self._tail_start : end - self._tail_start]
        return self._reader.read(self._key, start=start, end=end)

    def _decompress(self, frame: bytes) -> bytes:
        try:
            if not 0 < zstandard.frame_content_size(frame) <= _MAX_BLOCK_BYTES:
                raise self.invalid("a block has an invalid size")
            return zstandard.ZstdDecompressor().decompress(frame)
        except zstandard.ZstdError as error:
            raise self.invalid("a block is damaged") from error


def _lines_containing(block: bytes, needles: Sequence[bytes]) -> list[bytes]:
    """Search the block as a whole, which is much faster than searching each of its lines."""
    spans = set()
    for needle in needles:
        end = 0
        while (found := block.find(needle, end)) >= 0:
            end = block.find(b"\n", found) + 1 or len(block)
            spans.add((block.rfind(b"\n", 0, found) + 1, end))
    return [block[start:end] for start, end in sorted(spans)]


def sorted_in_memory(lines: Iterable[bytes]) -> SortedFile:
    """Return a file of these sorted lines that is not stored, but kept compressed in memory."""
    data = b"".join(_encode(lines, lambda: None))
    reader = SimpleNamespace(read=lambda _, start, end: data[start:end])
    return SortedFile(cast("ObjectReader", reader), "the temporary index", len(data))


def open_sorted(reader: ObjectReader, key: str) -> SortedFile | None:
    """Open a stored file, or return None if it does not exist."""
    info = none_on("object_not_found", lambda: reader.head(key))
    return SortedFile(reader, key, info.size) if info else None
