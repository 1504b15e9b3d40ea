"""Find the records in the leaf pages of damaged databases, whether or not a tree still leads to them.

bbolt never changes a page in place, so free pages hold earlier copies of many leaves. They also hold records that a
compaction has removed. etcd only ever appends records, so a leaf that spans a record but lacks it proves its removal.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

from holdfast.errors import DamagedError
from holdfast.formats.snapshot import page as pages
from holdfast.formats.snapshot.bolt import MAX_DEPTH, MAX_PAGE_BYTES, BoltFile
from holdfast.formats.snapshot.meta import commits, valid_metas
from holdfast.formats.snapshot.record import TOMBSTONE_KEY_BYTES, is_revision_key, read_key_value
from holdfast.formats.snapshot.source import PageSource

# Receives the name of a step, and the fraction of it that is done.
type OnProgress = Callable[[str, float], None]

_USUAL_PAGE_SIZES = (4096, 16384, 65536)
_PAGES_PER_REPORT = 4096


@dataclass(slots=True)
class FoundLeaf:
    """`end` is where the next leaf began, if a branch says so. `is_linked` if the newest tree leads to the leaf."""

    source: PageSource
    offset: int
    size: int
    first: bytes
    last: bytes
    end: bytes = b""
    is_linked: bool = False


class Copy(NamedTuple):
    """One copy of a record. `offset` is where its data starts in the leaf's file."""

    data: bytes
    leaf: FoundLeaf
    offset: int


class FoundRecord(NamedTuple):
    position: bytes
    copies: list[Copy]
    is_compacted: bool


@dataclass
class Scan:
    leaves: list[FoundLeaf] = field(default_factory=list)

    @property
    def revision(self) -> int:
        return max((int.from_bytes(each.last[:8]) for each in self.leaves), default=0)

    def add(self, source: PageSource, on_progress: Callable[[float], None] = lambda _: None) -> None:
        size = _page_size(source)
        leaves: dict[int, FoundLeaf] = {}
        branches: dict[int, list[pages.Child]] = {}
        for page_id, data in _whole_pages(source, size, on_progress):
            _, flags, count, _ = pages.HEADER.unpack_from(data)
            with suppress(DamagedError):  # `holes` shows what is lost with a page
                if flags == pages.BRANCH:
                    branches[page_id] = pages.branch_children(data, page_id, count, b"", None)
                    continue
                elements = pages.leaf_elements(data, page_id, count, b"", None, 0)
                if all(_is_record(data, *each) for each in elements):
                    leaves[page_id] = FoundLeaf(source, page_id * size, len(data), elements[0][0], elements[-1][0])
        for children in branches.values():
            for child in children[:-1]:
                _mark_end(child, branches, leaves)
        for page_id in _linked_pages(source) & leaves.keys():
            leaves[page_id].is_linked = True
        self.leaves += leaves.values()

    def holes(self) -> Iterator[range]:
        """Yield the revisions that no leaf spans, oldest first. They may have had live records."""
        reached = 2  # the first write
        for leaf in sorted(self.leaves, key=lambda each: each.first):
            if hole := range(reached, int.from_bytes(leaf.first[:8])):
                yield hole
            reached = max(reached, int.from_bytes(leaf.last[:8]) + 1, int.from_bytes(leaf.end[:8]))

    def records(self, on_progress: Callable[[float], None] = lambda _: None) -> Iterator[FoundRecord]:
        """Yield each record once, newest first. Only overlapping leaves are in memory together."""
        firsts = sorted(each.first for each in self.leaves)
        lasts = sorted(each.last + b"\xff" for each in self.leaves)
        ends = sorted(each.end or each.last + b"\xff" for each in self.leaves)
        leaves = sorted(self.leaves, key=lambda each: each.last, reverse=True)
        pending: defaultdict[bytes, list[Copy]] = defaultdict(list)
        for done, leaf in enumerate(leaves, 1):
            data = leaf.source.read(leaf.offset, leaf.size)
            for position, start, end in pages.leaf_elements(data, 0, pages.HEADER.unpack_from(data)[2], b"", None, 0):
                pending[position].append(Copy(data[start:end], leaf, leaf.offset + start))
            upcoming = leaves[done].last if done < len(leaves) else b""
            for position in sorted((each for each in pending if each > upcoming), reverse=True):
                copies = pending.pop(position)
                # A free branch may point to a page that has been reused, so it cannot overrule the tree.
                bounds = lasts if any(each.leaf.is_linked for each in copies) else ends
                spanning = bisect_right(firsts, position) - bisect_right(bounds, position)
                yield FoundRecord(position, copies, spanning > len(copies))
            if done % _PAGES_PER_REPORT == 0:
                on_progress(done / len(leaves))


def _page_size(source: PageSource) -> int:
    """Without a meta page, it is the size at which the most pages start with their own id."""
    if metas := valid_metas(source):
        return metas[0].page_size

    def matches(size: int) -> int:
        return sum(_starts_page(source, each, size) for each in range(2, min(source.size // size, 1024)))

    return max(_USUAL_PAGE_SIZES, key=matches)


def _starts_page(source: PageSource, page_id: int, size: int) -> bool:
    return int.from_bytes(source.read(page_id * size, 8), "little") == page_id


def _whole_pages(source: PageSource, size: int, on_progress: Callable[[float], None]) -> Iterator[tuple[int, bytes]]:
    """Yield the leaves and branches, except those whose overflow has been reused for another page."""
    total = source.size // size
    for page_id in range(2, total):
        if page_id % _PAGES_PER_REPORT == 0:
            on_progress(page_id / total)
        header_id, flags, count, overflow = pages.HEADER.unpack(source.read(page_id * size, pages.HEADER_BYTES))
        if header_id != page_id or flags not in (pages.LEAF, pages.BRANCH) or not count:
            continue
        if page_id + overflow >= total or overflow * size >= MAX_PAGE_BYTES:
            continue
        if not any(_starts_page(source, page_id + each, size) for each in range(1, overflow + 1)):
            yield page_id, source.read(page_id * size, (overflow + 1) * size)


def _is_record(data: bytes, position: bytes, start: int, end: int) -> bool:
    if not is_revision_key(position):
        return False
    if start == end:  # a revision bump
        return True
    key, modified, _, _ = read_key_value(data, start, end)
    return bool(key) and (len(position) == TOMBSTONE_KEY_BYTES or modified == int.from_bytes(position[:8]))


def _mark_end(child: pages.Child, branches: dict[int, list[pages.Child]], leaves: dict[int, FoundLeaf]) -> None:
    """Pass a child's upper bound down to its last leaf."""
    page_id, low, high = child
    for _ in range(MAX_DEPTH):
        children: Sequence[pages.Child] = branches.get(page_id, ())
        if not children or children[0][1] != low:
            break
        page_id, low, _ = children[-1]
    leaf = leaves.get(page_id)
    if leaf and high and is_revision_key(high) and leaf.first == low and leaf.last < high:
        leaf.end = max(leaf.end, high)


def _linked_pages(source: PageSource) -> set[int]:
    """Follow the newest commit, unless most of its tree is lost."""
    linked: set[int] = set()
    for commit in commits(source):
        with suppress(DamagedError):  # the other commit may have a root
            found = {each.page_id for each in BoltFile(commit).intact_leaves(b"key")}
            if len(found) > 2 * len(linked):
                linked = found
    return linked
