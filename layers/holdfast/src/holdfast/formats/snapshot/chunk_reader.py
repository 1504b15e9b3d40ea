"""Read chunks of bytes as a file."""

import io
from collections.abc import Iterable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer


class ChunkReader(io.RawIOBase):
    """A stream over `chunks` that, unlike a pipe, returns a short read only at the end."""

    def __init__(self, chunks: Iterable[bytes]) -> None:
        self._chunks = iter(chunks)
        self._unread = memoryview(b"")

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: "WriteableBuffer", /) -> int:
        view = memoryview(buffer).cast("B")
        done = 0
        while done < len(view):
            while not self._unread:
                chunk = next(self._chunks, None)
                if chunk is None:
                    return done
                self._unread = memoryview(chunk)
            piece = self._unread[: len(view) - done]
            view[done : done + len(piece)] = piece
            done += len(piece)
            self._unread = self._unread[len(piece) :]
        return done
