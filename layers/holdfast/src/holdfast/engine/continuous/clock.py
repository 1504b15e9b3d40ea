"""Read the polls and Leases that date a timeline's revisions."""

from bisect import bisect_left
from collections.abc import Iterable, Iterator
from datetime import datetime
from functools import cached_property

from holdfast.engine.continuous.log import Log
from holdfast.errors import DamagedError
from holdfast.etcd.format.events import Event
from holdfast.models.continuous import LogFile, Poll
from holdfast.objects.stored import StoredObject, encryption_of
from holdfast.planning.continuous.clock import Interval, Renewal, interval_between
from holdfast.planning.continuous.ranges import Span

_CONTROL_PLANE_LEASES = b"/leases/kube-system/"


class LogClock:
    """Dates the revisions of one span. Each answer reads a few headers and the events between two polls."""

    def __init__(self, log: Log, span: Span) -> None:
        self._log, self._span = log, span
        self._intervals: dict[tuple[Poll, Poll], Interval] = {}

    def interval_at(self, moment: datetime) -> Interval:
        """Return the interval between the polls before and after a time."""
        polls = self._polls(bisect_left(self._files, moment, key=lambda file: file.until))
        opening = next((poll for poll in reversed(polls) if poll.finished_at <= moment), polls[0])
        return self._interval(opening, next((poll for poll in polls if poll.started_at >= moment), polls[-1]))

    def interval_of(self, revision: int) -> Interval:
        """Return the interval in which a revision was written."""
        polls = self._polls(bisect_left(self._files, revision, key=lambda file: file.last))
        opening = next((poll for poll in reversed(polls) if poll.revision < revision), polls[0])
        return self._interval(opening, next((poll for poll in polls if poll.revision >= revision), polls[-1]))

    def time_of(self, revision: int) -> datetime:
        """Return when a revision was written, or a slightly earlier time."""
        return self.interval_of(revision).time_of(revision)

    @cached_property
    def _files(self) -> list[LogFile]:
        """The span's files, oldest first, without the segments that a roll-up has replaced."""
        span = self._span
        inside = [
            file
            for file in self._log.files
            if file.kind != "mismatch" and file.last >= span.after and file.after <= span.last
        ]
        rollups = [file for file in inside if file.kind == "rollup"]
        rolled_until = max((file.until for file in rollups), default=None)

        def is_replaced(file: LogFile) -> bool:
            if file.kind == "rollup" or rolled_until is None or file.until > rolled_until:
                return False
            return any(
                each.after <= file.after and file.last <= each.last and file.until <= each.until for each in rollups
            )

        return sorted((file for file in inside if not is_replaced(file)), key=lambda file: (file.last, file.until))

    def _polls(self, index: int) -> list[Poll]:
        """Return the polls of a file and the two before it, oldest first. A poll may span the end of its file."""
        index = min(index, len(self._files) - 1)
        polls: set[Poll] = set()
        for file in self._files[max(index - 2, 0) : index + 1]:
            header = self._log.open(file).header
            polls.update(header.polls or [Poll(revision=file.last, started_at=file.until, finished_at=file.until)])
        return sorted(polls, key=lambda poll: (poll.revision, poll.started_at))

    def _interval(self, opening: Poll, closing: Poll) -> Interval:
        if (opening, closing) not in self._intervals:
            after, last = max(opening.revision, self._span.after), min(closing.revision, self._span.last)
            events = self._log.events(after, last, lambda key: _CONTROL_PLANE_LEASES in key)
            self._intervals[opening, closing] = interval_between(opening, closing, list(_renewals(events)))
        return self._intervals[opening, closing]


def _renewals(events: Iterable[Event]) -> Iterator[Renewal]:
    """Yield the writes that have a readable renewTime. The precision of the result shows how many there were."""
    for event in events:
        if event.deleted or encryption_of(event.value):
            continue
        try:
            at = datetime.fromisoformat(
                StoredObject(event.key, event.revision, event.value).decoded()[0]["spec"]["renewTime"]
            )
        except (DamagedError, KeyError, TypeError, ValueError):
            continue
        if at.tzinfo:
            yield Renewal(event.revision, event.key, at)
