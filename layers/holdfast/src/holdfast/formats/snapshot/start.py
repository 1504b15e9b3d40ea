"""Detect a database and its declared size from the first bytes of a file."""

from holdfast.formats.snapshot.meta import read_meta
from holdfast.formats.snapshot.page import HEADER, HEADER_BYTES, META
from holdfast.formats.snapshot.source import BytesSource

# Covers both meta pages at bbolt's largest page size.
START_BYTES = 128 * 1024
_MAGIC_AND_VERSION = bytes.fromhex("edda0ced 02000000")
_PAGE_SIZES = tuple(1 << power for power in range(9, 17))


def looks_like_database(start: bytes) -> bool:
    """Return whether either meta page is present, even if damaged.

    The second meta page counts only if its offset, page id and page size agree, because a tar archive that contains a
    database can also have a meta page at one of these offsets.
    """
    return start.startswith(_MAGIC_AND_VERSION, HEADER_BYTES) or any(
        start.startswith(HEADER.pack(1, META, 0, 0) + _MAGIC_AND_VERSION + size.to_bytes(4, "little"), size)
        for size in _PAGE_SIZES
    )


def declared_size(start: bytes) -> int:
    """Return the database size that the meta page declares, in bytes, excluding the trailing hash.

    Raises DamagedError if neither meta page is valid.
    """
    meta = read_meta(_PrefixSource(start))
    return meta.high_water * meta.page_size


class _PrefixSource(BytesSource):
    """The first bytes of a database whose end is not known yet."""

    def __init__(self, start: bytes) -> None:
        super().__init__(start.ljust(START_BYTES, b"\0"))
        self.size = 1 << 80
