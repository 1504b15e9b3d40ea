"""Resolve the operator's target to a recovery point."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import islice
from math import ceil
from typing import NamedTuple

from holdfast.catalogue.assessment import read_assessments
from holdfast.catalogue.catalog import UNUSABLE_MANIFEST, load_manifest
from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.common.times import format_time, target_options
from holdfast.continuous.cluster_log import UNREADABLE, ClusterLog
from holdfast.continuous.deletions import find_deletion
from holdfast.continuous.emptying import find_emptying
from holdfast.continuous.next_changes import next_changes
from holdfast.continuous.past_objects import PastObjects
from holdfast.continuous.rules.newest import NewestPoint, history_changes, newest_good_point
from holdfast.continuous.rules.recoverable import find_recoverable
from holdfast.continuous.rules.targets import split_object
from holdfast.continuous.rules.timeline_text import (
    no_range,
    ranges_with,
    revision_outside,
    time_outside,
    unsigned_point,
)
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.base import is_merged
from holdfast.models.continuous import DeletedObjects, LogRange, NextChange, RecoveryPoint, RecoveryTarget, Timeline
from holdfast.runs.services import Services

# Takes the place of a command in hints, where several commands share the code.
SAME_COMMAND = "repeat the command with"
_MAX_NEXT_CHANGES = 10


class _Choice(NamedTuple):
    range: LogRange
    revision: int
    at: datetime
    notes: tuple[str, ...] = ()
    deleted: DeletedObjects | None = None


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
    try:
        choice = _choose(objects, target, command)
    except RefusedError as error:
        if error.code == "point_unrecoverable" and _lacks_only_signatures(log, target):
            raise _without_state(log.state_error, error) if log.state_error else unsigned_point(error) from error
        raise
    notes = [*choice.notes, *_restore_notes(log, choice.range)]
    if any(each.timeline == choice.range.timeline and each.corrected_at for each in log.recoverable.records):
        choice = choice._replace(at=min(choice.at, choice.range.end))
        notes.append(
            f"The clock was ahead for some time before {format_time(choice.range.end, UTC)}, so writes may be dated "
            "too late. Check the next changes; for an exact point, use --revision."
        )
    base, newest = log.base(choice.range, choice.revision), choice.range.base_for(choice.revision)
    if base != newest:
        notes.append(f"The newer backup {newest.backup_id} is not the base, because it has no valid signature.")
    changes: list[NextChange] = []
    unread_key = ""
    try:
        changes.extend(islice(next_changes(objects, choice.range, choice.revision), _MAX_NEXT_CHANGES))
    except PermanentError as error:  # the point does not depend on what follows it
        notes.append(f"The changes after this point could not all be read: {error.message}")
        unread_key = error.key
    return RecoveryPoint(
        cluster_id=log.cluster_id,
        timeline=choice.range.timeline,
        revision=choice.revision,
        at=choice.at,
        base=base.backup_id,
        base_revision=base.revision,
        next_changes=tuple(changes),
        notes=tuple(notes),
        deleted=choice.deleted,
        unread_key=unread_key,
    )


def _choose(objects: PastObjects, target: RecoveryTarget, command: str) -> _Choice:
    log = objects.log
    if not log.timeline.ranges:
        raise no_range(log.cluster_id)
    if target.newest:
        if log.state_error and log.stored.needs_signature:  # the newest signed point may be an hour older
            options = target_options(RecoveryTarget(at=log.timeline.ranges[-1].end))
            hint = f"Use the newest signed point: {command} {options}"
            raise RefusedError("point_unrecoverable", f"the newest point of {log.cluster_id} is unknown", hint=hint)
        return _Choice(*newest_point(log, objects=objects))
    if target.at is not None:
        return _at_time(log, target.at, command)
    if target.revision is not None:
        return _at_revision(log, target.revision, command)
    return _before_deletion(objects, target, command)


def newest_point(
    log: ClusterLog, ranked: Sequence[BackupAssessment] | None = None, objects: PastObjects | None = None
) -> NewestPoint:
    """Return the newest good point of a log that has a range.

    Only with `objects` are the log's files read, so that the point stops just before a deletion of all keys.
    """
    if ranked is None:
        ranked = read_assessments(log.services.reader, log.cluster_id, log.services.clock(), drills=False)
    point = newest_good_point(log.timeline, log.recoverable.records, log.backups, ranked, partial(_point_of, log))
    return _before_emptying(objects, point, ranked) if objects else point


def _before_emptying(objects: PastObjects, point: NewestPoint, ranked: Sequence[BackupAssessment]) -> NewestPoint:
    """If the next base shows the loss, the point is still at the last good backup, and moves forward."""
    found = point.range
    base = found.base_for(point.revision)
    is_undone = any(each.backup_id == base.backup_id and each.entry.next_restore for each in ranked)
    later = (each.revision for each in found.bases if each.revision > point.revision and not is_undone)
    try:
        lost_at = find_emptying(objects, found, base.revision, next(later, point.revision))
    except PermanentError as error:  # if the point needs that part of the log, its merge reports this error
        if error.code not in UNREADABLE:
            raise
        return point
    if lost_at is None:
        return point
    note = (
        f"The cluster lost its data at revision {lost_at}, so this point is just before that. "
        f"To use the newest anyway: {target_options(RecoveryTarget(at=found.end))}"
    )
    return NewestPoint(found, lost_at - 1, _time_of(objects.log, found, lost_at), (note,))


def _point_of(log: ClusterLog, backup: str) -> RecoveryPoint | None:
    """Return the point of a merged backup, unless that backup has expired or is damaged."""
    if not is_merged(backup):
        return None
    try:
        merge = load_manifest(log.services.reader, log.cluster_id, backup)[0].merge
    except PermanentError as error:
        if error.code not in UNUSABLE_MANIFEST:
            raise
        return None
    return merge.point if merge else None


def timeline_to_latest(services: Services, cluster_id: str) -> Timeline:
    """Return the ranges up to the point that `--at latest` stands for."""
    log = ClusterLog(services, cluster_id, rechecks_damage=False)
    if log.state_error:
        raise log.state_error
    ranges = log.timeline.ranges
    if ranges:
        point = newest_point(log)
        last = point.range.model_copy(update={"last_revision": point.revision, "end": point.at})
        ranges = (*ranges[: ranges.index(point.range)], last)
    return Timeline(cluster_id=cluster_id, ranges=ranges)


def _lacks_only_signatures(log: ClusterLog, target: RecoveryTarget) -> bool:
    """Return whether `--allow log_unsigned` would bring the target into a range."""
    timeline = find_recoverable(replace(log.stored, needs_signature=False)).timeline
    if target.at is not None:
        return any(each.start <= target.at <= each.end for each in timeline.ranges)
    if target.revision is not None:
        return bool(ranges_with(timeline, target.revision))
    return bool(timeline.ranges) and (not log.timeline.ranges or (target.newest and log.state_error is not None))


def _without_state(cause: PermanentError, outside: RefusedError) -> RefusedError:
    refusal = unsigned_point(outside)
    text = f"the point cannot be authenticated, because {cause.message} ({cause.code})"
    return RefusedError(refusal.code, text, hint="\n".join(filter(None, (refusal.hint, cause.hint))))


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
    changes = history_changes(log.recoverable.records)
    notes = tuple(
        f"Revision {revision} also existed before a restore or reset, with other content. This is the newest one. "
        f"For the earlier one: {_options_for(log, each, revision)}"
        for each in older
        if any(each.timeline < change.timeline <= found.timeline for change in changes)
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
    return _Choice(found, revision, _time_of(log, found, deletion.revision), notes, deletion.deleted)


def _time_of(log: ClusterLog, found: LogRange, revision: int) -> datetime:
    if revision == found.first_revision:
        return found.start
    return max(log.time_of(found.timeline, revision), found.base_for(revision - 1).taken_at).astimezone(UTC)


def _options_for(log: ClusterLog, found: LogRange, revision: int) -> str:
    """Return how to name a revision of an earlier range, whose damage must not block the point that was chosen."""
    try:
        return target_options(RecoveryTarget(at=_time_including(log, found, revision)))
    except PermanentError as error:
        if error.code not in UNREADABLE:
            raise
        return f"its time is unknown, because {error.message}"


def _time_including(log: ClusterLog, found: LogRange, revision: int) -> datetime:
    """Return an early time whose point includes a revision. The point at its own time does not, as that errs early."""
    if revision == found.first_revision:
        return found.start
    interval = log.clock(found.timeline, revision).interval_of(revision)
    moment, end = max(_time_of(log, found, revision), found.start), min(interval.closing.finished_at, found.end)
    while moment < end and interval.revision_at(moment)[0] < revision:
        moment += timedelta(seconds=1)
    return max(min(moment, end), found.start).astimezone(UTC)


def _restore_notes(log: ClusterLog, found: LogRange) -> Iterator[str]:
    breaks = history_changes(log.recoverable.records)
    if later := next((each for each in breaks if each.timeline > found.timeline), None):
        when = format_time(later.at, UTC)
        if later.is_data_loss:
            yield f"The cluster lost its data after this point, by {when}."
        elif any(each.timeline >= later.timeline for each in log.timeline.ranges):
            yield f"The cluster was restored after this point, by {when}. This point is from before that restore."
        else:
            yield f"etcd's history changed after this point, by {when}: it was restored, or lost its data."
