"""Random access to a database in a file, in a buffer or in a store (`seekable.FrameSource`).

A source covers only the database, without the 32 bytes of SHA-256 at the end of a snapshot.
"""

import os
from typing import Protocol

from holdfast.errors import DamagedError


class PageSource(Protocol):
    """Random access to a database of `size` bytes.

    `read` returns exactly `length` bytes at `offset`, or raises DamagedError `snapshot_truncated`.
    """

    @property
    def size(self) -> int: ...

    def read(self, offset: int, length: int) -> bytes: ...


def short_read(offset: int, length: int, size: int) -> DamagedError:
    return DamagedError(
        "snapshot_truncated",
        f"the database ends before byte {offset + length} (its size is {size} bytes)",
        hint="Take another backup, or fetch this one again: the file is truncated.",
    )


class BytesSource:
    """A database in memory."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self.size = len(data)

    def read(self, offset: int, length: int) -> bytes:
        if offset < 0 or length < 0 or offset + length > self.size:
            raise short_read(offset, length, self.size)
        return self._data[offset : offset + length]


class FileSource:
    """The first `size` bytes of an open file, read with pread so that only the OS caches them."""

    def __init__(self, descriptor: int, size: int) -> None:
        self._descriptor = descriptor
        self.size = size

    def read(self, offset: int, length: int) -> bytes:
        if offset < 0 or length < 0 or offset + length > self.size:
            raise short_read(offset, length, self.size)
        data = os.pread(self._descriptor, length, offset)
        if len(data) != length:
            raise short_read(offset, length, self.size)
        return data
