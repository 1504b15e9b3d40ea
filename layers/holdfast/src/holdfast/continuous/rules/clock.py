"""Map times to revisions and back. etcd records no times, so they come from the captures' polls and from Leases.

A poll is exact but rare. Between two polls, the Leases in kube-system act as a clock: the control plane renews them
every two seconds, and each renewal stores its time. Every estimate errs early, so that a point never includes a write
that came after the requested time.

`--at 14:09:30` normally gives you a revision from 14:09:27 or later; with encrypted Leases or wrong clocks, from up to
a capture interval earlier. The output says how many seconds of writes may be missing. The point is late only in two
cases: if a node's clock is a few seconds slow, and, without Leases, in the first capture interval of a range.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import pairwise
from typing import NamedTuple

from holdfast.models.continuous import Poll

# How far a renewal's time may lie outside the polls around it before its node's clock counts as wrong.
_MAX_SKEW = timedelta(seconds=2)
_USUAL_DELAY, _UNKNOWN_DELAY, _MAX_DELAY = timedelta(seconds=0.25), timedelta(seconds=1), timedelta(seconds=5)


class Renewal(NamedTuple):
    """A write to a Lease. Its holder read the time `at` just before it sent the write."""

    revision: int
    lease: bytes
    at: datetime


@dataclass(frozen=True)
class Interval:
    """The revisions between two polls. `is_skewed` if renewals were left out, because they contradict the polls."""

    opening: Poll
    closing: Poll
    renewals: Sequence[Renewal]
    is_skewed: bool

    def revision_at(self, moment: datetime) -> tuple[int, datetime]:
        """Return the last revision known to precede `moment`, and until when no later one was written."""
        revision, until = self.opening.revision, self.opening.started_at
        for renewal, written_by in sorted(_write_times(self.renewals)):
            if written_by > moment:
                break
            revision, until = renewal.revision, max(until, renewal.at)
        following = next((each for each in self.renewals if each.revision == revision + 1), None)
        if following:
            until = max(until, following.at)
        return revision, moment if revision >= self.closing.revision else min(until, moment)

    def time_of(self, revision: int) -> datetime:
        """Return the latest time that is known not to come after the revision's write."""
        times = (each.at for each in self.renewals if each.revision <= revision)
        return min(max((self.opening.started_at, *times)), self.closing.finished_at)


def interval_between(opening: Poll, closing: Poll, renewals: Sequence[Renewal]) -> Interval:
    """Return the interval, without the Leases whose holders have a wrong clock."""
    earliest, latest = opening.started_at - _MAX_SKEW, closing.finished_at + _MAX_SKEW
    skewed = {each.lease for each in renewals if not earliest <= each.at <= latest}
    return Interval(opening, closing, [each for each in renewals if each.lease not in skewed], bool(skewed))


def _write_times(renewals: Iterable[Renewal]) -> Iterator[tuple[Renewal, datetime]]:
    """Yield each renewal with the time by which etcd had stored it.

    A holder waits for a fixed period after each write has returned (client-go `leaderelection`). So a slow write
    lengthens the pause before the next renewal by as long as it took.
    """
    by_lease: defaultdict[bytes, list[Renewal]] = defaultdict(list)
    for renewal in renewals:
        by_lease[renewal.lease].append(renewal)
    for series in by_lease.values():
        pauses = [later.at - earlier.at for earlier, later in pairwise(series)]
        period = min(pauses, default=timedelta())
        delays = [min(pause - period + _USUAL_DELAY, _MAX_DELAY) for pause in pauses] if len(pauses) > 1 else []
        delays += [max((_UNKNOWN_DELAY, *delays))] * (len(series) - len(delays))
        yield from ((renewal, renewal.at + delay) for renewal, delay in zip(series, delays, strict=True))
