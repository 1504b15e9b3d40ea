"""Work out which revisions a log can recover, and which files hold them."""

from bisect import bisect_right
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import groupby, pairwise

from holdfast.common.log_keys import parse_timeline_id
from holdfast.common.naming import MANIFEST, backup_key
from holdfast.common.schedules.freshness import CLOCK_SKEW
from holdfast.models.backup import BackupEntry
from holdfast.models.continuous import GapReason, LogBase, LogFile, LogGap, LogRange, Timeline


@dataclass
class Span:
    """Consecutive revisions of one timeline. `reason` is why the previous span ended.

    If a marker ends the span, `marked_at` is when the backup that the log contradicts was taken. If one precedes it,
    `resumed_at` is: an earlier backup may be from another history.
    """

    timeline: str
    after: int
    last: int
    until: datetime
    reason: GapReason
    marked_at: datetime | None = None
    resumed_at: datetime | None = None


def build_timeline(cluster_id: str, files: Iterable[LogFile], bases: Sequence[LogBase]) -> Timeline:
    """Return the ranges and the gaps between them. A range starts with a backup and ends where the log breaks off."""
    ranges: list[LogRange] = []
    gaps: list[LogGap] = []
    reason: GapReason | None = None
    for span in log_spans(files):
        found = range_in(span, bases)
        if ranges and span.until > ranges[-1].end:
            reason = reason or span.reason
        if found is None:
            continue
        if ranges and found.start > ranges[-1].end:
            gaps.append(LogGap(start=ranges[-1].end, end=found.start, reason=reason or span.reason))
        ranges.append(found)
        reason = None
    if reason is not None:
        gaps.append(LogGap(start=ranges[-1].end, end=None, reason=reason))
    return Timeline(cluster_id=cluster_id, ranges=tuple(ranges), gaps=tuple(gaps))


def without_damage(timeline: Timeline, files: Iterable[LogFile], damaged: Collection[str]) -> Timeline:
    """Cut out the revisions that lead up to these backups, whose proofs found a damaged file somewhere among them."""
    markers = [
        LogFile(
            key="", size=0, timeline=each.timeline, kind="mismatch", after=a.revision, last=b.revision, until=b.taken_at
        )
        for each in timeline.ranges
        for a, b in pairwise(each.bases)
        if b.backup_id in damaged
    ]
    cut = build_timeline(
        timeline.cluster_id, (*files, *markers), [base for each in timeline.ranges for base in each.bases]
    )
    resumed = {each.start for each in cut.ranges if each.bases[0].backup_id in damaged}
    gaps = (gap.model_copy(update={"reason": "damaged"}) if gap.end in resumed else gap for gap in cut.gaps)
    return cut.model_copy(update={"gaps": tuple(gaps)})


def log_spans(files: Iterable[LogFile]) -> list[Span]:
    """Return the revisions that the files hold, oldest first, whether or not a backup makes them recoverable."""
    ordered = sorted(files, key=lambda file: (file.timeline, file.after, file.last, file.until))
    return [span for _, group in groupby(ordered, key=lambda file: file.timeline) for span in _spans(list(group))]


def covering_files(files: Iterable[LogFile], after: int, last: int) -> list[tuple[LogFile, int, int]]:
    """Choose the files of one timeline that hold (`after`, `last`], oldest first, each with the part that it supplies.

    The result ends before the first revision that is missing.
    """
    usable = sorted((file for file in files if file.kind != "mismatch"), key=lambda file: file.after)
    starts = [file.after for file in usable]
    chosen: list[tuple[LogFile, int, int]] = []
    candidates: list[LogFile] = []
    seen = 0
    while after < last:
        reached = bisect_right(starts, after)
        candidates, seen = [file for file in (*candidates, *usable[seen:reached]) if file.last > after], reached
        if not candidates:
            break
        best = max(candidates, key=_preference)
        chosen.append((best, after, min(best.last, last)))
        after = best.last
    return chosen


def _preference(file: LogFile) -> tuple[bool, int, datetime, int]:
    """Prefer a roll-up, which is signed, and then the later capture. A restore may have undone what a dead one read."""
    is_rollup = file.kind == "rollup"
    return is_rollup, file.last if is_rollup else 0, file.until, file.last


def is_covered(files: Iterable[LogFile], after: int, last: int) -> bool:
    """Return whether the files of one timeline hold every revision in (`after`, `last`]."""
    chosen = covering_files(files, after, last)
    return (chosen[-1][2] if chosen else after) >= last


def _spans(files: list[LogFile]) -> Iterator[Span]:
    """Join a timeline's files, which are sorted, and cut out the revisions that contradict a snapshot."""
    data = [file for file in files if file.kind != "mismatch" and file.size]
    joined: list[Span] = []
    for file in data:
        if joined and file.after <= joined[-1].last:
            joined[-1].last, joined[-1].until = max(joined[-1].last, file.last), max(joined[-1].until, file.until)
        else:
            reason = "missing" if joined else parse_timeline_id(file.timeline)[1]
            joined.append(Span(file.timeline, file.after, file.last, file.until, reason))
    for span in joined:
        for marker in (file for file in files if file.kind == "mismatch"):
            if marker.last <= span.after or marker.after >= span.last:
                continue
            if marker.after >= span.after:
                earlier = (file.until for file in data if file.last <= marker.after)
                until = max(earlier, default=parse_timeline_id(span.timeline)[0])
                yield Span(span.timeline, span.after, marker.after, until, span.reason, marker.until, span.resumed_at)
            span.after, span.reason = marker.last, "mismatch"
            span.resumed_at = marker.until if marker.key else span.resumed_at
        yield span


def without_misdated(entries: Sequence[BackupEntry], uploads: Mapping[str, datetime]) -> list[BackupEntry]:
    """Drop the backups that a wrong clock dated ahead, which would otherwise pass for bases of a later timeline.

    `uploads` has the store's time for each key. The last upload shows how far the store's own clock is behind.
    """
    stored = [(uploads[backup_key(each.cluster_id, each.backup_id, MANIFEST)], each.taken_at) for each in entries]
    if not stored:
        return []
    last_upload, last_date = max(stored)
    allowed = max(last_date - last_upload, timedelta()) + CLOCK_SKEW
    return [entry for entry, (upload, date) in zip(entries, stored, strict=True) if date - upload <= allowed]


def range_in(span: Span, bases: Sequence[LogBase]) -> LogRange | None:
    """Return the part of a span from its first base on.

    A restore can reuse revisions, so a base must also have been taken while the timeline lasted.
    """
    started = parse_timeline_id(span.timeline)[0]
    inside = [base for base in bases if span.after <= base.revision <= span.last and started <= base.taken_at]
    if span.resumed_at:
        inside = [base for base in inside if span.resumed_at <= (base.finished_at or base.taken_at)]
    # A marker starts at a base, which is usually in the middle of a roll-up.
    closing = (base for base in inside if span.marked_at and base.taken_at < span.marked_at)
    until = max((span.until, *(base.taken_at for base in closing if base.revision == span.last)))
    usable = sorted(
        (base for base in inside if base.taken_at <= until), key=lambda base: (base.revision, base.taken_at)
    )
    if not usable:
        return None
    return LogRange(
        timeline=span.timeline,
        first_revision=usable[0].revision,
        last_revision=span.last,
        start=min(until, *(base.finished_at or base.taken_at for base in usable)),
        end=until,
        bases=tuple(usable),
    )
