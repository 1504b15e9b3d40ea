"""Compress a new database while it is being built.

Its meta pages come first, but are known only at the end, so it cannot be streamed to the bucket. It waits in a
temporary file as compressed frames, which is faster than writing it out and compressing it afterwards.
"""

import hashlib
from collections.abc import Generator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import BinaryIO

from holdfast.backup.frames import FramePacker, PackedFrame, pack_frame
from holdfast.formats.snapshot.trailer import TRAILER_BYTES
from holdfast.formats.snapshot.writer import DatabasePages
from holdfast.formats.snapshot.zstd_frames import decompress_frame


class PackedDatabase:
    """Reads all of `database` into the empty `file`. `raw_size` is that of its snapshot, including the trailer."""

    def __init__(self, database: DatabasePages, file: BinaryIO) -> None:
        self._file, self._hash = file, hashlib.sha256()
        self._sizes: list[tuple[int, int]] = []
        with FramePacker() as packer:
            for frame in packer.pack(database, lambda _: None):
                file.write(frame.data)
                self._sizes.append((len(frame.data), frame.raw_size))
        file.flush()
        self._meta = database.meta
        self.raw_size = sum(raw_size for _, raw_size in self._sizes) + TRAILER_BYTES

    @property
    def sha256(self) -> str:
        """The database's hash, once `frames` is exhausted."""
        return self._hash.hexdigest()

    def frames(self) -> Generator[PackedFrame]:
        """Yield the snapshot's frames, once. Each is decompressed to be hashed, which also tests its own checksum."""
        self._file.seek(0)
        hashing: Future[None] | None = None
        with ThreadPoolExecutor(1, "snapshot-hash") as pool:
            for number, (size, raw_size) in enumerate(self._sizes):
                frame = PackedFrame(self._file.read(size), raw_size)
                raw = decompress_frame(frame.data, raw_size)
                if number == 0:
                    raw = self._meta + raw[len(self._meta) :]
                    frame = pack_frame(raw)
                if hashing:
                    hashing.result()
                hashing = pool.submit(self._hash.update, raw)
                yield frame
            if hashing:
                hashing.result()
        yield pack_frame(self._hash.digest())
