"""Classify each of a cluster's last 30 days by its backups.

Past days are compared with the current schedule.
"""

from collections.abc import Sequence
from datetime import UTC, date, datetime, time, timedelta

from holdfast.catalogue.rules.assessment import is_verified
from holdfast.common.naming import parse_backup_id
from holdfast.common.schedules.firings import Cron, Rate, parse_expression
from holdfast.common.schedules.freshness import GRACE
from holdfast.models.backup import BackupEntry
from holdfast.models.report import Day, DayState
from holdfast.models.run import RunRecord
from holdfast.models.schedule import ScheduleRequest

DAYS = 30
_DAY = timedelta(days=1)
# The longest delay between a scheduled time and the start of its run.
_START_DELAY = timedelta(minutes=5)


def backup_days(
    schedule: ScheduleRequest | None,
    backups: Sequence[BackupEntry],
    runs: Sequence[RunRecord],
    now: datetime,
    *,
    runs_complete: bool,
) -> tuple[Day, ...]:
    """Return the last 30 days in UTC, oldest first, including today.

    All days are judged by the current schedule. `runs_complete` means that `runs` includes every run in the period.
    An imported file does not show that the cluster was backed up on its day.
    """
    imports = {each.backup_id for each in backups if not each.is_witness}
    backups = [each for each in backups if each.is_witness]
    runs = [run for run in runs if run.backup_id not in imports]
    verified = {each.taken_at.date() for each in backups if is_verified(each.state)}
    damaged = {each.taken_at.date() for each in backups if each.state == "damaged"}
    verified_by_runs = {moment.date() for moment in _verified_by_runs(runs)}
    backup_times = sorted({*(each.taken_at for each in backups if is_verified(each.state)), *_verified_by_runs(runs)})
    window = timedelta(minutes=schedule.flexible_minutes if schedule else 0)
    known_since = _known_since(backups, runs, now, window, runs_complete=runs_complete)
    firings = parse_expression(schedule.expression, schedule.timezone) if schedule and schedule.enabled else None
    cutoff = now - GRACE - window

    def state(day: date) -> DayState:
        if day in verified:
            return "verified"
        if day in damaged:
            return "damaged"
        if day in verified_by_runs:
            return "removed"
        if day < known_since.date():
            return "unknown"
        return "none" if firings and _was_due(firings, day, known_since, cutoff, backup_times) else "not expected"

    days = [now.date() - _DAY * days_ago for days_ago in reversed(range(DAYS))]
    return tuple(Day(date=day, state=state(day)) for day in days)


def _verified_by_runs(runs: Sequence[RunRecord]) -> list[datetime]:
    """Return the times of the backups that the runs verified, including those removed since."""
    return [
        parse_backup_id(run.backup_id)[0]
        for run in runs
        if run.backup_id and run.job == "backup" and run.outcome and run.outcome.figures and not run.outcome.is_merge
        if run.outcome.status == "succeeded" and run.outcome.figures.verify_seconds
    ]


def _known_since(
    backups: Sequence[BackupEntry], runs: Sequence[RunRecord], now: datetime, window: timedelta, *, runs_complete: bool
) -> datetime:
    """Return the time from which a day without a backup counts as a gap.

    Retention removes backups, so only run records can prove that no backup was taken. A cluster without run records may
    be new, so it has no gaps.
    """
    start_times = [run.started_at for run in runs]
    if runs_complete:
        start_times += [each.taken_at for each in backups]
    first = min(start_times, default=None)
    if first is None:
        return now
    return max(datetime.combine(first.date(), time(), UTC), first - window - _START_DELAY)


def _was_due(
    firings: Cron | Rate, day: date, since: datetime, cutoff: datetime, backup_times: Sequence[datetime]
) -> bool:
    """Return whether a backup was due by the end of the day, or by `cutoff` if that is earlier."""
    begin = max(datetime.combine(day, time(), UTC), since)
    end = min(datetime.combine(day, time(), UTC) + _DAY, cutoff)
    if end <= begin:
        return False
    if isinstance(firings, Cron):
        return firings.count(begin - timedelta(microseconds=1), end - timedelta(microseconds=1), limit=1) > 0
    # A rate schedule's exact times are unknown, so count from the last backup, or else from the start of the day.
    last = max((each for each in backup_times if each < end), default=begin)
    return end - last > firings.interval + GRACE
