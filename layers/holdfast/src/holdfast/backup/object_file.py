"""A stored object as a read-only file."""

import io
from typing import TYPE_CHECKING

from holdfast.adapters.storage.base import ObjectReader

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer


class ObjectFile(io.RawIOBase):
    """A file that seeks with ranged reads. Seeking is needed because a zip's directory is at its end."""

    def __init__(self, reader: ObjectReader, key: str, size: int) -> None:
        self._reader, self._key, self._size, self._position = reader, key, size, 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._position

    def seek(self, offset: int, whence: int = io.SEEK_SET, /) -> int:
        start = {io.SEEK_SET: 0, io.SEEK_CUR: self._position, io.SEEK_END: self._size}[whence]
        self._position = max(0, start + offset)
        return self._position

    def readinto(self, buffer: "WriteableBuffer", /) -> int:
        view = memoryview(buffer).cast("B")
        end = min(self._size, self._position + len(view))
        if end <= self._position:
            return 0
        data = self._reader.read(self._key, start=self._position, end=end)
        view[: len(data)] = data
        self._position += len(data)
        return len(data)
