"""Every state between a base and the end of a write-ahead log, or within the history that a snapshot still has."""

from array import array
from bisect import bisect_right
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from tempfile import TemporaryFile
from typing import BinaryIO, Self

from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.events import Event, record_key
from holdfast.formats.snapshot.head import read_head, read_head_and_compaction
from holdfast.formats.snapshot.merge import merged_pages
from holdfast.formats.snapshot.record import TOMBSTONE_KEY_BYTES, main_revision
from holdfast.formats.snapshot.seen import SeenKeys
from holdfast.formats.snapshot.source import FileSource, PageSource
from holdfast.formats.snapshot.trailer import TRAILER_BYTES
from holdfast.formats.snapshot.writer import DatabasePages, Record, write_pages
from holdfast.formats.wal.alignment import UnprovenError, claimed_index, find_meeting, prepare
from holdfast.formats.wal.log import MemberLog
from holdfast.formats.wal.playback import play, recall_alarms
from holdfast.formats.wal.requests import UnknownRequestError
from holdfast.formats.wal.store import Store


@dataclass(frozen=True)
class History:
    """`count` events lead from `base`, at revision `first`, to `last`. `event` returns one by its number.

    The cluster is known to have had the states up to `certain`. `ending` says why later writes could not be replayed.
    """

    base: PageSource
    first: int
    last: int
    certain: int
    count: int
    event: Callable[[int], Event]
    lease_ttls: Mapping[int, int] = field(default_factory=dict)
    ending: str = ""

    @classmethod
    def of_snapshot(cls, base: PageSource) -> Self:
        revision, events = read_head(base).revision, list[Event]()
        return cls(base, revision, revision, revision, 0, events.__getitem__)

    def events(self, after: int, last: int, wanted: Callable[[bytes], bool] | None = None) -> Iterator[Event]:
        """Yield the events of the revisions (`after`, `last`], oldest first, for the keys that are `wanted`."""
        return map(self.event, self.numbers(after, last, wanted))

    def numbers(self, after: int, last: int, wanted: Callable[[bytes], bool] | None = None) -> Iterator[int]:
        numbers = range(self._count_to(after), self._count_to(last))
        return (each for each in numbers if wanted is None or wanted(self._keys[each]))

    def pages(self, revision: int) -> DatabasePages:
        """Return the database at a revision."""
        newest_first = map(self.event, reversed(range(self._count_to(revision))))
        return merged_pages(self.base, newest_first, revision, self.lease_ttls)

    def _count_to(self, revision: int) -> int:
        return bisect_right(range(self.count), revision, key=lambda number: self.event(number).revision)

    @cached_property
    def _keys(self) -> list[bytes]:
        """Each event's key, so that several searches read the values only once."""
        shared: dict[bytes, bytes] = {}
        return [shared.setdefault(key := self.event(number).key, key) for number in range(self.count)]


def require_reach(base: PageSource, log: MemberLog) -> None:
    """Raise UnprovenError unless the log has the snapshot's last entry. This reads only a few of its pages."""
    if not log.runs:
        raise UnprovenError("has no readable entry")
    claimed_index(base, read_head(base), log.runs[-1])


@contextmanager
def replayed_history(base: PageSource, log: MemberLog, work_dir: Path | None) -> Iterator[History]:
    """Replay a log onto a snapshot. The log of a running member may end anywhere. Raises UnprovenError."""
    require_reach(base, log)
    run = log.runs[-1]
    meeting = find_meeting(base, read_head(base), run)
    with TemporaryFile(dir=work_dir) as spool:
        store = Store(base, spool)
        try:
            prepare(store, run, meeting)
            if store.saves_index_late:
                recall_alarms(store, run, meeting.last)
        except UnknownRequestError as error:
            raise UnprovenError(f"has {error}, which Holdfast cannot replay") from error
        played = play(store, run, range(meeting.last + 1, run.last + 1))
        store.finish()
        undoubted, doubt = played.doubt()
        last = undoubted if doubt else store.revision
        yield History(
            base=base,
            first=store.head.revision,
            last=last,
            certain=min(last, played.committed_revision),
            count=store.event_count,
            event=store.event,
            lease_ttls=store.lease_ttls,
            ending=doubt or played.stop or run.ending,
        )


@contextmanager
def back_to_compaction(history: History, work_dir: Path | None) -> Iterator[History]:
    """Extend a history backwards by the revisions that its base has kept since etcd's last compaction."""
    first = max(read_head_and_compaction(history.base)[1].latest, 1)
    with TemporaryFile(dir=work_dir) as spool, TemporaryFile(dir=work_dir) as file:
        kept = _KeptEvents(spool)
        write_pages(file, DatabasePages(kept.split_off(history.base, first), revision=first, base=history.base))
        file.flush()
        count = len(kept)

        def event(number: int) -> Event:
            return kept.newest(count - 1 - number) if number < count else history.event(number - count)

        base = FileSource(file.fileno(), file.seek(0, 2) - TRAILER_BYTES)
        yield replace(history, base=base, first=first, count=count + history.count, event=event)


class _KeptEvents:
    """A database's newest records, in a temporary file: an etcd that nothing compacts has gigabytes of them."""

    def __init__(self, spool: BinaryIO) -> None:
        self._spool, self._offsets = spool, array("Q", [0])

    def __len__(self) -> int:
        return len(self._offsets) - 1

    def split_off(self, database: PageSource, revision: int) -> Iterator[Record]:
        """Keep the records after a revision, and yield the live ones at that revision, newest first."""
        is_new = SeenKeys().add
        for data, elements in BoltFile(database).leaves(b"key"):
            for position, start, end in reversed(elements):
                record, main = data[start:end], main_revision(position)
                if main > revision:
                    size = self._spool.write(position.ljust(TOMBSTONE_KEY_BYTES) + record)
                    self._offsets.append(self._offsets[-1] + size)
                elif is_new(record_key(record)) and (len(position) != TOMBSTONE_KEY_BYTES or main == revision):
                    yield position, record

    def newest(self, number: int) -> Event:
        self._spool.seek(self._offsets[number])
        data = self._spool.read(self._offsets[number + 1] - self._offsets[number])
        position, record = data[:TOMBSTONE_KEY_BYTES], data[TOMBSTONE_KEY_BYTES:]
        return Event(int.from_bytes(position[:8]), int.from_bytes(position[9:17]), position.endswith(b"t"), record)
