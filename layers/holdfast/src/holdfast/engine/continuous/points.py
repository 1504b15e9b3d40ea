"""Resolve the operator's target to a recovery point."""

from collections.abc import Collection, Iterator
from datetime import UTC, datetime, timedelta
from itertools import islice
from math import ceil
from typing import NamedTuple

from holdfast.engine.continuous.cluster_log import ClusterLog
from holdfast.engine.continuous.deletions import find_deletion
from holdfast.engine.continuous.next_changes import next_changes
from holdfast.engine.continuous.past_objects import PastObjects
from holdfast.engine.services import Services
from holdfast.errors import PermanentError
from holdfast.models.continuous import LogRange, NextChange, RecoveryPoint, RecoveryTarget
from holdfast.planning.continuous.keys import parse_timeline_id
from holdfast.planning.continuous.merges import target_options
from holdfast.planning.continuous.targets import split_object
from holdfast.planning.continuous.timeline_text import no_range, ranges_with, revision_outside, time_outside
from holdfast.planning.continuous.times import format_time

# Takes the place of a command in hints, where several commands share the code.
SAME_COMMAND = "repeat the command with"
_MAX_NEXT_CHANGES = 10


class _Choice(NamedTuple):
    range: LogRange
    revision: int
    at: datetime
    notes: tuple[str, ...] = ()


def resolve_point(
    services: Services, cluster_id: str, target: RecoveryTarget, *, allow: Collection[str] = (), command: str = ""
) -> RecoveryPoint:
    """Return the point for a target. Raises the same errors as `find_point`, by default for `restore plan`."""
    with PastObjects(ClusterLog(services, cluster_id, allow)) as objects:
        return find_point(objects, target, command or f"holdfast restore plan {cluster_id}")


def find_point(objects: PastObjects, target: RecoveryTarget, command: str) -> RecoveryPoint:
    """Return the point for a target.

    Raises RefusedError `point_unrecoverable`, whose hint has `command` with the nearest points, and the same errors as
    `find_deletion` and `open_log`.
    """
    log = objects.log
    if not log.timeline.ranges:
        raise no_range(log.cluster_id)
    if target.newest:
        choice = _newest(log)
    elif target.at is not None:
        choice = _at_time(log, target.at, command)
    elif target.revision is not None:
        choice = _at_revision(log, target.revision, command)
    else:
        choice = _before_deletion(objects, target, command)
    notes = [*choice.notes, *_restore_notes(log, choice.range)]
    base, newest = log.base(choice.range, choice.revision), choice.range.base_for(choice.revision)
    if base != newest:
        notes.append(f"The newer backup {newest.backup_id} is not the base, because it has no valid signature.")
    changes: list[NextChange] = []
    try:
        changes.extend(islice(next_changes(objects, choice.range, choice.revision), _MAX_NEXT_CHANGES))
    except PermanentError as error:  # the point does not depend on what follows it
        notes.append(f"The changes after this point could not all be read: {error.message}")
    return RecoveryPoint(
        cluster_id=log.cluster_id,
        timeline=choice.range.timeline,
        revision=choice.revision,
        at=choice.at,
        base=base.backup_id,
        base_revision=base.revision,
        next_changes=tuple(changes),
        notes=tuple(notes),
    )


def _newest(log: ClusterLog) -> _Choice:
    last = log.timeline.ranges[-1]
    # A snapshot that started before the last capture may still have been taken after it.
    newer = (
        each
        for each in log.backups
        if (each.taken_at > last.end and each.revision != last.last_revision)
        or (each.taken_at > last.bases[-1].taken_at and each.revision > last.last_revision)
    )
    notes = [
        f"Backup {each.backup_id} is newer than the end of the log. To keep its writes, use it instead."
        for each in islice(newer, 1)
    ]
    # An etcd that has lost its data and started empty is captured and backed up like any other.
    restore = max((each for each in _restores(log) if each <= last.timeline), default="")
    if earlier := [each for each in log.timeline.ranges if each.timeline < restore]:
        notes.append(
            f"This point is from after etcd was restored or reset, by {format_time(parse_timeline_id(restore)[0], UTC)}"
            f". For the last point before that: {target_options(RecoveryTarget(at=earlier[-1].end))}"
        )
    return _Choice(last, last.last_revision, last.end, tuple(notes))


def _at_time(log: ClusterLog, moment: datetime, command: str) -> _Choice:
    found = next((each for each in reversed(log.timeline.ranges) if each.start <= moment <= each.end), None)
    if found is None:
        raise time_outside(log.timeline, moment, command)
    interval = log.clock(found.timeline, found.first_revision).interval_at(moment)
    revision, until = interval.revision_at(moment)
    # A backup from a node can be later than its times say, so it dates its revision only if no earlier point exists.
    if revision < found.first_revision:
        revision, until = found.first_revision, log.time_of(found.timeline, found.first_revision)
        if until <= moment:
            until = moment if revision >= interval.closing.revision else found.bases[0].taken_at
    notes = []
    if until > moment:
        notes.append(f"This point is later than {format_time(moment, UTC)}, because its range starts only then.")
    if until < moment:
        source = "the control plane's Leases" if interval.renewals else "the times of the captures alone"
        notes.append(
            f"The time was matched by {source}. Writes in the last {ceil((moment - until).total_seconds())} s before "
            f"{format_time(moment, UTC)} may be missing; for an exact point, use --revision."
        )
    if interval.is_skewed:
        notes.append("A control-plane node's clock disagrees with the captures' clock, so its Leases were ignored.")
    return _Choice(found, min(revision, found.last_revision), until.astimezone(UTC), tuple(notes))


def _at_revision(log: ClusterLog, revision: int, command: str) -> _Choice:
    ranges = ranges_with(log.timeline, revision)
    if not ranges:
        raise revision_outside(log.timeline, f"revision {revision}", revision, command)
    *older, found = ranges
    notes = tuple(
        f"Revision {revision} also existed before a restore, with other content. This is the newest one. "
        f"For the earlier one: {target_options(RecoveryTarget(at=_time_including(log, each, revision)))}"
        for each in older
        if any(each.timeline < restore <= found.timeline for restore in _restores(log))
    )
    return _Choice(found, revision, _time_of(log, found, revision), notes)


def _before_deletion(objects: PastObjects, target: RecoveryTarget, command: str) -> _Choice:
    log = objects.log
    kind, namespace, name = split_object(target.before_deletion or "")
    deletion = find_deletion(objects, objects.name(kind, name, namespace or target.namespace))
    revision = deletion.revision - 1
    found = log.range_of(deletion.timeline, revision)
    if found is None:
        subject = f"the start of the deletion of {deletion.subject}"
        raise revision_outside(log.timeline, subject, revision, command, deletion.timeline)
    notes = deletion.notes
    if any(gap.start >= found.end for gap in log.timeline.gaps):
        notes += ("The log has a gap after this point. If the object was deleted again then, the log cannot show it.",)
    elif end := log.stopped_at:
        notes += (
            f"The log ends at {format_time(end, UTC)}. If the object was deleted again since, it cannot show that.",
        )
    return _Choice(found, revision, _time_of(log, found, deletion.revision), notes)


def _time_of(log: ClusterLog, found: LogRange, revision: int) -> datetime:
    if revision == found.first_revision:
        return found.start
    return max(log.time_of(found.timeline, revision), found.base_for(revision - 1).taken_at).astimezone(UTC)


def _time_including(log: ClusterLog, found: LogRange, revision: int) -> datetime:
    """Return an early time whose point includes a revision. The point at its own time does not, as that errs early."""
    if revision == found.first_revision:
        return found.start
    interval = log.clock(found.timeline, revision).interval_of(revision)
    moment, end = max(_time_of(log, found, revision), found.start), min(interval.closing.finished_at, found.end)
    while moment < end and interval.revision_at(moment)[0] < revision:
        moment += timedelta(seconds=1)
    return max(min(moment, end), found.start).astimezone(UTC)


def _restores(log: ClusterLog) -> list[str]:
    """Return the timelines that began with a restore, oldest first."""
    return sorted({span.timeline for span in log.spans if parse_timeline_id(span.timeline)[1] == "restore"})


def _restore_notes(log: ClusterLog, found: LogRange) -> Iterator[str]:
    if later := [each for each in _restores(log) if each > found.timeline]:
        when = format_time(parse_timeline_id(later[0])[0], UTC)
        yield f"The cluster was restored after this point, by {when}. This point is from before that restore."
