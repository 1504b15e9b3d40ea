"""Parallel compression into ordered zstd frames or gzip members, with a fixed number of buffers.

Each frame holds 4 MiB and can be decompressed on its own. Buffers are reused, because allocating them in several
threads fragments the heap.
"""

import gzip
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from mmap import ACCESS_COPY, mmap
from queue import SimpleQueue
from typing import cast

import zstandard

from holdfast.models.backup import Compression

FRAME_BYTES = 4 * 1024 * 1024
# Level 1 compresses a Kubernetes database about ninefold; level 3 is slower and no better, and level -1 only sixfold.
LEVEL = 1
THREADS = 2
# Enough frames to keep both the source and the threads busy.
MAX_IN_FLIGHT = THREADS + 1
_OUT_BYTES = 1024 * 1024


@dataclass(frozen=True)
class PackedFrame:
    data: bytes
    raw_size: int


def pack_frame(raw: bytes) -> PackedFrame:
    return PackedFrame(_compressor().compress(raw), len(raw))


def _compressor() -> zstandard.ZstdCompressor:
    return zstandard.ZstdCompressor(level=LEVEL, write_content_size=True, write_checksum=True)


class FramePacker:
    """Compresses frames in a thread pool. Use it as a context manager, which joins the threads on exit."""

    def __init__(self, compression: Compression = "zstd") -> None:
        self._compression = compression
        self._pool = ThreadPoolExecutor(THREADS, thread_name_prefix="zstd")
        self._thread_local = threading.local()
        # Anonymous mappings take memory only where they are written, so a small database needs little.
        self._free: SimpleQueue[mmap] = SimpleQueue()
        for _ in range(MAX_IN_FLIGHT + 1):
            self._free.put(mmap(-1, FRAME_BYTES, access=ACCESS_COPY))

    def __enter__(self) -> "FramePacker":
        return self

    def __exit__(self, *_: object) -> None:
        self._pool.shutdown(wait=True, cancel_futures=True)

    def pack(self, blobs: Iterable[bytes], on_raw_frame: Callable[[memoryview], None]) -> Iterator[PackedFrame]:
        """Yield compressed frames. `on_raw_frame` receives each raw frame and must not keep it."""
        in_flight: deque[Future[PackedFrame]] = deque()
        for frame in self._raw_frames(blobs):
            on_raw_frame(frame)
            in_flight.append(self._pool.submit(self._pack, frame))
            if len(in_flight) >= MAX_IN_FLIGHT:
                yield in_flight.popleft().result()
        while in_flight:
            yield in_flight.popleft().result()

    def _raw_frames(self, blobs: Iterable[bytes]) -> Iterator[memoryview]:
        """Regroup the bytes into frames of FRAME_BYTES; the last may be shorter."""
        frame, filled = memoryview(self._free.get()), 0
        for blob in blobs:
            offset = 0
            while offset < len(blob):
                count = min(len(blob) - offset, FRAME_BYTES - filled)
                frame[filled : filled + count] = blob[offset : offset + count]
                offset, filled = offset + count, filled + count
                if filled == FRAME_BYTES:
                    yield frame
                    frame, filled = memoryview(self._free.get()), 0
        if filled:
            yield frame[:filled]

    def _pack(self, frame: memoryview) -> PackedFrame:
        try:
            data = self._zstd(frame) if self._compression == "zstd" else gzip.compress(frame, LEVEL, mtime=0)
        finally:
            self._free.put(cast("mmap", frame.obj))
        return PackedFrame(data, len(frame))

    def _zstd(self, frame: memoryview) -> bytes:
        compressor = getattr(self._thread_local, "compressor", None)
        if compressor is None:
            # Compressors are not thread-safe.
            compressor = _compressor()
            self._thread_local.compressor = compressor
        chunker = compressor.chunker(size=len(frame), chunk_size=_OUT_BYTES)
        return b"".join([*chunker.compress(frame), *chunker.finish()])
