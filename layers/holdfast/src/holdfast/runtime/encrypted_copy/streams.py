"""Encrypts and decrypts files of any size with age, and hashes what passes through.

pyrage calls back into Python for each piece. It turns an exception from there into an OSError, or drops it if it comes
from the last write. So the callbacks keep their exception, which is raised again afterwards.
"""

import hashlib
import io
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import IO, Any

import pyrage

from holdfast.adapters.storage.encrypted import Identity, Recipient
from holdfast.errors import DamagedError, InvalidInputError

_CHUNK_BYTES = 1 << 20


class Hashed:
    """The size and SHA-256 of a stream."""

    def __init__(self) -> None:
        self.size, self.sha256 = 0, hashlib.sha256()

    def add(self, data: bytes) -> bytes:
        self.size += len(data)
        self.sha256.update(data)
        return data


def hash_of(chunks: Iterable[bytes]) -> Hashed:
    hashed = Hashed()
    for chunk in chunks:
        hashed.add(chunk)
    return hashed


def chunks_of(file: IO[bytes]) -> Iterator[bytes]:
    file.seek(0)
    while chunk := file.read(_CHUNK_BYTES):
        yield chunk


def encrypt(chunks: Iterable[bytes], write: Callable[[bytes], object], recipients: Sequence[Recipient]) -> Hashed:
    """Return the hash of what was written."""
    stored = Hashed()
    _pipe(pyrage.encrypt_io, chunks, lambda data: write(stored.add(data)), recipients)
    return stored


def decrypt(
    chunks: Iterable[bytes], write: Callable[[bytes], object], identities: Sequence[Identity], sha256: str
) -> None:
    """Decrypt an object that must have this SHA-256. Discard what was written if this raises.

    Raises DamagedError `folder_copy_damaged`, and for a sound object InvalidInputError `recovery_key_invalid`.
    """
    stored = Hashed()
    hashed = map(stored.add, chunks)
    is_decrypted = _pipe(pyrage.decrypt_io, hashed, write, identities, expected=(pyrage.DecryptError, OSError))
    for _ in hashed:
        continue
    if stored.sha256.hexdigest() != sha256:
        raise DamagedError("folder_copy_damaged", "its content is not what the folder has sent")
    if not is_decrypted:
        raise InvalidInputError("recovery_key_invalid", "it was encrypted for another key")


def _pipe(
    convert: Callable[..., object],
    chunks: Iterable[bytes],
    write: Callable[[bytes], object],
    keys: Sequence[object],
    expected: tuple[type[Exception], ...] = (),
) -> bool:
    """Return false if pyrage itself raises one of the `expected` errors."""
    ends = _Ends(iter(chunks), write)
    try:
        convert(io.BufferedReader(ends, _CHUNK_BYTES), ends, keys)
    except expected:
        return False
    finally:
        if ends.error:
            raise ends.error
    return True


class _Ends(io.RawIOBase):
    def __init__(self, chunks: Iterator[bytes], write: Callable[[bytes], object]) -> None:
        self._chunks, self._write, self._rest = chunks, write, memoryview(b"")
        self.error: BaseException | None = None

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        try:
            self._rest = self._rest or memoryview(next(self._chunks, b""))
        except BaseException as error:
            self.error = self.error or error
            raise
        count = min(len(buffer), len(self._rest))
        buffer[:count] = self._rest[:count]
        self._rest = self._rest[count:]
        return count

    def write(self, data: Any) -> int:
        try:
            self._write(data)
        except BaseException as error:
            self.error = self.error or error
            raise
        return len(data)

    def flush(self) -> None:
        """Do nothing, even after the reader has closed this object."""
