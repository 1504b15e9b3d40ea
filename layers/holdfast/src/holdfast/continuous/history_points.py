"""Resolve a target in a replayed write-ahead log, with the searches that the continuous log uses."""

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from datetime import UTC, datetime
from itertools import islice
from typing import NamedTuple, cast

from holdfast.common.log_keys import timeline_id
from holdfast.common.naming import backup_id
from holdfast.common.times import format_time
from holdfast.continuous.clock import LeaseClock
from holdfast.continuous.cluster_log import Batch, ClusterLog, Part
from holdfast.continuous.deletions import find_deletion
from holdfast.continuous.emptying import find_emptying
from holdfast.continuous.next_changes import next_changes
from holdfast.continuous.past_objects import PastObjects
from holdfast.continuous.rules.bursts import MAX_REACH, PAUSE
from holdfast.continuous.rules.ranges import Span
from holdfast.continuous.rules.targets import split_object
from holdfast.errors import RefusedError, none_on
from holdfast.formats.kubernetes.etcd_key import SYSTEM_NAMESPACE
from holdfast.formats.wal.history import History
from holdfast.models.continuous import DeletedObjects, LogBase, LogRange, NextChange, RecoveryTarget, Timeline
from holdfast.objects.snapshot import Snapshot

_MAX_NEXT_CHANGES = 10
_NO_CLOCK = "the control plane's Leases cannot be read, so the times of the writes are unknown"


class HistoryPoint(NamedTuple):
    """`at` is None if it is unknown. If it `may_be_late`, an older base could show that the deletion began earlier."""

    revision: int
    at: datetime | None
    next_changes: tuple[NextChange, ...]
    notes: tuple[str, ...]
    may_be_late: bool
    deleted: DeletedObjects | None = None


def history_objects(history: History, clock: LeaseClock, cluster_id: str, base: Snapshot | None = None) -> PastObjects:
    """Present a history like a continuous log with one range. `base` is its base, with an index or encryption keys."""
    log = cast("ClusterLog", _HistoryLog(history, clock, cluster_id))
    return PastObjects(log, lambda _: nullcontext(base or Snapshot(history.base)))


def find_history_point(
    history: History,
    target: RecoveryTarget,
    cluster_id: str,
    start: datetime | None = None,
    end: datetime | None = None,
) -> HistoryPoint | None:
    """Return the point, or None if it precedes the history or names no deletion in it. The times are as for the clock.

    Raises RefusedError `point_unrecoverable` if no older base would help, and InvalidInputError `object_ambiguous`.
    """
    clock = LeaseClock(history, start, end)
    with history_objects(history, clock, cluster_id) as objects:
        (found,), deleted = objects.log.timeline.ranges, None
        notes: tuple[str, ...] = ()
        if target.before_deletion:
            revision, notes, deleted = _before_deletion(objects, found, target, has_clock=clock.is_running)
        elif target.at:
            revision, notes = _at_time(clock, target.at)
        else:
            revision = target.revision or history.certain
        if revision < history.first:
            return None
        if revision > history.certain:
            reason = f": {history.ending}" if history.ending else ""
            text = f"revision {revision} is after {history.certain}, the last one that can be recovered exactly{reason}"
            raise RefusedError("point_unrecoverable", text, hint=f"Use that one: --revision {history.certain}")
        changes = tuple(islice(next_changes(objects, found, revision), _MAX_NEXT_CHANGES))
    at = clock.time_of(revision).astimezone(UTC)
    if history.ending and not target.revision:
        notes += (f"The writes after revision {history.last} were not searched: {history.ending}.",)
    if target.before_deletion and clock.is_running and at - clock.start < PAUSE:
        notes += ("The search starts just before this point, so other objects may have been deleted earlier.",)
    may_be_late = bool(target.before_deletion) and clock.is_running and at - clock.start < MAX_REACH
    return HistoryPoint(revision, at if clock.is_running else None, changes, notes, may_be_late, deleted)


def _before_deletion(
    objects: PastObjects, found: LogRange, target: RecoveryTarget, *, has_clock: bool
) -> tuple[int, tuple[str, ...], DeletedObjects | None]:
    """Return the revision, or 0 if the history lacks the start of the deletion, notes, and what was deleted."""
    kind, namespace, name = split_object(target.before_deletion or "")
    wanted = none_on("kind_unknown", lambda: objects.name(kind, name, namespace or target.namespace))
    if wanted is None:  # its definition may have been deleted before the base too
        return 0, (), None
    if name == SYSTEM_NAMESPACE and wanted.kind.matches_key("namespaces"):
        lost_at = find_emptying(objects, found, found.first_revision, found.last_revision, has_clock=has_clock)
        return (lost_at - 1, (f"The cluster lost its data at revision {lost_at}.",), None) if lost_at else (0, (), None)
    deletion = none_on("deletion_unknown", lambda: find_deletion(objects, wanted))
    if deletion is None:
        return 0, (), None
    undated = () if has_clock else (f"All deletions count as one burst, because {_NO_CLOCK}.",)
    return deletion.revision - 1, (*deletion.notes, *undated), deletion.deleted


def _at_time(clock: LeaseClock, moment: datetime) -> tuple[int, tuple[str, ...]]:
    if not clock.is_running or moment < clock.start:
        return 0, ()
    if moment > clock.end:
        text = f"{format_time(moment, UTC)} is after the last write that can be dated, at {format_time(clock.end, UTC)}"
        raise RefusedError("point_unrecoverable", text, hint="Use an earlier time, or --revision.")
    revision, until = clock.interval_at(moment).revision_at(moment)
    note = (
        "The time was matched by the control plane's Leases, and so by its nodes' clocks. "
        f"Writes after {format_time(until, UTC)} may be missing; for an exact point, use --revision."
    )
    return revision, (note,)


class _HistoryLog:
    """What the searches use of a `ClusterLog`: here, one range without gaps."""

    stopped_at = None

    def __init__(self, history: History, clock: LeaseClock, cluster_id: str) -> None:
        self._history, self._clock, self.cluster_id = history, clock, cluster_id
        name = timeline_id(clock.start, "start", history.first)
        base = LogBase(backup_id=backup_id(clock.start, "manual", name), revision=history.first, taken_at=clock.start)
        self.range = LogRange(
            timeline=name,
            first_revision=history.first,
            last_revision=history.last,
            start=clock.start,
            end=clock.end,
            bases=(base,),
        )
        self.timeline = Timeline(cluster_id=cluster_id, ranges=(self.range,))
        self.spans = [Span(name, history.first, history.last, clock.end, "missing")]

    def on_progress(self) -> None:
        """Nothing interrupts a search of local files."""

    def log(self, _timeline: str) -> History:
        return self._history

    def clock(self, _timeline: str, _revision: int) -> LeaseClock:
        return self._clock

    def time_of(self, _timeline: str, revision: int) -> datetime:
        return self._clock.time_of(revision)

    def range_of(self, _timeline: str, revision: int) -> LogRange | None:
        return self.range if self._history.first <= revision <= self._history.last else None

    def base(self, found: LogRange, _revision: int) -> LogBase:
        return found.bases[0]

    def search(
        self, _timeline: str, after: int, last: int, wanted: Callable[[bytes], bool], _on_skip: object, limit: int
    ) -> Iterator[Batch]:
        yield Batch(after, self._clock.end, list(reversed(deque(self._history.events(after, last, wanted), limit))))

    def scan(self, _timeline: str, after: int, last: int, wanted: Callable[[bytes], bool]) -> Iterator[Part]:
        yield Part(self._clock.end, self._history.events(after, last, wanted))


def describe_miss(target: RecoveryTarget, history: History) -> str:
    """Say that `find_history_point` has found nothing."""
    searched = f"revisions {history.first} to {history.last}"
    if history.ending:
        searched += f" (then {history.ending})"
    if target.before_deletion:
        return f"no deletion of {target.before_deletion} begins in {searched}"
    if target.at:
        return f"no Lease of the control plane dates {format_time(target.at, UTC)} within {searched}"
    return f"revision {target.revision} is not among {searched}"
