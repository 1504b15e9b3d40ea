"""All timelines of a cluster's log, opened for one query."""

from collections import deque
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property
from itertools import batched, groupby
from typing import NamedTuple

from holdfast.catalogue.signing import load_signed
from holdfast.common.timeouts import MAX_LAG
from holdfast.continuous.clock import LogClock
from holdfast.continuous.log import Log, open_log, read_state, recheck_listing
from holdfast.continuous.rules.ranges import Span, covering_files, log_spans
from holdfast.continuous.rules.recoverable import Recoverable, StoredLog, find_recoverable
from holdfast.continuous.rules.timeline_text import ranges_with
from holdfast.continuous.timeline import Trust, read_stored_log
from holdfast.errors import PermanentError, RefusedError
from holdfast.formats.snapshot.events import Event
from holdfast.models.continuous import CaptureState, LogBase, LogFile, LogRange, Timeline
from holdfast.runs.services import Services

UNREADABLE = ("log_damaged", "log_unsigned")
_SEGMENTS_PER_BATCH = 10


class Batch(NamedTuple):
    """The wanted events after revision `after`, newest first. All of them were written before `until`."""

    after: int
    until: datetime
    events: list[Event]


class Part(NamedTuple):
    """The wanted events of a roll-up or a few segments, oldest first. They are read as they are consumed."""

    until: datetime
    events: Iterator[Event]


class Skipped(NamedTuple):
    """The revisions (`after`, `last`] of a timeline, which a search could not read."""

    timeline: str
    after: int
    last: int
    error: PermanentError


@dataclass
class ClusterLog:
    """`allow` has the operator's overrides. `on_progress` is called during long searches, and may raise to end them."""

    services: Services
    cluster_id: str
    allow: Collection[str] = ()
    on_progress: Callable[[], None] = lambda: None
    rechecks_damage: bool = True  # False for callers that may not read the log's files
    _logs: dict[str, Log] = field(default_factory=dict, init=False)
    _clocks: dict[tuple[str, int], LogClock] = field(default_factory=dict, init=False)

    @cached_property
    def _state(self) -> tuple[CaptureState | None, PermanentError | None]:
        return read_state(self.services, self.cluster_id)

    @property
    def state_error(self) -> PermanentError | None:
        """Why the capture state cannot be read. The ranges then end at the last signature."""
        return self._state[1]

    @cached_property
    def stored(self) -> StoredLog:
        services, cluster_id = self.services, self.cluster_id
        trust = Trust(services.signing, self._state[0], self.allow)
        listing = recheck_listing(services.reader, services.signing, cluster_id) if self.rechecks_damage else None
        # An unsigned base can still be read. The merge refuses it, and names the override.
        return replace(read_stored_log(services.reader, cluster_id, trust, listing), unsigned_bases=())

    @cached_property
    def recoverable(self) -> Recoverable:
        return find_recoverable(self.stored)

    @cached_property
    def files(self) -> list[LogFile]:
        return list(self.recoverable.captured)

    @cached_property
    def backups(self) -> list[LogBase]:
        """The verified backups since the start of the log, newest first, whether or not a range has them."""
        return list(self.stored.bases)

    @cached_property
    def timeline(self) -> Timeline:
        return self.recoverable.timeline

    @cached_property
    def spans(self) -> list[Span]:
        """What was captured. Unlike the ranges, this includes unsigned revisions, so that a search cannot miss them."""
        return log_spans(self.files)

    @cached_property
    def _authentic_spans(self) -> list[Span]:
        return log_spans(self.recoverable.authentic)

    @property
    def stopped_at(self) -> datetime | None:
        """The time of the last capture, if captures are paused, off or failing."""
        until = max((span.until for span in self.spans), default=None)
        return until if until and self.services.clock() - until > MAX_LAG else None

    def log(self, timeline: str) -> Log:
        if timeline not in self._logs:
            self._logs[timeline] = open_log(self.services, self.cluster_id, timeline, self.allow)
        return self._logs[timeline]

    def range_of(self, timeline: str, revision: int) -> LogRange | None:
        return next((each for each in ranges_with(self.timeline, revision) if each.timeline == timeline), None)

    def clock(self, timeline: str, revision: int) -> LogClock:
        """Return the clock of the span that has this revision."""
        spans = (*self._authentic_spans, *self.spans)
        span = next(each for each in spans if each.timeline == timeline and each.after <= revision <= each.last)
        return self._clocks.setdefault((timeline, span.after), LogClock(self.log(timeline), span))

    def time_of(self, timeline: str, revision: int) -> datetime:
        return self.clock(timeline, revision).time_of(revision)

    def base(self, found: LogRange, revision: int) -> LogBase:
        """Return the newest base for a revision whose signature is not invalid; a signed one, if there is any.

        Raises RefusedError `manifest_signature_invalid` if there is none.
        """
        unsigned: list[LogBase] = []
        refusals: list[RefusedError] = []
        for base in (each for each in reversed(found.bases) if each.revision <= revision):
            try:
                if load_signed(self.services, self.cluster_id, base.backup_id).signature != "missing":
                    return base
            except RefusedError as error:
                refusals.append(error)
            else:
                unsigned.append(base)
        if not unsigned:
            raise refusals[0]
        return unsigned[0]

    def search(
        self,
        timeline: str,
        after: int,
        last: int,
        wanted: Callable[[bytes], bool],
        on_skip: Callable[[Skipped], None] | None = None,
        limit: int | None = None,
    ) -> Iterator[Batch]:
        """Search (`after`, `last`] backwards for the events of some keys, a roll-up or a few segments at a time.

        With `on_skip`, a damaged or unsigned file is reported to it instead of ending the search. With `limit`, a
        batch has only that many of its newest events.
        """
        for batch in self._batches(timeline, after, last):
            (newest, _, _), (_, low, _) = batch[0], batch[-1]
            yield Batch(low, newest.until, self._read(batch, wanted, on_skip, limit))

    def scan(self, timeline: str, after: int, last: int, wanted: Callable[[bytes], bool]) -> Iterator[Part]:
        """Search backwards like `search`, but without holding the events of a batch in memory."""
        for batch in self._batches(timeline, after, last):
            self.on_progress()
            (newest, _, high), (_, low, _) = batch[0], batch[-1]
            yield Part(newest.until, self.log(timeline).events(low, high, wanted))

    def _batches(self, timeline: str, after: int, last: int) -> Iterator[Sequence[tuple[LogFile, int, int]]]:
        log = self.log(timeline)
        for kind, files in groupby(reversed(covering_files(log.files, after, last)), lambda each: each[0].kind):
            for batch in batched(files, 1 if kind == "rollup" else _SEGMENTS_PER_BATCH, strict=False):
                yield batch
                if kind == "rollup":  # a log can have thousands
                    log.forget(batch[0][0])

    def _read(
        self,
        batch: Sequence[tuple[LogFile, int, int]],
        wanted: Callable[[bytes], bool],
        on_skip: Callable[[Skipped], None] | None,
        limit: int | None,
    ) -> list[Event]:
        self.on_progress()
        (newest, _, high), (_, low, _) = batch[0], batch[-1]
        try:
            return list(reversed(deque(self.log(newest.timeline).events(low, high, wanted), limit)))
        except PermanentError as error:
            if on_skip is None or error.code not in UNREADABLE:
                raise
            if len(batch) > 1:
                return [event for each in batch for event in self._read([each], wanted, on_skip, limit)][:limit]
            on_skip(Skipped(newest.timeline, low, high, error))
            return []
