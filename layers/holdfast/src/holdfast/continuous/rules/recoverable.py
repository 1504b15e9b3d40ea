"""Decide what a cluster's log can recover, by comparing the timelines' records, the chain's heads and the listing.

`timeline`, `status`, alarms, evidence, drills, the choice of a point and the merge all ask `find_recoverable`.
It offers only the revisions that a merge will accept, and gives a reason for every other period since the first base.

A range starts with a verified backup, and ends at the last capture or where the log breaks off. If you restore Monday's
backup on Friday, you can still go to a point on Thursday.

A gap is either a break or a loss of stored files. Holdfast notices at once if a log file, its signature or the range's
first backup is missing. It notices a damaged file only when a roll-up, proof or merge reads it.

If a loss interrupts the log, the next roll-up asks for a backup. Restoring the file, or trusting its signing key again,
closes the gap.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from itertools import dropwhile, pairwise, takewhile

from holdfast.catalogue.rules.assessment import BackupAssessment, assess_backups
from holdfast.common.log_keys import parse_timeline_id, timeline_id
from holdfast.continuous.rules.heads import heads_of
from holdfast.continuous.rules.listing import LogListing
from holdfast.continuous.rules.ranges import Span, build_timeline, is_covered, log_spans, range_in, without_damage
from holdfast.errors import HoldfastError
from holdfast.models.continuous import (
    CaptureState,
    EndReason,
    GapReason,
    LogBase,
    LogFile,
    LogGap,
    LogRange,
    Timeline,
    TimelineHead,
)
from holdfast.models.log_status import LogProof
from holdfast.models.timeline_record import LogTrim, TimelineEnd, TimelineRecord

# A capture starts a new timeline's first backup, which may be taken before the next capture is stored.
_FIRST_BACKUP_WITHIN = timedelta(minutes=15)


@dataclass(frozen=True)
class StoredLog:
    """All that is known about a log without reading its files. `state` was read before the listing."""

    cluster_id: str
    listing: LogListing
    bases: Sequence[LogBase]
    proofs: Sequence[LogProof] = ()
    records: Sequence[TimelineRecord] = ()
    records_are_signed: bool = False
    record_error: HoldfastError | None = None  # why the records could not be used
    trim: LogTrim | None = None
    state: CaptureState | None = None
    needs_signature: bool = False
    after_data_loss: Collection[str] = ()  # the timelines that began with a loss of data
    unsigned_bases: Collection[str] = ()  # the backups whose manifest has no signature
    damaged_backups: Collection[datetime] = ()  # when they were taken


@dataclass(frozen=True)
class Recoverable:
    """`captured` has the files up to the heads, and `authentic` those of them that a merge accepts.

    `records` are up to date, and omit the timelines that have expired.
    """

    timeline: Timeline
    captured: Sequence[LogFile]
    authentic: Sequence[LogFile]
    records: tuple[TimelineRecord, ...]


@dataclass(frozen=True)
class _History:
    """One timeline: what it should hold (`record`, `last`, `until`), and what is left of it."""

    record: TimelineRecord
    last: int
    until: datetime
    captured: list[LogFile]
    authentic: list[LogFile]
    ranges: tuple[LogRange, ...]
    is_confirmed: bool  # False if its only trace is a first segment, which a slower capture may have left


def find_recoverable(log: StoredLog, *, paused: bool = False) -> Recoverable:
    """Return the ranges and gaps. If capture is `paused`, a gap follows the last capture."""
    found = _histories(log)
    histories = list(_linked(log, [each for each in found if not _is_stray(each, found, log.state)]))
    gaps = _gaps(log, histories, paused=paused or bool(log.state and log.state.resumed_at))
    return Recoverable(
        timeline=Timeline(
            cluster_id=log.cluster_id,
            ranges=tuple(each for history in histories for each in history.ranges),
            gaps=tuple(_with_notice(gap, log.proofs) for gap in gaps),
        ),
        captured=[file for each in histories for file in each.captured],
        authentic=[file for each in histories for file in each.authentic],
        records=tuple(
            each.record for each in histories if (each.is_confirmed or each.ranges) and not _has_expired(each)
        ),
    )


def restored_timelines(log: StoredLog) -> dict[str, datetime]:
    """Return the timelines that began with a restore or a wipe, each with the time until which a backup shows which.

    A backup may show a later loss if it follows the first base, another restore, or the end of the captures.
    """
    heads, first_bases = heads_of(log.state), {each.timeline: each.since for each in log.records}
    known = {*first_bases, *heads}
    names = {*known, *(file.timeline for file in log.listing.files)}
    names = {each for each in names if parse_timeline_id(each)[1] == "restore"}
    if names - known:
        found = _histories(log)
        names -= {each.record.timeline for each in found if _is_stray(each, found, log.state)}
    if not names:
        return {}
    ordered = sorted(names)
    captured = [head.until for head in heads.values()] + [file.until for file in log.listing.files]
    # Ids have whole seconds, and a timeline's first backup usually starts in the same second as the timeline.
    superseded = (_start(name) - timedelta(seconds=1) for name in ordered[1:])
    ends = (*superseded, max((_start(ordered[-1]), *captured)) + _FIRST_BACKUP_WITHIN)
    return {name: min(end, first_bases.get(name) or end) for name, end in zip(ordered, ends, strict=True)}


def _histories(log: StoredLog) -> list[_History]:
    heads, recorded = heads_of(log.state), {each.timeline: each for each in log.records}
    readable = log.listing.readable(needs_signature=log.needs_signature)
    known = (*heads, *recorded, *(file.timeline for file in log.listing.damaged))
    files: dict[str, list[LogFile]] = {name: [] for name in known}
    for file in readable:
        files.setdefault(file.timeline, []).append(file)
    return sorted((_history(log, name, files[name], heads.get(name), recorded.get(name)) for name in files), key=_order)


def _order(history: _History) -> tuple[datetime, datetime, str]:
    """A timeline that began while the clock was ahead precedes the one that began with the correction."""
    name, corrected_at = history.record.timeline, history.record.corrected_at or datetime.max.replace(tzinfo=UTC)
    return min(_start(name), corrected_at), corrected_at, name


def _history(
    log: StoredLog, name: str, files: list[LogFile], head: TimelineHead | None, record: TimelineRecord | None
) -> _History:
    corrected_at = (head and head.corrected_at) or (record.corrected_at if record else None)
    if corrected_at:  # a backup with a later date may be of a later timeline
        log = replace(log, bases=[base for base in log.bases if base.taken_at <= corrected_at])
    authentic = files
    if log.needs_signature:
        files = [file for file in files if not _is_uncommitted(file, head, record)]
        authentic = _authentic(files, log.listing.unsigned, head)
    blameless = {each.backup_id for each in log.proofs if each.result == "damaged" and not each.damaged_files}
    ranges = without_damage(build_timeline(log.cluster_id, authentic, log.bases), authentic, blameless).ranges
    if log.needs_signature:
        ranges = tuple(filter(None, (_from_signed_base(each, log.unsigned_bases) for each in ranges)))
    data = [file for file in (*files, *log.listing.damaged) if file.timeline == name and file.kind != "mismatch"]
    ends = [(file.last, file.until) for file in data]
    if head:  # a key has the time only to the millisecond
        ends.append((head.revision, head.until.replace(microsecond=head.until.microsecond // 1000 * 1000)))
    if record and record.end:
        ends.append((record.end.revision, record.end.until))
    if record and not ends:
        ends.append((record.after, record.since or _start(name)))
    last, until = max((each[0] for each in ends), default=0), max((each[1] for each in ends), default=_start(name))
    if record is None:
        # An older release did not record the start, and may have trimmed the timeline since.
        after = head.after if head and head.after is not None else min((file.after for file in data), default=last)
        record = TimelineRecord(timeline=name, after=after)
        is_confirmed = head is not None or after < last
    else:
        is_confirmed = True
    if corrected_at:
        until, ranges = min(until, corrected_at), tuple(_ending_by(each, corrected_at) for each in ranges)
        since = record.since if record.since and record.since <= corrected_at else None
        record = record.model_copy(update={"corrected_at": corrected_at, "since": since})
    record = _brought_up_to_date(record, log, data, last, until)
    return _History(record, last, until, files, authentic, ranges, is_confirmed)


def _ending_by(found: LogRange, moment: datetime) -> LogRange:
    return found.model_copy(update={"start": min(found.start, moment), "end": min(found.end, moment)})


def _is_uncommitted(file: LogFile, head: TimelineHead | None, record: TimelineRecord | None) -> bool:
    """A segment beyond the head is from a capture that is still running, or that died. The record outlives the head."""
    if file.kind != "segment":
        return False
    if head:
        return file.last > head.revision
    return record is not None and record.end is not None and file.after <= record.end.revision < file.last


def _from_signed_base(found: LogRange, unsigned: Collection[str]) -> LogRange | None:
    """Return the part of a range that a merge accepts. It passes over an unsigned base for an older, signed one."""
    bases = tuple(dropwhile(lambda base: base.backup_id in unsigned, found.bases))
    if not bases:
        return None
    start = min(found.end, *(base.finished_at or base.taken_at for base in bases))
    return found.model_copy(update={"first_revision": bases[0].revision, "start": start, "bases": bases})


def _authentic(files: list[LogFile], unsigned: Collection[LogFile], head: TimelineHead | None) -> list[LogFile]:
    """Return the signed roll-ups, and the segments from which the chain leads to one of those or to the head."""
    # A merge follows the chain through events, so it never reaches a roll-up that has none.
    anchors = [file.last for file in files if file.kind == "rollup" and file not in unsigned and file.after < file.last]
    anchors += [head.revision] if head else []
    vouched = [
        (span.after, max((each for each in anchors if span.after <= each <= span.last), default=span.after))
        for span in log_spans(file for file in files if file.kind != "mismatch")
    ]
    # A merge prefers a roll-up to the segments that are left of it.
    shadows = [file for file in files if file in unsigned]

    def is_authentic(file: LogFile) -> bool:
        if file.kind != "segment":
            return file not in unsigned
        if any(each.after <= file.after < file.last <= each.last for each in shadows):
            return False
        return file.after == file.last or any(low <= file.after and file.last <= high for low, high in vouched)

    return list(filter(is_authentic, files))


def _brought_up_to_date(
    record: TimelineRecord, log: StoredLog, files: Sequence[LogFile], last: int, until: datetime
) -> TimelineRecord:
    name, trim = record.timeline, log.trim
    after = max(record.after, trim.revisions.get(name, 0) if trim else 0)
    whole = range_in(Span(name, after, last, until, "start"), log.bases)
    starts = [record.since, *(base.finished_at or base.taken_at for base in (whole.bases if whole else ()))]
    if record.since is None:
        # Before a roll-up has recorded the first base, it may be damaged, or expire because its files are lost.
        starts += _damaged_bases(log, name, until)
        if whole and not is_covered(files, after, whole.first_revision):
            starts.append(_start(name))
    trims = [record.trimmed_until, min(trim.until, until) if trim and trim.until > _start(name) else None]
    return record.model_copy(
        update={
            "after": after,
            "since": min(filter(None, starts), default=None),
            "trimmed_until": max(filter(None, trims), default=None),
        }
    )


def _damaged_bases(log: StoredLog, timeline: str, until: datetime) -> list[datetime]:
    """Return when each damaged backup of a timeline was taken."""
    return [each for each in log.damaged_backups if _start(timeline) <= each <= until]


def _is_stray(history: _History, histories: Sequence[_History], state: CaptureState | None) -> bool:
    """Return whether a capture stored the timeline's first segment, but the log continued elsewhere."""
    if history.is_confirmed:
        return False
    name = history.record.timeline
    is_overtaken = any(each.record.timeline < name and each.until > history.until for each in histories)
    return is_overtaken or (state is not None and state.timeline < name)


def _linked(log: StoredLog, histories: Sequence[_History]) -> Iterator[_History]:
    """Give each timeline its parent and, if another one follows, its end."""
    names = [each.record.timeline for each in histories]
    for history, parent, child in zip(histories, (None, *names), (*names[1:], None), strict=False):
        record, end = history.record, history.record.end
        if log.state and log.state.timeline == record.timeline:
            end = None
        elif child:
            # A timeline that continued after its recorded end was followed only by a slower capture's segment.
            is_settled = end is not None and end.reason != "restore" and end.until >= history.until
            reason = end.reason if end and is_settled else _end_reason(log, child)
            end = TimelineEnd(revision=history.last, until=history.until, reason=reason)
        yield replace(history, record=record.model_copy(update={"parent": record.parent or parent, "end": end}))


def _end_reason(log: StoredLog, child: str) -> EndReason:
    return "data_loss" if child in log.after_data_loss else parse_timeline_id(child)[1]


def assessments_at_first_backup(ranked: Sequence[BackupAssessment], since: datetime) -> tuple[BackupAssessment, ...]:
    """Return the assessments as they were when the first backup since a time was new: not yet undone or accepted."""
    first = next((each.entry for each in reversed(ranked) if each.is_usable and each.entry.taken_at >= since), None)
    if first is None:
        return ()
    older = [each.entry for each in ranked if each.backup_id < first.backup_id]
    undone_later = list(takewhile(lambda entry: first.undone and entry.undone, older))
    fresh = (entry.model_copy(update={"undone": False}) for entry in undone_later)
    return assess_backups(
        [first.model_copy(update={"undone": False, "accepted": False}), *fresh, *older[len(undone_later) :]]
    )


def _has_expired(history: _History) -> bool:
    return _is_given_up(history) and not history.captured and history.record.end is not None


def _is_given_up(history: _History) -> bool:
    return history.record.trimmed_until is not None and history.record.trimmed_until >= history.until


def _gaps(log: StoredLog, histories: Sequence[_History], *, paused: bool) -> list[LogGap]:
    gaps: list[LogGap] = []
    end: datetime | None = None
    reasons: list[EndReason] = []  # of the breaks since `end`
    for history, previous in zip(histories, (None, *histories), strict=False):
        if end is None and (end := _start_of_inherited_gap(log, history, previous)):
            reasons = reasons or [_end_reason(log, history.record.timeline)]
        losses = list(_losses(log, history))
        if starts := [each.start for each in losses] + [each.start for each in history.ranges]:
            if end and reasons and min(starts) > end:
                is_lost = end > _start(history.record.timeline) and _has_lost_its_start(log, history.record)
                gaps.append(LogGap(start=end, end=min(starts), reason="missing" if is_lost else _gravest(reasons)))
            gaps += losses
            end, reasons = max((history.until, *(each.end for each in history.ranges))), []
        elif end is None and (history.record.since or _is_given_up(history)):
            reasons = []  # it has expired, and so have the breaks before it
        if history.record.end:
            reasons.append(history.record.end.reason)
    if end and (reasons or paused):
        gaps.append(LogGap(start=end, end=None, reason=_gravest(reasons or ["pause"])))
    elif gaps and gaps[-1].end == end and not any(each.end == end for each in histories[-1].ranges):
        gaps[-1] = gaps[-1].model_copy(update={"end": None})
    return gaps


def _start_of_inherited_gap(log: StoredLog, history: _History, previous: _History | None) -> datetime | None:
    """The gap before a timeline outlives the timeline before it, whether that has expired or was lost."""
    # Without a record, its parent may have expired unnoticed. An older release may have trimmed its start, though.
    if _is_given_up(history) or (history.record.parent is None and _has_lost_its_start(log, history.record)):
        return None
    if log.trim:
        return max(log.trim.until, history.record.trimmed_until or log.trim.until)
    return previous.until if previous and history.captured and not previous.captured else None


def _has_lost_its_start(log: StoredLog, record: TimelineRecord) -> bool:
    """A timeline's id shows its first revision, even if the files went before anything else had recorded that."""
    is_trimmed = log.trim is not None and record.after <= log.trim.revisions.get(record.timeline, 0)
    return not is_trimmed and record.timeline != timeline_id(*parse_timeline_id(record.timeline), record.after)


def _gravest(reasons: Sequence[EndReason]) -> EndReason:
    return max(reasons, key=lambda reason: (reason == "data_loss", reason == "restore"))


def _losses(log: StoredLog, history: _History) -> Iterator[LogGap]:
    """Yield the periods that a timeline should be able to recover, but cannot."""
    record, ranges = history.record, history.ranges

    def gap(start: datetime, end: datetime, after: int, last: int, otherwise: GapReason) -> LogGap:
        reason = _loss_reason(log, history, after, last)
        if reason is None and otherwise == "missing":
            # No revision is lacking, so only the times show which files would have filled the period.
            unusable: dict[GapReason, Iterable[LogFile]] = {
                "damaged": (file for file in log.listing.damaged if file.timeline == record.timeline),
                "unsigned": set(history.captured) - set(history.authentic),
            }
            causes = (name for name, files in unusable.items() if any(f.until > start or f.until >= end for f in files))
            reason = next(causes, None)
        return LogGap(start=start, end=end, reason=reason or otherwise)

    if record.since and not _is_given_up(history):
        promised = max(record.since, record.trimmed_until or record.since)
        if not ranges:
            # Without writes, only the times show that the file which reached the base is gone.
            has_lost_base = bool(_damaged_bases(log, record.timeline, history.until))
            needed = min(record.since, history.until) if has_lost_base else record.since
            is_cut_short = all(file.until < needed for file in history.authentic)
            reason: GapReason = "missing" if is_cut_short else "no_base"
            yield gap(min(promised, history.until), history.until, record.after, history.last, reason)
        elif promised < ranges[0].start:
            yield gap(promised, ranges[0].start, record.after, ranges[0].first_revision, "no_base")
    for one, other in pairwise(ranges):
        if one.end < other.start:
            yield gap(one.end, other.start, one.last_revision, other.first_revision, "missing")
    if ranges and (ranges[-1].end < history.until or ranges[-1].last_revision < history.last):
        start = ranges[-1].end
        yield gap(start, max(start, history.until), ranges[-1].last_revision, history.last, "missing")


def _loss_reason(log: StoredLog, history: _History, after: int, last: int) -> GapReason | None:
    """Return why the revisions (`after`, `last`] cannot all be read, or None if they can."""

    def has_any(files: Iterable[LogFile]) -> bool:
        own = (file for file in files if file.timeline == history.record.timeline)
        return any(
            (file.after < last and after < file.last) or file.after == file.last == after == last for file in own
        )

    if has_any(file for file in history.captured if file.kind == "mismatch"):
        return "mismatch"
    if not history.captured or not is_covered(history.captured, after, last):
        # Of several holes, the last one is what keeps the gap open.
        hole = next((span.after for span in log_spans(history.captured) if span.after < last <= span.last), last)
        return (
            "damaged" if has_any(file for file in log.listing.damaged if file.after <= hole <= file.last) else "missing"
        )
    is_idle_and_unsigned = after == last and has_any(set(history.captured) - set(history.authentic))
    if is_idle_and_unsigned or not is_covered(history.authentic, after, last):
        return "unsigned"
    resumed = {each.bases[0].backup_id for each in history.ranges if each.first_revision == last}
    is_disproved = any(each.result == "damaged" and each.backup_id in resumed for each in log.proofs)
    return "damaged" if is_disproved else None


def _with_notice(gap: LogGap, proofs: Iterable[LogProof]) -> LogGap:
    """Add to a loss when the survey of one of these proofs first had all of it."""
    if not gap.is_loss:
        return gap
    notices = (
        known.noticed_at or survey.at
        for survey in filter(None, (proof.survey for proof in proofs))
        for known in survey.gaps
        if known.is_loss and known.start <= gap.start and (gap.end or gap.start) <= (known.end or survey.at)
    )
    return gap.model_copy(update={"noticed_at": min(notices, default=None)})


def _start(timeline: str) -> datetime:
    return parse_timeline_id(timeline)[0]
