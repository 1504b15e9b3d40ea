"""Read the polls and Leases that date a timeline's revisions."""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime, timedelta
from functools import cached_property

from holdfast.common.log_keys import parse_timeline_id
from holdfast.continuous.log import Log
from holdfast.continuous.rules.clock import Interval, Renewal, interval_between
from holdfast.continuous.rules.ranges import Span
from holdfast.continuous.rules.rollups import undone_segments
from holdfast.errors import DamagedError
from holdfast.formats.kubernetes.stored import StoredObject, encryption_of
from holdfast.formats.snapshot.events import Event
from holdfast.formats.wal.history import History
from holdfast.models.continuous import LogFile, Poll

_CONTROL_PLANE_LEASES = b"/leases/kube-system/"
_KEY_PRECISION = timedelta(milliseconds=1)
_MAX_CATCH_UP = timedelta(hours=1)
# About a minute apart, like captures. Decoding every renewal would take longer than the replay.
_RENEWALS_PER_POLL = 64
_MAX_WRITE_TIME = timedelta(seconds=5)


class LogClock:
    """Dates the revisions of one span. Each answer reads a few headers and the events between two polls."""

    def __init__(self, log: Log, span: Span) -> None:
        self._log, self._span = log, span
        self._intervals: dict[tuple[Poll, Poll], Interval] = {}

    def interval_at(self, moment: datetime) -> Interval:
        """Return the interval between the polls before and after a time. A range's end names its last poll."""
        return self._between(
            bisect_left(self._files, moment, key=lambda file: file.until),
            lambda poll: poll.finished_at <= moment or timedelta() <= poll.started_at - moment < _KEY_PRECISION,
            lambda poll: poll.started_at >= moment,
        )

    def interval_of(self, revision: int) -> Interval:
        """Return the interval in which a revision was written."""
        index = bisect_left(self._files, revision, key=lambda file: file.last)
        return self._between(index, lambda poll: poll.revision < revision, lambda poll: poll.revision >= revision)

    def time_of(self, revision: int) -> datetime:
        """Return when a revision was written, or a slightly earlier time."""
        return self.interval_of(revision).time_of(revision)

    @cached_property
    def _files(self) -> list[LogFile]:
        """The span's files, oldest first. `open_log` has left out the segments that a roll-up replaces."""
        span = self._span
        inside = [
            file
            for file in self._log.files
            if file.kind != "mismatch" and file.last >= span.after and file.after <= span.last
        ]
        return sorted(set(inside) - undone_segments(inside), key=lambda file: (file.last, file.until, file.key))

    def _between(self, index: int, opens: Callable[[Poll], bool], closes: Callable[[Poll], bool]) -> Interval:
        """Search from a file in both directions for the nearest polls. A capture that fell behind records none."""
        span, files = self._span, self._files
        earlier = (poll for file in reversed(files[: index + 1]) for poll in reversed(self._polls(file)))
        later = (poll for file in files[index:] for poll in self._polls(file))
        start, end = parse_timeline_id(span.timeline)[0], span.until + _MAX_CATCH_UP
        return self._interval(
            next(filter(opens, earlier), Poll(revision=span.after, started_at=start, finished_at=start)),
            next(filter(closes, later), Poll(revision=span.last, started_at=end, finished_at=end)),
        )

    def _polls(self, file: LogFile) -> list[Poll]:
        return sorted(self._log.open(file).header.polls, key=lambda poll: (poll.revision, poll.started_at))

    def _interval(self, opening: Poll, closing: Poll) -> Interval:
        if (opening, closing) not in self._intervals:
            after, last = max(opening.revision, self._span.after), min(closing.revision, self._span.last)
            events = self._log.events(after, last, _is_clock)
            self._intervals[opening, closing] = interval_between(opening, closing, list(_renewals(events)))
        return self._intervals[opening, closing]


class LeaseClock:
    """Like `LogClock`, for a replayed write-ahead log. That has no polls, so some of the renewals take their place.

    `start` and `end` are times before and after the history, if the caller knows them.
    """

    def __init__(self, history: History, start: datetime | None, end: datetime | None) -> None:
        self._history = history
        self._intervals: dict[tuple[int, int], Interval] = {}
        numbers = [*history.numbers(history.first, history.last, _is_clock)]
        polls: list[Poll] = []
        for each in _renewals(map(history.event, sorted({*numbers[::_RENEWALS_PER_POLL], *numbers[-1:]}))):
            if (polls[-1].started_at if polls else start or each.at) <= each.at <= (end or each.at):
                polls.append(Poll(revision=each.revision, started_at=each.at, finished_at=each.at + _MAX_WRITE_TIME))
        self.is_running = bool(polls)
        self.start = start or (polls[0].started_at if polls else datetime.fromtimestamp(0, UTC))
        self.end = end or (polls[-1].finished_at if polls else self.start)
        self._polls = [
            Poll(revision=history.first, started_at=self.start, finished_at=self.start),
            *polls,
            Poll(revision=history.last, started_at=self.end, finished_at=self.end + _MAX_WRITE_TIME),
        ]

    def interval_at(self, moment: datetime) -> Interval:
        opening = bisect_right(self._polls, moment, key=lambda poll: poll.finished_at) - 1
        return self._between(opening, bisect_left(self._polls, moment, key=lambda poll: poll.started_at))

    def interval_of(self, revision: int) -> Interval:
        closing = bisect_left(self._polls, revision, key=lambda poll: poll.revision)
        return self._between(closing - 1, closing)

    def time_of(self, revision: int) -> datetime:
        return self.interval_of(revision).time_of(revision)

    def _between(self, first: int, last: int) -> Interval:
        if (first, last) not in self._intervals:
            opening, closing = self._polls[max(first, 0)], self._polls[min(last, len(self._polls) - 1)]
            events = self._history.events(opening.revision, closing.revision, _is_clock)
            self._intervals[first, last] = interval_between(opening, closing, list(_renewals(events)))
        return self._intervals[first, last]


def _is_clock(key: bytes) -> bool:
    return _CONTROL_PLANE_LEASES in key


def _renewals(events: Iterable[Event]) -> Iterator[Renewal]:
    """Yield the writes that have a readable renewTime. The precision of the result shows how many there were."""
    for event in events:
        if event.deleted or encryption_of(event.value):
            continue
        try:
            at = datetime.fromisoformat(
                StoredObject(event.key, event.revision, event.value).decoded()[0]["spec"]["renewTime"]
            )
        except DamagedError, KeyError, TypeError, ValueError:
            continue
        if at.tzinfo:
            yield Renewal(event.revision, event.key, at)
