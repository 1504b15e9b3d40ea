"""Piece an exact base together from the intact parts of damaged databases.

A database has every state since its last compaction. So it is enough that the members' trees together lead to all
leaves up to the first such state that the log continues. The damage of a power cut is usually in later leaves.
"""

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from typing import BinaryIO, NamedTuple

from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.head import read_compaction
from holdfast.formats.snapshot.page import HEADER, leaf_elements
from holdfast.formats.snapshot.record import TOMBSTONE_KEY_BYTES, main_revision, read_key_value
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.snapshot.writer import DatabasePages, Record, write_pages
from holdfast.formats.wal.alignment import PUTS_AS_PROOF
from holdfast.formats.wal.writes import Writes, digest_of


class _Piece(NamedTuple):
    """A leaf that has all records from `low` to before `high`."""

    low: bytes
    high: bytes
    source: PageSource
    offset: int
    size: int

    def records(self) -> list[Record]:
        data = self.source.read(self.offset, self.size)
        elements = leaf_elements(data, 0, HEADER.unpack_from(data)[2], b"", None, 0)
        return [(position, data[start:end]) for position, start, end in elements if position >= self.low]


class Tree:
    """What is left of one commit of a database. Raises DamagedError if its small buckets cannot be read."""

    def __init__(self, source: PageSource) -> None:
        bolt = BoltFile(source)
        self.source = source
        self.small = bolt.small_buckets()
        self.compaction = read_compaction(self.small.get(b"meta", {}))
        self._pieces = [
            _Piece(
                each.low,
                each.high or each.elements[-1][0] + b"\xff",
                source,
                each.page_id * bolt.meta.page_size,
                each.size,
            )
            for each in bolt.intact_leaves(b"key")
            if each.page_id and each.elements
        ]

    def piece_from(self, position: bytes) -> _Piece | None:
        after = bisect_right(self._pieces, position, key=lambda each: each.low)
        if after and position < self._pieces[after - 1].high:
            return self._pieces[after - 1]._replace(low=position)
        return None

    def has_records_before(self, position: bytes) -> bool:
        return bool(self._pieces) and self._pieces[0].records()[0][0] < position

    def fits(self, other: "Tree") -> bool:
        """After different compactions, one tree could supply a deleted key, and the other lack its tombstone."""
        is_settled = self.compaction.scheduled <= self.compaction.finished
        has_same_members = self.small.get(b"members") == other.small.get(b"members")
        return is_settled and has_same_members and self.compaction == other.compaction


def write_patchwork(file: BinaryIO, tree: Tree, others: Sequence[Tree], writes: Writes) -> bool:
    """Write a snapshot with the leaves of `tree`, and those of `others` in its holes. Return whether that was possible.

    Raises DamagedError.
    """
    if writes.alarms or tree.small.get(b"alarm"):  # the alarms at an earlier revision are unknown
        return False
    trees = [tree, *filter(tree.fits, others)]
    pieces = list(_from_the_start(trees))
    cut = _find_cut(pieces, tree.compaction.latest, writes)
    if not cut:
        return False
    # A root that never reached the disk can leave an old inner page in its place, which looks like a whole tree.
    first, _ = pieces[0].records()[0]
    if any(each.has_records_before(first) for each in trees):
        return False
    records = (each for piece in reversed(pieces) for each in reversed(piece.records()) if each[0] <= cut)
    leases = {b"lease": tree.small.get(b"lease", {})}
    write_pages(file, DatabasePages(records, revision=main_revision(cut), base=tree.source, added=leases))
    return True


def _from_the_start(trees: Sequence[Tree]) -> Iterator[_Piece]:
    position = b""
    while piece := next(filter(None, (each.piece_from(position) for each in trees)), None):
        yield piece
        position = piece.high


def _find_cut(pieces: Sequence[_Piece], compacted: int, writes: Writes) -> bytes:
    """Return an early record since the compaction that only one entry can have made, and that follows no gap."""
    cut, matches, reached = b"", 0, max(compacted, 1)
    for position, data in (each for piece in pieces for each in piece.records()):
        revision = main_revision(position)
        if revision > reached + 1 or matches == PUTS_AS_PROOF:
            break
        reached = max(reached, revision)
        if revision < compacted or len(position) == TOMBSTONE_KEY_BYTES:
            continue
        key, _, start, end = read_key_value(data, 0, len(data))
        write = writes.by_digest.get(digest_of(key, data[start:end]))
        if write and write.is_plain:
            cut, matches = position, matches + 1
    return cut
