"""The two meta pages at the start of a bbolt file; the newest valid one points to all other data.

These fields follow the page header: magic u32, version u32, page size u32, flags u32, root page id u64, root sequence
u64, freelist page id u64, high-water page id u64, transaction id u64, and FNV-1a-64 over those 56 bytes. (Source: bbolt
`db.go`.)
"""

import struct
from contextlib import suppress
from dataclasses import dataclass

from holdfast.errors import DamagedError
from holdfast.formats.snapshot.page import HEADER, HEADER_BYTES, META
from holdfast.formats.snapshot.source import PageSource

NO_FREELIST = 0xFFFF_FFFF_FFFF_FFFF
_MAGIC, _VERSION = 0xED0CDAED, 2
_FIELDS = struct.Struct("<IIIIQQQQQ")
_CHECKSUM = struct.Struct("<Q")
_PAGE_BYTES = HEADER_BYTES + _FIELDS.size + _CHECKSUM.size
_PAGE_SIZES = tuple(1 << power for power in range(9, 17))  # 512 to 65536
_MAX_DATABASE_BYTES = 1 << 37


@dataclass(frozen=True, slots=True)
class Meta:
    page_size: int
    root: int
    freelist: int
    high_water: int
    txid: int


def fnv1a_64(data: bytes) -> int:
    value = 0xCBF29CE484222325
    for byte in data:
        value = (value ^ byte) * 0x100000001B3 & 0xFFFF_FFFF_FFFF_FFFF
    return value


def read_meta(source: PageSource) -> Meta:
    """Return the valid meta page with the highest transaction id. Like bbolt, tolerate one damaged meta page.

    The position of the second meta page depends on the page size. If the first page is damaged, all sizes are tried.
    """
    first = _meta_at(source, 0, page_size=0)
    sizes = (first.page_size,) if first else _PAGE_SIZES
    second = next((meta for size in sizes if (meta := _meta_at(source, 1, page_size=size))), None)
    metas = [meta for meta in (first, second) if meta]
    if not metas:
        raise _invalid_meta("neither meta page is valid: this is not a bbolt database, or its start is damaged")
    meta = max(metas, key=lambda candidate: candidate.txid)
    if meta.high_water * meta.page_size > source.size:
        raise DamagedError(
            "snapshot_truncated",
            f"the database declares {meta.high_water} pages of {meta.page_size} bytes, but the file has {source.size} "
            "bytes",
            hint="Take another backup, or fetch this one again: the file is truncated.",
        )
    if not (2 <= meta.root < meta.high_water):
        raise _invalid_meta(f"the root page {meta.root} is not in the file")
    return meta


def valid_metas(source: PageSource) -> list[Meta]:
    """Return the valid meta pages of a file that may be damaged in any way, newest first."""
    metas = []
    for page_id, size in ((0, 0), *((1, size) for size in _PAGE_SIZES)):
        with suppress(DamagedError):  # its header is damaged
            meta = _meta_at(source, page_id, page_size=size)
            if meta and meta.high_water * meta.page_size <= _MAX_DATABASE_BYTES:
                metas.append(meta)
    return sorted(metas, key=lambda meta: -meta.txid)


def commits(source: PageSource) -> list[PageSource]:
    """Return the database as each valid meta page describes it, newest first. A truncated end reads as zeros."""
    return [_Commit(source, meta) for meta in valid_metas(source)]


class _Commit:
    def __init__(self, source: PageSource, meta: Meta) -> None:
        self._source, self._start = source, _meta_page(0, meta) + _meta_page(1, meta)
        self.size = max(source.size, meta.high_water * meta.page_size)

    def read(self, offset: int, length: int) -> bytes:
        data = self._start[offset : offset + length]
        start, end = offset + len(data), min(offset + length, self._source.size)
        if start < end:
            data += self._source.read(start, end - start)
        return data.ljust(length, b"\0")


def meta_pages(page_size: int, root: int, high_water: int, *, is_inexact: bool = False) -> bytes:
    """Return the two meta pages of a new database that stores no freelist. See `DatabaseHead.is_inexact`."""
    txids = enumerate((0, 0) if is_inexact else (0, 1))
    return b"".join(_meta_page(page, Meta(page_size, root, NO_FREELIST, high_water, txid)) for page, txid in txids)


def _meta_page(page_id: int, meta: Meta) -> bytes:
    body = _FIELDS.pack(_MAGIC, _VERSION, meta.page_size, 0, meta.root, 0, meta.freelist, meta.high_water, meta.txid)
    return (HEADER.pack(page_id, META, 0, 0) + body + _CHECKSUM.pack(fnv1a_64(body))).ljust(meta.page_size, b"\0")


def _invalid_meta(reason: str) -> DamagedError:
    hint = "Check that the file is what `etcdctl snapshot save` wrote. Otherwise use another backup."
    return DamagedError("snapshot_meta_invalid", reason, hint=hint)


def _meta_at(source: PageSource, page_id: int, *, page_size: int) -> Meta | None:
    offset = page_id * page_size
    if offset + _PAGE_BYTES > source.size:
        return None
    data = source.read(offset, _PAGE_BYTES)
    body = data[HEADER_BYTES : HEADER_BYTES + _FIELDS.size]
    magic, version, size, _flags, root, _sequence, freelist, high_water, txid = _FIELDS.unpack(body)
    if magic != _MAGIC or version != _VERSION or size not in _PAGE_SIZES or (page_id and size != page_size):
        return None
    if _CHECKSUM.unpack_from(data, HEADER_BYTES + _FIELDS.size)[0] != fnv1a_64(body):
        return None
    header_id, flags, _count, _overflow = HEADER.unpack_from(data)
    if header_id != page_id or flags != META:
        raise _invalid_meta(f"meta page {page_id} has the header of page {header_id}")
    return Meta(size, root, freelist, high_water, txid)
