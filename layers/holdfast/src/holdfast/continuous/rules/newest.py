"""Decide what `--at latest` means: the newest point whose base could be `latest`.

If etcd was wiped at 14:00 and has run empty since, `--at latest` picks a point before 14:00. If all keys were deleted,
it stops just before that. While `latest` stays before a mass deletion, it picks the last good backup's revision;
`--before-deletion` gets closer. It never picks a point that a restore has undone.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from itertools import pairwise
from typing import NamedTuple

from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.common.log_keys import parse_timeline_id
from holdfast.common.times import format_time, target_options
from holdfast.continuous.rules.timeline_text import gap_text
from holdfast.models.continuous import LogBase, LogRange, RecoveryPoint, RecoveryTarget, Timeline
from holdfast.models.timeline_record import TimelineRecord


class NewestPoint(NamedTuple):
    range: LogRange
    revision: int
    at: datetime
    notes: tuple[str, ...]


class HistoryChange(NamedTuple):
    """A restore or a loss of data, and the timeline that began with it."""

    timeline: str
    at: datetime
    is_data_loss: bool


def history_changes(records: Sequence[TimelineRecord]) -> list[HistoryChange]:
    return [
        HistoryChange(child.timeline, parse_timeline_id(child.timeline)[0], parent.end.reason == "data_loss")
        for parent, child in pairwise(records)
        if parent.end and parent.end.reason in ("restore", "data_loss")
    ]


def newest_good_point(
    timeline: Timeline,
    records: Sequence[TimelineRecord],
    backups: Sequence[LogBase],
    ranked: Sequence[BackupAssessment],
    point_of: Callable[[str], RecoveryPoint | None] = lambda _backup: None,
) -> NewestPoint:
    """Return the point, with notes on all that is newer. If every base is doubted, return the end of the log.

    Data that was deleted within a range went at an unknown revision, so the point is then the last good backup's own.
    A range that a restore undid counts only up to what was restored. `point_of` returns a merged backup's point.
    """
    doubted = {each.backup_id: each for each in ranked if not each.can_be_latest}
    newest = timeline.ranges[-1]
    good = (
        (each, base) for each in timeline.ranges[::-1] for base in each.bases[::-1] if base.backup_id not in doubted
    )
    found, base = next(good, (newest, newest.bases[-1]))
    revision, at = found.last_revision, found.end
    source = next((each.entry.next_restore for each in ranked if each.backup_id == base.backup_id), "")
    restored = point_of(source) if source else None
    if restored and restored.timeline == found.timeline and base.revision <= restored.revision:
        revision, at = min(restored.revision, revision), min(restored.at, at)
    elif source or base != found.bases[-1]:
        revision, at = base.revision, min(base.finished_at or base.taken_at, found.end)
    point = NewestPoint(found, revision, at, ())
    notes = (
        *(_undone_notes(point) if source and found == newest else _doubt_notes(point, newest, doubted)),
        *_backup_notes(point, [each for each in backups if each.backup_id not in doubted]),
        *_history_notes(point, timeline, records, ranked),
    )
    return point._replace(notes=notes)


def _undone_notes(point: NewestPoint) -> Iterator[str]:
    if point.revision < point.range.last_revision:
        yield _passed_over_note(point.range, "a restore undid them")


def _passed_over_note(newest: LogRange, reason: str) -> str:
    return (
        f"Passed over the newer points, up to {format_time(newest.end, UTC)}, because {reason}. "
        f"To use the newest anyway: {target_options(RecoveryTarget(at=newest.end))}"
    )


def _doubt_notes(point: NewestPoint, newest: LogRange, doubted: Mapping[str, BackupAssessment]) -> Iterator[str]:
    assessment = doubted.get(newest.bases[-1].backup_id)
    if assessment is None:
        return
    doubt = f"backup {assessment.backup_id} {assessment.doubts[0].text}"
    if (point.range, point.revision) == (newest, newest.last_revision):
        yield f"The log has no point without a doubt: {doubt}."
        return
    yield _passed_over_note(newest, doubt)
    if point.revision != point.range.last_revision:
        yield "This point is the last good backup. To get closer to the loss, use --before-deletion or --at TIME."


def _backup_notes(point: NewestPoint, backups: Sequence[LogBase]) -> Iterator[str]:
    last = point.range
    # A snapshot that started before the last capture may still have been taken after it.
    newer = (
        each
        for each in backups
        if (each.taken_at > last.end and each.revision != last.last_revision)
        or (each.taken_at > last.bases[-1].taken_at and each.revision > last.last_revision)
    )
    if backup := next(newer, None):
        yield f"Backup {backup.backup_id} is newer than the end of the log. To keep its writes, use it instead."


def _history_notes(
    point: NewestPoint, timeline: Timeline, records: Sequence[TimelineRecord], ranked: Sequence[BackupAssessment]
) -> Iterator[str]:
    if lost := next((gap for gap in timeline.gaps if gap.is_loss and gap.start >= point.range.end), None):
        override = " To include them, pass --allow log_unsigned." if lost.reason == "unsigned" else ""
        yield f"Later writes were captured, but cannot be recovered: {gap_text(lost)}.{override}"
    # A cluster can start afresh with too little data before it for that to count as a loss.
    changes = [each for each in history_changes(records) if each.timeline <= point.range.timeline]
    earlier = [each for each in timeline.ranges if changes and each.timeline < changes[-1].timeline]
    given_up = {each.backup_id for each in ranked if each.entry.next_restore}  # by an approved restore
    if earlier and earlier[-1].bases[-1].backup_id not in given_up:
        yield (
            f"This point is from after etcd was restored or reset, by {format_time(changes[-1].at, UTC)}. "
            f"For the last point before that: {target_options(RecoveryTarget(at=earlier[-1].end))}"
        )
