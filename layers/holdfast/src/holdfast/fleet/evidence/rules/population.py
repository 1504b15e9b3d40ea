"""Work out every backup that a schedule called for (the population, in audit terms), and whether it was taken.

A firing is one scheduled time. It is covered by the first verified backup, scheduled or manual, that starts before the
next firing. An adopted snapshot must also be newer than the previous firing.

The states:

- `taken`: verified by the deadline: the due time plus `flexible_minutes` plus one hour.
- `late`: verified later, or at a time that is not recorded.
- `missing`: no backup, or only one that is damaged, unverified, too old or dated later than its upload.
- `pending`: the deadline has not passed, and no failure was reported; not counted.

Coverage is the share of expected backups that are `taken` or `late`, rounded down.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from holdfast.common.naming import backup_id_of_run, parse_backup_id, scheduled_run_id
from holdfast.common.schedules.firings import Rate, parse_expression
from holdfast.common.schedules.freshness import CLOCK_SKEW, GRACE
from holdfast.common.text.figures import human_seconds
from holdfast.models.audit import AcceptedException, Alert
from holdfast.models.evidence import BackupEvidence, Coverage, ExpectedBackup, Period, ScheduleSpan, SlotState
from holdfast.models.run import Outcome

# Times are approximate: ids are accurate to the second, and a rate schedule's firings are inferred from a single id.
_TOLERANCE = timedelta(seconds=20)
_OVERDUE_CODES = frozenset(("backup_stale", "never_backed_up"))
_AFTER_VERIFY = ("Lock", "Retain", "Compare", "Finished")


@dataclass(frozen=True)
class Attempt:
    """A backup run, or a backup whose run left no report."""

    at: datetime  # the scheduled time, or the start time of an unscheduled run
    finished_at: datetime
    run_id: str
    scheduled: bool
    by: str
    backup_id: str | None  # None unless the backup is verified
    failure: str
    notified: bool  # a failure was published at `finished_at`
    verified_at: datetime | None = None  # None if the backup is not verified, or the time is not recorded


def verified_by_run(run: Outcome) -> bool:
    """Return whether the run's report shows that it verified its own backup."""
    if run.figures:
        return bool(run.figures.verify_seconds or run.figures.live_keys)
    return not run.read_again and run.error is not None and run.phase in _AFTER_VERIFY


def attempts_of(
    runs: Iterable[Outcome],
    backups: Iterable[BackupEvidence],
    started_by: Mapping[str, str],
    *,
    misdated: Collection[str] = (),
) -> list[Attempt]:
    """Join runs and backups, oldest first. `started_by` maps run ids to callers.

    `misdated` has the ids of runs whose clock was ahead. Their backups are older than they seem, and cover nothing.
    """
    runs = sorted(runs, key=lambda each: each.started_at, reverse=True)
    verified_again = {run.backup_id: run.finished_at for run in runs if run.read_again and not run.error}
    unmatched = {
        each.backup_id: each.model_copy(update={"verified_at": each.verified_at or verified_again.get(each.backup_id)})
        for each in backups
    }
    attempts = []
    # Newest first: several runs may have tried to adopt the same snapshot, and only the last can have succeeded.
    for run in runs:
        if run.read_again:
            continue
        backup = unmatched.pop(run.backup_id or "", None)
        at, _ = parse_backup_id(backup_id_of_run(run.cluster_id, run.run_id, run.started_at, run.kind))
        recurring = run.kind == "recurring"
        problem = _unusable_reason(backup)
        if backup and (run.run_id in misdated or backup.taken_at > run.finished_at + CLOCK_SKEW):
            problem = "the backup is dated later than its upload"
        attempts.append(
            Attempt(
                at=at,
                finished_at=run.finished_at,
                run_id=run.run_id,
                scheduled=recurring and run.run_id != scheduled_run_id(run.cluster_id, at, "version-changed"),
                by="schedule" if recurring else started_by.get(run.run_id, ""),
                backup_id=backup.backup_id if backup and not problem else None,
                failure=f"{run.error.code}: {run.error.message}" if run.error else problem,
                notified=run.error is not None,
                verified_at=run.finished_at if verified_by_run(run) else backup.verified_at if backup else None,
            )
        )
    attempts += map(_attempt_from_backup, unmatched.values())
    return sorted(attempts, key=lambda each: (each.at, each.run_id))


def _attempt_from_backup(backup: BackupEvidence) -> Attempt:
    scheduled = parse_backup_id(backup.backup_id)[1] == "recurring"
    return Attempt(
        at=backup.taken_at,
        finished_at=backup.verified_at or backup.taken_at,
        run_id="",
        scheduled=scheduled,
        by="schedule" if scheduled else "",
        backup_id=backup.backup_id if backup.is_verified else None,
        failure=_unusable_reason(backup),
        notified=False,
        verified_at=backup.verified_at,
    )


def _unusable_reason(backup: BackupEvidence | None) -> str:
    if backup is None or backup.is_verified:
        return ""
    return "the backup is damaged" if backup.level == "damaged" else "the backup was not verified"


def firings(span: ScheduleSpan, period: Period, anchor: datetime | None = None) -> Iterator[tuple[datetime, datetime]]:
    """Yield each firing in the period with the time of the next one.

    A rate schedule counts from its creation in EventBridge. That time is not recorded, so `anchor` must be the time of
    a known firing.
    """
    if span.paused or not span.expression:
        return
    schedule = parse_expression(span.expression, span.timezone)
    origin = anchor or span.start

    def after(moment: datetime) -> datetime | None:
        if isinstance(schedule, Rate):
            return origin + ((moment - origin) // schedule.interval + 1) * schedule.interval
        return schedule.next_firing(moment)

    first = min(anchor, span.start) if anchor and isinstance(schedule, Rate) else span.start + timedelta.resolution
    due = after(max(first, period.start) - timedelta.resolution)
    while due and due < span.end:
        following = after(due)
        yield due, following or span.end
        due = following


class Population:
    """Matches one cluster's firings with its backup attempts, which must be sorted by time."""

    def __init__(
        self, attempts: Sequence[Attempt], alerts: Iterable[Alert], exceptions: Sequence[AcceptedException]
    ) -> None:
        self._attempts = attempts
        self._verified = [each for each in attempts if each.backup_id]
        self._exceptions = exceptions
        self._alerts = sorted(each.at for each in alerts if _OVERDUE_CODES.intersection(each.codes))

    def expected(self, spans: Sequence[ScheduleSpan], period: Period, now: datetime) -> Iterator[ExpectedBackup]:
        slots: list[tuple[ScheduleSpan, datetime, datetime]] = []
        for span in spans:
            anchor = self._anchor(span, slots[-1][1] if slots else None)
            slots += [(span, *firing) for firing in firings(span, period, anchor)]
        for index, (span, due, following) in enumerate(slots, start=1):
            # After a schedule change, the new schedule may fire before the old one would have. One backup never covers
            # two firings.
            until = min(following, slots[index][1]) if index < len(slots) else following
            yield self._expected_backup(span, due, until, now)

    def _anchor(self, span: ScheduleSpan, last_due: datetime | None) -> datetime | None:
        """Return the time of the span's first scheduled run.

        A rate schedule fires as soon as it is created, which is just before the audit trail records the change. The
        search therefore starts slightly before the span.
        """
        start = max(span.start - _TOLERANCE, last_due + _TOLERANCE) if last_due else span.start - _TOLERANCE
        return next((each.at for each in self._between(start, span.end) if each.scheduled), None)

    def _between(self, start: datetime, end: datetime) -> Sequence[Attempt]:
        return self._attempts[_index(self._attempts, start) : _index(self._attempts, end)]

    def _expected_backup(self, span: ScheduleSpan, due: datetime, until: datetime, now: datetime) -> ExpectedBackup:
        attempts = self._between(due - _TOLERANCE, until - _TOLERANCE)
        attempts = [_reject_old_snapshot(each, span, due) for each in attempts]
        usable = [each for each in attempts if each.backup_id]
        deadline = due + timedelta(minutes=span.flexible_minutes) + GRACE
        on_time = [each for each in usable if each.verified_at and each.verified_at <= deadline]
        success = next(iter(on_time or usable), None)
        failed = any(each.notified for each in attempts)
        state: SlotState = "pending" if now < deadline and not failed else "missing"
        if success:
            state = "taken" if on_time else "late"
        slot = ExpectedBackup(
            due_at=due,
            timezone=span.timezone,
            state=state,
            backup_id=success.backup_id if success else None,
            runs=tuple(each.run_id for each in attempts if each.run_id),
        )
        return self._explain_gap(slot, attempts) if state in ("late", "missing") else slot

    def _explain_gap(self, gap: ExpectedBackup, attempts: Sequence[Attempt]) -> ExpectedBackup:
        index = _index(self._verified, gap.due_at - _TOLERANCE)
        previous = self._verified[index - 1] if index else None
        if gap.state == "missing" and attempts:  # skip adopted snapshots that were too old
            index = _index(self._verified, attempts[-1].at + timedelta.resolution)
        following = self._verified[index] if index < len(self._verified) else None
        notified_at = next((each.finished_at for each in attempts if each.notified), None)
        return gap.model_copy(
            update={
                "reason": _reason(gap, attempts),
                "alerted_at": notified_at or self._alert_between(previous, following),
                "next_backup_id": following.backup_id if following else None,
                "next_backup_by": following.by if following else "",
                "accepted": any(each.start <= gap.due_at < each.end for each in self._exceptions),
            }
        )

    def _alert_between(self, previous: Attempt | None, following: Attempt | None) -> datetime | None:
        """Return when an outage was reported. The freshness check reports each outage only once."""
        index = bisect_left(self._alerts, previous.finished_at) if previous else 0
        if index == len(self._alerts) or (following and self._alerts[index] > following.finished_at):
            return None
        return self._alerts[index]


def _index(attempts: Sequence[Attempt], moment: datetime) -> int:
    return bisect_left(attempts, moment, key=lambda each: each.at)


def _reject_old_snapshot(attempt: Attempt, span: ScheduleSpan, due: datetime) -> Attempt:
    """Return the attempt as a failure if it adopted a snapshot that is older than the firing before `due`."""
    taken_at = parse_backup_id(attempt.backup_id)[0] + _TOLERANCE if attempt.backup_id else due
    if taken_at >= due:
        return attempt
    schedule = parse_expression(span.expression, span.timezone)
    following = taken_at + schedule.interval if isinstance(schedule, Rate) else schedule.next_firing(taken_at)
    if following is None or following >= due:
        return attempt
    text = f"the adopted snapshot {attempt.backup_id} is older than the previous scheduled time"
    return replace(attempt, backup_id=None, failure=text)


def _reason(gap: ExpectedBackup, attempts: Sequence[Attempt]) -> str:
    scheduled = next((each for each in attempts if each.scheduled), None)
    if scheduled is None:
        return "no scheduled run is recorded"
    if scheduled.backup_id and scheduled.verified_at is None and not scheduled.failure:
        return "the time of the verification is not recorded"
    delay = human_seconds((scheduled.finished_at - gap.due_at).total_seconds())
    return scheduled.failure or f"finished {delay} after it was due"


def coverage(slots: Iterable[ExpectedBackup]) -> Coverage:
    counts = Counter(slot.state for slot in slots)
    covered = counts["taken"] + counts["late"]
    expected = covered + counts["missing"]
    return Coverage(
        expected=expected,
        taken=counts["taken"],
        late=counts["late"],
        missing=counts["missing"],
        percent=covered * 1000 // expected / 10 if expected else None,
    )
