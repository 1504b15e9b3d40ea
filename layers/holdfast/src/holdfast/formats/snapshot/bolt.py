"""Traverse bbolt's B+tree: the buckets in the root, and each bucket's leaves in descending key order.

Descending order costs nothing extra and yields each etcd key's newest record first. Raises DamagedError if a page is
visited twice, a page id is beyond the high-water mark, or the tree is too deep.
"""

import struct
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property

from holdfast.errors import DamagedError
from holdfast.formats.snapshot import page as pages
from holdfast.formats.snapshot.meta import NO_FREELIST, Meta, read_meta
from holdfast.formats.snapshot.page import LeafElement, invalid_page
from holdfast.formats.snapshot.source import PageSource

MAX_DEPTH = 40
# bbolt splits a page before it holds five values, and etcd limits a value to 1.5 MiB by default, so real pages are far
# smaller than this.
MAX_PAGE_BYTES = 128 * 1024 * 1024
_PAGE_ID = struct.Struct("<Q")
_BUCKET_HEADER_BYTES = 16  # root page id u64 (0: the only page follows inline), sequence u64

type Leaf = tuple[bytes, list[LeafElement]]


@dataclass(frozen=True, slots=True)
class Bucket:
    """A named tree. `root` is its page id, or 0 for a small bucket stored `inline` in its parent page."""

    name: bytes
    root: int
    inline: bytes


@dataclass(frozen=True, slots=True)
class IntactLeaf:
    """A leaf with all keys from `low` to before `high`. These are b"" for the first leaf, and None for the last."""

    page_id: int
    size: int
    low: bytes
    high: bytes | None
    elements: list[LeafElement]


class BoltFile:
    """One pass over a database. Each bucket can be read once: a second visit to a page counts as damage."""

    def __init__(self, source: PageSource) -> None:
        self._source = source
        self.meta: Meta = read_meta(source)
        self._visited = bytearray(self.meta.high_water)
        self._visited[:2] = b"\x01\x01"

    @cached_property
    def buckets(self) -> dict[bytes, Bucket]:
        buckets: dict[bytes, Bucket] = {}
        for data, elements in self._descend(self.meta.root, pages.BUCKET_ELEMENT):
            for name, start, end in elements:
                header = data[start:end][:_BUCKET_HEADER_BYTES]
                if len(header) != _BUCKET_HEADER_BYTES:
                    raise invalid_page(self.meta.root, f"bucket {name!r} has a header of {len(header)} bytes")
                inline = data[start + _BUCKET_HEADER_BYTES : end]
                buckets[name] = Bucket(name, int.from_bytes(header[:8], "little"), inline)
        return buckets

    def leaves(self, name: bytes, *, before: bytes = b"") -> Iterator[Leaf]:
        """Yield a bucket's leaves in descending order. Within a leaf, elements are in ascending order.

        With `before`, the leaves that start at or after that key are not read.
        """
        bucket = self._bucket(name)
        if bucket.root:
            return self._descend(bucket.root, kind=0, before=before)
        return iter([_inline_leaf(bucket)])

    def intact_leaves(self, name: bytes) -> Iterator[IntactLeaf]:
        """Yield a bucket's leaves in ascending order. Damaged pages are skipped, and show as gaps between the ranges.

        bbolt files each page under its first key, so one that starts with another key is left from an earlier commit.
        """
        bucket = self._bucket(name)
        if not bucket.root:
            yield IntactLeaf(0, len(bucket.inline), b"", None, _inline_leaf(bucket)[1])
            return
        stack: list[pages.Child] = [(bucket.root, b"", None)]
        first = b""
        while stack:
            page_id, low, high = stack.pop()
            with suppress(DamagedError):
                data, flags, count = self._page(page_id)
                if flags == pages.BRANCH:
                    children = pages.branch_children(data, page_id, count, low, high)
                    first = first or children[0][1]
                    if low in (b"", children[0][1]):
                        stack += reversed(children)
                elif flags == pages.LEAF:
                    elements = pages.leaf_elements(data, page_id, count, low, high, 0)
                    if not low or (elements and elements[0][0] == low):
                        yield IntactLeaf(page_id, len(data), b"" if low == first else low, high, elements)

    def position_of(self, page: bytes) -> int | None:
        """Return where a leaf starts in the database, or None if it is that of an inline bucket."""
        page_id: int = _PAGE_ID.unpack_from(page)[0]
        return page_id * self.meta.page_size if page_id else None

    def small_buckets(self) -> dict[bytes, dict[bytes, bytes]]:
        """Read every bucket except `key` into memory."""
        return {name: dict(self.items(name)) for name in self.buckets if name != b"key"}

    def items(self, name: bytes) -> Iterator[tuple[bytes, bytes]]:
        """Yield the keys and values of a small bucket, in no particular order."""
        for data, elements in self.leaves(name):
            for key, start, end in elements:
                yield key, data[start:end]

    def check_freelist(self) -> None:
        """Check that free pages are within the file and unused. Call after reading every bucket.

        etcd has not stored the freelist since 3.3, but a database last written by an older version still has one.
        """
        if self.meta.freelist == NO_FREELIST:
            return
        data, flags, count = self._page(self.meta.freelist)
        if flags != pages.FREELIST:
            raise invalid_page(self.meta.freelist, f"flags {flags:#x} do not mark a freelist")
        start = pages.HEADER_BYTES
        if count == 0xFFFF:  # the count overflows the header and is stored as the first entry
            count, start = int.from_bytes(data[start : start + 8], "little"), start + 8
        if start + 8 * count > len(data):
            raise invalid_page(self.meta.freelist, f"{count} free pages do not fit")
        for (page_id,) in _PAGE_ID.iter_unpack(data[start : start + 8 * count]):
            self._claim(page_id, 0)

    def _bucket(self, name: bytes) -> Bucket:
        if name not in self.buckets:
            raise DamagedError(
                "snapshot_bucket_missing",
                f"the database has no bucket {name.decode(errors='replace')!r}",
                hint="Use another snapshot: this bbolt file is damaged or was not written by etcd.",
            )
        return self.buckets[name]

    def _descend(self, root: int, kind: int, before: bytes = b"") -> Iterator[Leaf]:
        stack: list[list[pages.Child]] = [[(root, b"", None)]]
        while stack:
            if not stack[-1]:
                stack.pop()
                continue
            page_id, low, high = stack[-1].pop()
            if before and low >= before:
                continue
            data, flags, count = self._page(page_id)
            if flags == pages.LEAF:
                yield data, pages.leaf_elements(data, page_id, count, low, high, kind)
            elif flags != pages.BRANCH:
                raise invalid_page(page_id, f"flags {flags:#x} mark neither a branch nor a leaf")
            elif len(stack) > MAX_DEPTH:
                raise invalid_page(page_id, f"the tree is more than {MAX_DEPTH} pages deep")
            else:
                stack.append(pages.branch_children(data, page_id, count, low, high))

    def _page(self, page_id: int) -> tuple[bytes, int, int]:
        """Return a page including its overflow, with its flags and element count."""
        size = self.meta.page_size
        if not 2 <= page_id < self.meta.high_water:
            raise invalid_page(page_id, f"out of range: the database has {self.meta.high_water} pages")
        data = self._source.read(page_id * size, size)
        header_id, flags, count, overflow = pages.HEADER.unpack_from(data)
        if header_id != page_id:
            raise invalid_page(page_id, f"its header has page id {header_id}")
        self._claim(page_id, overflow)
        if overflow:
            if (overflow + 1) * size > MAX_PAGE_BYTES:
                raise invalid_page(page_id, f"{overflow} overflow pages are more than etcd writes")
            data += self._source.read((page_id + 1) * size, overflow * size)
        return data, flags, count

    def _claim(self, page_id: int, overflow: int) -> None:
        end = page_id + overflow + 1
        if not 2 <= page_id < self.meta.high_water:
            raise invalid_page(page_id, f"out of range: the database has {self.meta.high_water} pages")
        if end > self.meta.high_water:
            raise invalid_page(page_id, f"{overflow} overflow pages extend past the end of the database")
        if any(self._visited[page_id:end]):
            raise invalid_page(page_id, "the page is used twice")
        self._visited[page_id:end] = b"\x01" * (overflow + 1)


def _inline_leaf(bucket: Bucket) -> Leaf:
    """Parse an inline bucket: a page image inside another page, with id 0 and no overflow."""
    if len(bucket.inline) < pages.HEADER_BYTES:
        raise invalid_page(0, f"inline bucket {bucket.name!r} has {len(bucket.inline)} bytes")
    header_id, flags, count, overflow = pages.HEADER.unpack_from(bucket.inline)
    if header_id or flags != pages.LEAF or overflow:
        raise invalid_page(0, f"inline bucket {bucket.name!r} is not a leaf")
    return bucket.inline, pages.leaf_elements(bucket.inline, 0, count, b"", None, kind=0)
