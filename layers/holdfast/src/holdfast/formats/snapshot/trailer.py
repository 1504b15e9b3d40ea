"""Verify a snapshot's trailing SHA-256 while streaming.

etcd's Snapshot stream ends with 32 raw bytes: the SHA-256 of everything before them. A database is a whole number of
pages, so a snapshot's size modulo 512 is 32. etcd's own restore also checks both the hash and the size.
"""

import hashlib

from holdfast.errors import DamagedError

TRAILER_BYTES = 32
_SECTOR = 512  # bbolt's smallest page size
_RETRY_HINT = "Take another backup, or fetch this one again."


def check_size(size: int) -> None:
    """Check that `size` is valid for a snapshot.

    Raises DamagedError `snapshot_empty`, `snapshot_hash_missing` or `snapshot_truncated`.
    """
    if size <= TRAILER_BYTES:
        raise DamagedError("snapshot_empty", f"the snapshot has {size} bytes and no database", hint=_RETRY_HINT)
    remainder = size % _SECTOR
    if remainder == 0:
        raise DamagedError(
            "snapshot_hash_missing",
            f"the snapshot's trailing SHA-256 is missing: its {size} bytes contain only database pages",
            hint="Take a new snapshot: a copy of member/snap/db or an incomplete stream cannot be verified.",
        )
    if remainder != TRAILER_BYTES:
        raise DamagedError(
            "snapshot_truncated",
            f"invalid snapshot size: {size} bytes modulo {_SECTOR} is {remainder}, expected "
            f"{TRAILER_BYTES} for the trailing hash",
            hint=f"{_RETRY_HINT} `kubectl exec -t` and `docker exec -t` corrupt binary output; omit -t.",
        )


class TrailerHash:
    """Hashes all but the last 32 bytes. Call `update` with chunks of any size, then `finish`."""

    def __init__(self) -> None:
        self._hash = hashlib.sha256()
        self._tail = b""
        self._size = 0

    def update(self, chunk: bytes | memoryview) -> None:
        self._size += len(chunk)
        if len(chunk) >= TRAILER_BYTES:
            view = memoryview(chunk)
            self._hash.update(self._tail)
            self._hash.update(view[:-TRAILER_BYTES])
            self._tail = bytes(view[-TRAILER_BYTES:])
        else:
            joined = self._tail + bytes(chunk)
            self._hash.update(joined[:-TRAILER_BYTES])
            self._tail = joined[-TRAILER_BYTES:]

    @property
    def is_trailer_missing(self) -> bool:
        """Whether the data is a whole number of pages, and so lacks a snapshot's trailing hash."""
        return self._size > TRAILER_BYTES and self._size % _SECTOR == 0

    def finish_unverified(self) -> tuple[str, int]:
        """Return the SHA-256 and size of a file without a trailer. This identifies the file but does not verify it."""
        digest = self._hash.copy()
        digest.update(self._tail)
        return digest.hexdigest(), self._size

    def finish(self) -> tuple[str, int]:
        """Return the database's SHA-256 (in hex) and the total size including the trailer.

        Raises DamagedError `snapshot_empty`, `snapshot_hash_missing`, `snapshot_truncated` or `snapshot_hash_mismatch`.
        """
        check_size(self._size)
        if self._hash.digest() != self._tail:
            raise DamagedError(
                "snapshot_hash_mismatch",
                f"the database has SHA-256 {self._hash.hexdigest()}, but its trailer says {self._tail.hex()}",
                hint="The data changed after etcd wrote it. " + _RETRY_HINT,
            )
        return self._hash.hexdigest(), self._size
