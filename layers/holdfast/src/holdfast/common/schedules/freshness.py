"""Decide whether a cluster's last verified backup is as recent as its schedule requires.

Lateness is measured in missed firings (scheduled times) rather than hours. A Monday-to-Friday schedule is therefore not
late on Sunday. A firing counts as missed only after a grace period, so a schedule that fires every five minutes can
tolerate a failure.

With a `rate` schedule, the next backup is due one interval after the last verified one. A manual backup can stand in
for a scheduled one. A group's clusters are backed up one after another, so each gets ten more minutes for every cluster
that is ahead of it.

Only the schedule that was in force at the time counts, so changing or resuming a schedule makes no backup late.
Changing a `rate` schedule may restart its interval; that excuses one missed backup, however often it is changed.
Holdfast reads earlier schedules from the audit trail. If it cannot, it assumes that the schedule never changed.

The states, and whether each raises an alarm:

- `fresh`: every scheduled backup exists.
- `stale`: a scheduled backup was missed. Alarm: yes.
- `never`: there is a schedule but no verified backup yet. Alarm: once the first backup is missed.
- `paused`: the schedule is paused.
- `unscheduled`: there is no schedule.
- `unknown`: the check failed. Alarm: after 30 minutes.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from holdfast.common.naming import parse_backup_id
from holdfast.common.schedules.firings import Cron, parse_expression
from holdfast.common.schedules.schedule import schedule_request
from holdfast.errors import HoldfastError, TransientError
from holdfast.models.base import Model
from holdfast.models.cluster import ClusterSpec
from holdfast.models.evidence import ScheduleSpan
from holdfast.models.freshness import Freshness, FreshnessChange, FreshnessReport, FreshnessState
from holdfast.models.plan import Finding

# The time allowed between a firing and the verification of its backup.
GRACE = timedelta(hours=1)
# The further time for each cluster that is ahead in a group's queue.
_TURN = timedelta(minutes=10)
# S3 rejects requests from a client whose clock is off by more than this.
CLOCK_SKEW = timedelta(minutes=15)
# Missed firings are counted up to this limit.
MAX_MISSED = 1000
LATE_CODES = frozenset({"backup_stale", "never_backed_up"})


@dataclass(frozen=True)
class ObservedBackup:
    """A complete, verified backup, with the times at which it was taken and stored."""

    backup_id: str
    taken_at: datetime
    stored_at: datetime

    @property
    def at(self) -> datetime:
        """The earlier of the two times.

        Either can be too late: `taken_at` if a clock was fast, and `stored_at` if the bucket was copied.
        """
        return min(self.taken_at, self.stored_at)

    @property
    def is_future_dated(self) -> bool:
        return self.taken_at > self.stored_at + CLOCK_SKEW


class Expectation(Model):
    """What the schedule requires.

    `longest` is the maximum allowed age of the last backup (None if no backup is expected). `missed` is the number of
    missed firings.
    """

    longest: timedelta | None
    missed: int
    is_from_history: bool = False


def freshness(
    spec: ClusterSpec,
    observed: Sequence[ObservedBackup],
    other_findings: Sequence[Finding],
    suspicious: Sequence[Finding],
    now: datetime,
    past: Sequence[ScheduleSpan] = (),
    *,
    queued_behind: int = 0,
) -> Freshness:
    """Evaluate a cluster's freshness from the newest backup in `observed`.

    `suspicious` holds the findings about that backup's content, and `other_findings` holds all other findings so far.
    `past` and `queued_behind` are as for `expectation`.
    """
    newest = max(observed, key=lambda each: each.at, default=None)
    expected = expectation(spec, newest.at if newest else None, now, past, queued_behind=queued_behind)
    findings = [*other_findings, *_clock_findings(spec, observed, newest, now)]
    state = _state(spec, newest, expected, now)
    findings += _late_findings(spec, state, newest, expected)
    return Freshness(
        cluster_id=spec.id,
        state=state,
        backup_id=newest.backup_id if newest else None,
        at=newest.at if newest else None,
        age_s=max(0, int((now - newest.at).total_seconds())) if newest else None,
        expected_s=int(expected.longest.total_seconds()) if expected.longest is not None else None,
        missed=expected.missed if newest else 0,
        awaits_first_backup=state == "never" and expected.is_from_history and not expected.missed,
        suspicious=any(finding.level == "refuse" for finding in suspicious),
        findings=(*findings, *suspicious),
    )


def unknown_freshness(cluster_id: str, error: HoldfastError) -> Freshness:
    """Return the result of a failed check, which must not be mistaken for "no backups"."""
    level = "warn" if isinstance(error, TransientError) else "refuse"
    return Freshness(
        cluster_id=cluster_id, state="unknown", findings=(_finding(level, error.code, error.message, error.hint),)
    )


def expectation(
    spec: ClusterSpec,
    last_backup_at: datetime | None,
    now: datetime,
    past: Sequence[ScheduleSpan] = (),
    *,
    queued_behind: int = 0,
) -> Expectation:
    """`past` has the schedules that were in force since the last backup, and is ignored unless it ends in today's.

    `queued_behind` is the number of clusters that a group's schedule backs up before this one.
    """
    request = schedule_request(spec)
    if request is None or not request.enabled:
        return Expectation(longest=None, missed=0)
    firings = parse_expression(request.expression, request.timezone)
    grace = GRACE + timedelta(minutes=request.flexible_minutes) + queued_behind * _TURN
    cutoff = now - grace
    # An adopted snapshot predates the firing by up to one interval, so allow one extra interval.
    extra_intervals = 1 if request.adopt else 0
    gap = firings.longest_gap(now) if isinstance(firings, Cron) else firings.interval
    today = (request.expression, request.timezone, False)
    is_from_history = bool(past) and (past[-1].expression, past[-1].timezone, past[-1].paused) == today
    if is_from_history:
        missed = _missed_in([each for each in past if each.expression and not each.paused], last_backup_at, cutoff)
    else:
        missed = _count(request.expression, request.timezone, last_backup_at, cutoff) if last_backup_at else 0
    return Expectation(
        longest=None if gap is None else gap * (1 + extra_intervals) + grace,
        missed=max(0, min(missed, MAX_MISSED) - extra_intervals),
        is_from_history=is_from_history,
    )


def _missed_in(spans: Sequence[ScheduleSpan], last_backup_at: datetime | None, cutoff: datetime) -> int:
    """A change may restart a rate's interval. That excuses one interval, however often the schedule was changed."""
    missed, intervals = 0, 0.0
    for span in spans:
        start, end = max(span.start, last_backup_at or span.start), min(span.end, cutoff)
        missed += _count(span.expression, span.timezone, start, end)
        if not isinstance(firings := parse_expression(span.expression, span.timezone), Cron):
            intervals += max(0.0, (end - start) / firings.interval)
    return max(missed, int(intervals) - 1)


def _count(expression: str, timezone: str, after: datetime, until: datetime) -> int:
    firings = parse_expression(expression, timezone)
    if isinstance(firings, Cron):
        return firings.count(after, until, limit=MAX_MISSED)
    return max(0, (until - after) // firings.interval)


def _state(spec: ClusterSpec, newest: ObservedBackup | None, expected: Expectation, now: datetime) -> FreshnessState:
    if newest is not None and newest.at > now + CLOCK_SKEW:
        return "unknown"
    if spec.schedule is None:
        return "unscheduled"
    if spec.schedule.paused:
        return "paused"
    if newest is None:
        return "never"
    return "stale" if expected.missed else "fresh"


def _clock_findings(
    spec: ClusterSpec, observed: Sequence[ObservedBackup], newest: ObservedBackup | None, now: datetime
) -> list[Finding]:
    if newest is not None and newest.at > now + CLOCK_SKEW:
        text = (
            f"the store received {newest.backup_id} at {newest.stored_at:%Y-%m-%d %H:%M}, but the time here is "
            f"{now:%Y-%m-%d %H:%M}"
        )
        return [_finding("refuse", "clock_suspect", text, "Correct the clock of the machine that runs the check.")]
    future_dated = [each for each in observed if each.is_future_dated]
    if not future_dated:
        return []
    backup = future_dated[0]
    text = f"{backup.backup_id} reached the store at {backup.stored_at:%Y-%m-%d %H:%M}, before the time in its id"
    hint = f"Check whether a wrong clock makes this backup look newer than it is: holdfast backup list {spec.id}"
    return [_finding("warn", "clock_suspect", text, hint)]


def _late_findings(
    spec: ClusterSpec, state: FreshnessState, newest: ObservedBackup | None, expected: Expectation
) -> list[Finding]:
    hint = (
        f"Check the last runs: holdfast run list {spec.id}. Back up now: holdfast backup run {spec.id} --wait. If no "
        "scheduled run has started, repair the schedule: holdfast cluster apply -f FILE"
    )
    if state == "unscheduled" and spec.group and newest and parse_backup_id(newest.backup_id)[1] == "recurring":
        text = f"scheduled backups have stopped, because the group {spec.group} has no schedule"
        hint = "Add a schedule to this cluster's file, or one with `group: true` to a cluster of the group."
        return [_finding("warn", "group_unscheduled", text, hint)]
    steps = sum(expected.missed >= count for count in (4, 16, 64, 256))
    if state == "never":
        text = f"{spec.id} has a schedule but no verified backup"
        return [_finding("refuse", "never_backed_up", text, hint).escalated(steps)]
    if state != "stale" or newest is None:
        return []
    text = f"the last verified backup is from {newest.at:%Y-%m-%d %H:%M} UTC; {_describe_missed(expected.missed)} since"
    return [_finding("refuse", "backup_stale", text, hint).escalated(steps)]


def _describe_missed(missed: int) -> str:
    number = f"{missed} or more" if missed == MAX_MISSED else str(missed)
    return f"{number} backups were due" if missed > 1 else "one backup was due"


def _finding(level: str, code: str, text: str, hint: str) -> Finding:
    return Finding(level="refuse" if level == "refuse" else "warn", code=code, text=text, hint=hint)


def codes(cluster: Freshness) -> tuple[str, ...]:
    """Return the codes to announce. That a new cluster has no backup yet is no news."""
    found = {finding.code for finding in cluster.findings if finding.level != "info"}
    return tuple(sorted(found - {"never_backed_up"} if cluster.awaits_first_backup else found))


def changes(report: FreshnessReport, reported: Mapping[str, Sequence[str]]) -> FreshnessChange | None:
    """Return what changed since the last notification, or None.

    `reported` maps each cluster to the finding codes that were last reported. Transient errors do not count as changes.
    """
    checked = [each for each in report.clusters if not each.is_briefly_unknown]
    worse = [each for each in checked if codes(each) and codes(each) != tuple(reported.get(each.cluster_id, ()))]
    with_findings = {each.cluster_id for each in report.clusters if codes(each)}
    cleared = sorted(name for name, before in reported.items() if before and name not in with_findings)
    if not worse and not cleared:
        return None
    idle = {each.cluster_id for each in report.clusters if each.state in ("paused", "unscheduled")}
    stopped = tuple(name for name in cleared if name in idle and LATE_CODES.intersection(reported[name]))
    return FreshnessChange(checked_at=report.checked_at, worse=tuple(worse), cleared=tuple(cleared), stopped=stopped)
