"""Write an etcd snapshot without running etcd, in one pass and in flat memory.

Records are written newest first, the order in which `bolt.py` reads them. bbolt does not care where a page lies in the
file, so each page is appended as soon as it is full, and the two meta pages are filled in last.
"""

import hashlib
import struct
from collections.abc import Generator, Iterable, Iterator, Mapping
from typing import BinaryIO

from holdfast.formats.snapshot import page as pages
from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.events import lease_of, record_key, revision_key, varint
from holdfast.formats.snapshot.meta import meta_pages
from holdfast.formats.snapshot.record import TOMBSTONE_KEY_BYTES
from holdfast.formats.snapshot.source import PageSource

# The etcd release whose format is written. A drill restores it with any release of the same minor version.
ETCD_VERSION = "3.5.21"
_PAGE_BYTES = 4096
# A leaf spans several pages, which wastes less space than one page does. etcd splits it when it first changes it.
_LEAF_BYTES = 4 * _PAGE_BYTES
_BRANCH_CHILDREN = 100
_PIECES_PER_BLOCK = 64  # a record is three pieces, so a block is a few leaves
_LEAF_ELEMENT, _BRANCH_ELEMENT = struct.Struct("<IIII"), struct.Struct("<IIQ")
_BUCKETS = (b"alarm", b"auth", b"authRoles", b"authUsers", b"cluster", b"members", b"members_removed", b"meta")
# The TTLs that kube-apiserver uses for its own endpoint, and by default for Events.
_ENDPOINT_TTL_S, _EVENT_TTL_S = 15, 3600

# A key and a value in a bbolt bucket. In the bucket `key`, these are a revision and an `mvccpb.KeyValue`.
type Record = tuple[bytes, bytes]
type _Child = tuple[bytes, int]


def write_snapshot(
    file: BinaryIO,
    records: Iterable[Record],
    *,
    revision: int,
    lease_ttls: Mapping[int, int] | None = None,
    base: PageSource | None = None,
) -> None:
    """Write a snapshot, with its trailer, of an etcd that is at `revision` and compacted up to it.

    `file` must be empty, seekable and readable. The other arguments are those of `DatabasePages`.
    """
    write_pages(file, DatabasePages(records, revision=revision, lease_ttls=lease_ttls, base=base))


def write_pages(file: BinaryIO, database: "DatabasePages") -> None:
    """Write a database and its trailer to a file that is empty, seekable and readable."""
    file.writelines(database)
    file.seek(0)
    file.write(database.meta)
    file.seek(0)
    digest = hashlib.sha256()
    while block := file.read(1 << 20):
        digest.update(block)
    file.write(digest.digest())
    file.flush()


class DatabasePages:
    """The pages of an etcd that is at `revision` and compacted up to it. They can be iterated once.

    The first two are blank. After the last page, `meta` has the bytes that must replace them.

    `records` are in strictly descending order, with none after `revision`; otherwise iteration raises ValueError.
    Users, roles and members are copied from `base`, but alarms are not.

    Each lease that a record refers to is written too, or its keys would never expire. Its TTL in seconds comes from
    `lease_ttls`, which is read after the last record, or else from `base`, or else is Kubernetes' default.

    `added` has further items for the small buckets, which replace those with the same keys.
    """

    def __init__(
        self,
        records: Iterable[Record],
        *,
        revision: int,
        lease_ttls: Mapping[int, int] | None = None,
        base: PageSource | None = None,
        added: Mapping[bytes, Mapping[bytes, bytes]] | None = None,
        is_inexact: bool = False,
    ) -> None:
        self._records, self._revision, self._lease_ttls, self._base = records, revision, lease_ttls, base
        self._added, self._is_inexact = added or {}, is_inexact
        self.meta = b""

    def __iter__(self) -> Iterator[bytes]:
        buckets = _small_buckets(self._base)
        used: dict[int, int] = {}
        writer = _BoltWriter()
        roots = {b"key": (yield from writer.tree(_checked(self._records, self._revision, used)))}
        known, ttls = buckets.get(b"lease", {}), self._lease_ttls or {}
        buckets[b"lease"] = dict(_lease(each, default, ttls, known) for each, default in used.items())
        buckets[b"alarm"] = {}
        buckets[b"meta"] |= dict.fromkeys((b"finishedCompactRev", b"scheduledCompactRev"), revision_key(self._revision))
        for name, items in buckets.items():
            roots[name] = yield from writer.tree(sorted({**items, **self._added.get(name, {})}.items(), reverse=True))
        self.meta = yield from writer.finish(roots, is_inexact=self._is_inexact)


def _small_buckets(base: PageSource | None) -> dict[bytes, dict[bytes, bytes]]:
    buckets: dict[bytes, dict[bytes, bytes]] = {name: {} for name in _BUCKETS}
    if base is not None:
        bolt = BoltFile(base)
        buckets |= bolt.small_buckets()
    return buckets


def _checked(records: Iterable[Record], revision: int, used: dict[int, int]) -> Iterator[Record]:
    """Pass the records on, and collect their leases in `used`, each with its default TTL."""
    previous = revision_key(revision + 1)
    for record in records:
        position, data = record
        if position >= previous:
            raise ValueError(f"record {position.hex()} is out of order")
        previous = position
        if len(position) != TOMBSTONE_KEY_BYTES and (lease := lease_of(data)) and lease not in used:
            used[lease] = _ENDPOINT_TTL_S if b"/masterleases/" in record_key(data) else _EVENT_TTL_S
        yield record


def _lease(lease: int, default_ttl: int, ttls: Mapping[int, int], known: Mapping[bytes, bytes]) -> Record:
    """Return a `leasepb.Lease`, with the fields ID (1) and TTL (2)."""
    key = lease.to_bytes(8, "big")
    if lease not in ttls and key in known:
        return key, known[key]
    return key, b"\x08" + varint(lease) + b"\x10" + varint(ttls.get(lease, default_ttl))


class _BoltWriter:
    def __init__(self) -> None:
        self._next_id = 2
        self._pending = [bytes(2 * _PAGE_BYTES)]

    def tree(self, records: Iterable[Record]) -> Generator[bytes, None, int]:
        """Yield the pages of a bucket, given its records in descending order. Return the id of its root page."""
        levels: list[list[_Child]] = [[]]
        leaf: list[Record] = []
        size = 0
        for record in records:
            leaf.append(record)
            size += _LEAF_ELEMENT.size + len(record[0]) + len(record[1])
            if size >= _LEAF_BYTES:
                self._attach(levels, 0, self._leaf(leaf))
                leaf, size = [], 0
                if len(self._pending) >= _PIECES_PER_BLOCK:
                    yield self._take_pending()
        if leaf or not levels[0]:
            self._attach(levels, 0, self._leaf(leaf))
        depth = 0
        while depth < len(levels) - 1 or len(levels[depth]) > 1:
            self._attach(levels, depth + 1, self._branch(levels[depth]))
            depth += 1
        return levels[depth][0][1]

    def finish(self, roots: Mapping[bytes, int], *, is_inexact: bool) -> Generator[bytes, None, bytes]:
        """Yield the remaining pages, and return the meta pages."""
        buckets = [(name, struct.pack("<QQ", root, 0)) for name, root in sorted(roots.items(), reverse=True)]
        _, root = self._leaf(buckets, pages.BUCKET_ELEMENT)
        yield self._take_pending()
        return meta_pages(_PAGE_BYTES, root, self._next_id, is_inexact=is_inexact)

    def _take_pending(self) -> bytes:
        block = b"".join(self._pending)
        self._pending.clear()
        return block

    def _attach(self, levels: list[list[_Child]], depth: int, child: _Child) -> None:
        """Add a page to its parent. Two children stay behind, because bbolt panics on a branch with only one."""
        if depth == len(levels):
            levels.append([])
        children = levels[depth]
        children.append(child)
        if len(children) == _BRANCH_CHILDREN + 2:
            levels[depth] = children[_BRANCH_CHILDREN:]
            self._attach(levels, depth + 1, self._branch(children[:_BRANCH_CHILDREN]))

    def _leaf(self, descending: list[Record], kind: int = 0) -> _Child:
        table: list[bytes] = []
        body: list[bytes] = []
        position = _LEAF_ELEMENT.size * len(descending)
        for key, value in reversed(descending):
            table.append(_LEAF_ELEMENT.pack(kind, position, len(key), len(value)))
            body += (key, value)
            position += len(key) + len(value) - _LEAF_ELEMENT.size
        return body[0] if body else b"", self._page(pages.LEAF, table, body)

    def _branch(self, descending: list[_Child]) -> _Child:
        table: list[bytes] = []
        body: list[bytes] = []
        position = _BRANCH_ELEMENT.size * len(descending)
        for key, child in reversed(descending):
            table.append(_BRANCH_ELEMENT.pack(position, len(key), child))
            body.append(key)
            position += len(key) - _BRANCH_ELEMENT.size
        return body[0], self._page(pages.BRANCH, table, body)

    def _page(self, flags: int, table: list[bytes], body: list[bytes]) -> int:
        size = pages.HEADER_BYTES + sum(map(len, table)) + sum(map(len, body))
        overflow, filled = divmod(size - 1, _PAGE_BYTES)
        page_id = self._next_id
        self._next_id += overflow + 1
        header = pages.HEADER.pack(page_id, flags, len(table), overflow)
        self._pending += (header, *table, *body, bytes(_PAGE_BYTES - 1 - filled))
        return page_id
