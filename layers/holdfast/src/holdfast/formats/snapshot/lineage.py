"""Decide from their records whether two states of an etcd belong to one history.

Nothing else shows it. A member that runs on from older data, as after `--force-new-cluster` or from a disk image, keeps
all ids and uses the same revisions again. But within one history, a revision always stands for the same change.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial
from itertools import islice
from typing import Self

from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.events import record_key, revision_key
from holdfast.formats.snapshot.head import read_head
from holdfast.formats.snapshot.record import TOMBSTONE_KEY_BYTES, main_revision
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.snapshot.writer import Record

# How many records of each state are compared. Each one of a large database may cost a download of 4 MB.
_FEW_RECORDS, _MANY_RECORDS = 16, 20_000
# A new API server uses its first revisions for objects with random UIDs, and many of those never change again.
_FIRST_REVISIONS, _FIRST_RECORDS = 100, 8


class Lineage(Enum):
    SAME = auto()  # the state with the higher revision has all writes of the other
    DIVERGED = auto()  # each has writes that the other lacks
    UNRELATED = auto()  # they differ from the start, as after a wipe
    UNKNOWN = auto()  # the records agree, but a compaction has removed those that would prove it


@dataclass(frozen=True)
class RecordedState:
    """`records` yields the records up to a revision, newest first.

    A state `is_partial` if it was compacted beyond `revision`, so that it may lack keys which it had then.
    """

    revision: int
    records: Callable[[int], Iterator[Record]]
    is_partial: bool = False
    is_large: bool = False

    @classmethod
    def of(cls, database: PageSource) -> Self:
        """Raises DamagedError."""
        return cls(read_head(database).revision, partial(records_up_to, database))


def records_up_to(database: PageSource, revision: int) -> Iterator[Record]:
    """Yield a database's records, newest first, without reading the pages of later ones. Raises DamagedError."""
    end = revision_key(revision + 1)
    for data, elements in BoltFile(database).leaves(b"key", before=end):
        for position, start, stop in reversed(elements):
            if position < end and start < stop:  # a revision bump leaves an empty record
                yield position, data[start:stop]


def compare_lineage(one: RecordedState, other: RecordedState) -> Lineage:
    """Compare the states at the lower of their revisions. Raises the errors of reading either."""
    lower, higher = sorted((one, other), key=lambda each: each.revision)
    revision = lower.revision
    if revision <= 1:  # an etcd without any writes
        return Lineage.SAME
    newest = next(higher.records(revision), None)
    if newest is None:
        return Lineage.UNKNOWN
    shares_end = main_revision(newest[0]) == revision and newest == next(lower.records(revision), None)
    limit = _MANY_RECORDS
    if shares_end or lower.is_large or higher.is_large:
        revision, limit = main_revision(newest[0]), _FEW_RECORDS
    if _contradicts(_Window(higher, revision, limit), _Window(lower, revision, limit)):
        return Lineage.DIVERGED if _share_start(lower, higher) else Lineage.UNRELATED
    return Lineage.SAME if shares_end else Lineage.UNKNOWN


class _Window:
    """A state's last records up to a revision: a digest for each position, and the newest position of each key."""

    def __init__(self, state: RecordedState, revision: int, limit: int) -> None:
        self.digests: dict[bytes, int] = {}
        self.newest: dict[bytes, bytes] = {}
        for position, data in islice(state.records(revision), limit):
            self.digests[position[: TOMBSTONE_KEY_BYTES - 1]] = hash(data)
            self.newest.setdefault(record_key(data), position)
        self._is_partial = state.is_partial
        self._start = min(self.digests) if len(self.digests) == limit else b""

    def would_have(self, position: bytes) -> bool:
        """Return whether a key's newest record must be here. A compaction keeps it, unless it is a deletion."""
        return not self._is_partial and position >= self._start and len(position) != TOMBSTONE_KEY_BYTES


def _contradicts(higher: _Window, lower: _Window) -> bool:
    if any(lower.digests.get(position, digest) != digest for position, digest in higher.digests.items()):
        return True
    return any(
        lower.newest.get(key) != position
        for key, position in higher.newest.items()
        if key in lower.newest or lower.would_have(position)
    )


def _share_start(one: RecordedState, other: RecordedState) -> bool:
    ours, theirs = (_Window(each, _FIRST_REVISIONS, _MANY_RECORDS).digests for each in (one, other))
    return all(ours[position] == theirs[position] for position in sorted(ours.keys() & theirs)[:_FIRST_RECORDS])
