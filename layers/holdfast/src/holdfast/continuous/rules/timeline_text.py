"""Explain a timeline: its problems, its gaps, and why a target lies outside its ranges."""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta, tzinfo

from holdfast.common.text.figures import age, plural
from holdfast.common.text.name_lists import join_first
from holdfast.common.timeouts import MAX_LAG
from holdfast.common.times import format_time
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.continuous import GapReason, LogFile, LogGap, LogRange, Timeline
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast.models.log_status import LogProof
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.timeline import TimelineReport

GAP_REASONS: dict[GapReason, str] = {
    "start": "capture started afresh",
    "gap": "etcd compacted changes before they were captured",
    "backlog": "too many changes were waiting to be captured",
    "restore": "etcd was restored or reset",  # without an earlier backup, a loss of data looks the same
    "upgrade": "etcd's version changed",
    "pause": "capture was paused",
    "clock": "the clock had been ahead, and was set back",
    "data_loss": "the cluster lost its data",
    "unsigned": "the log has no signature",
    "no_base": "the backup that the log continues is gone, damaged or unsigned",
    "missing": "a file of the log is missing",
    "mismatch": "the log contradicts a backup",
    "damaged": "a file of the log is damaged",
}
_ACCEPT_UNSIGNED = "If you know the cause, such as a lost table, restore such a point with --allow log_unsigned."
_FIND_LOST_FILES = "Check the bucket's lifecycle rules, and its older versions of the files."


def gap_text(gap: LogGap) -> str:
    """Return a gap's reason. Until the next backup, a restore cannot be told from a loss of data."""
    if gap.reason == "restore" and gap.end is None:
        return "etcd's history changed, by a restore or a loss of data"
    return GAP_REASONS[gap.reason]


def gaps_to_report(gaps: Sequence[LogGap], spec: ContinuousSpec, now: datetime) -> tuple[LogGap, ...]:
    """Return the gaps that reach into `keep`. Retention makes older ones itself, if it leaves a file behind."""
    return tuple(gap for gap in gaps if gap.end is None or gap.end > now - spec.window)


def timeline_report(
    timeline: Timeline,
    files: Sequence[LogFile],
    unknown: Sequence[str],
    spec: ContinuousSpec | None,
    now: datetime,
    *,
    is_idle: bool = False,
) -> TimelineReport:
    """Add the lag and the problems to a timeline. `unknown` has the keys in the log's folder that are not its files."""
    until = max((file.until for file in files if file.kind != "mismatch"), default=None)
    if until and until > now + MAX_LAG:  # the ranges leave out what a corrected clock had dated ahead
        until = max((each.end for each in timeline.ranges), default=now)
    lag = None if until is None else max(now - until, timedelta())
    findings = [
        *future_findings(until, now),
        *_capture_findings(timeline, lag, spec, is_idle=is_idle),
        *_file_findings(timeline.cluster_id, files, unknown),
        *_loss_findings(gaps_to_report(timeline.gaps, spec or ContinuousSpec(), now)),
    ]
    return TimelineReport(
        **dict(timeline),
        enabled=spec is not None,
        captured_until=until,
        lag_s=None if lag is None else round(lag.total_seconds()),
        findings=tuple(findings),
    )


def future_findings(until: datetime | None, now: datetime) -> Iterator[Finding]:
    if until and until > now + MAX_LAG:
        text = f"the log ends in the future, at {format_time(until, UTC)}, so its age is unknown"
        hint = "Check this machine's clock. If that is right, the next capture starts a new log."
        yield refuse("clock_suspect", text, hint)


def idle_finding() -> Finding:
    text = "continuous backup is idle, because no scheduler keeps running"
    return info("log_not_started", text, "To use it, keep this running: holdfast scheduler")


def _capture_findings(
    timeline: Timeline, lag: timedelta | None, spec: ContinuousSpec | None, *, is_idle: bool
) -> Iterator[Finding]:
    cluster = timeline.cluster_id
    check = f"Check the cluster: holdfast status {cluster}"
    loss = next((gap for gap in timeline.gaps if gap.is_loss and gap.end is None), None)
    if spec is None:
        hint = "To turn it on, add `continuous: true` to the cluster file, and apply it: holdfast cluster apply -f FILE"
        yield info("continuous_off", f"continuous backup is off for {cluster}", hint)
    elif spec.paused:
        hint = "To resume it, remove `paused` from the cluster file, and apply it: holdfast cluster apply -f FILE"
        yield warn("log_paused", "capture is paused, so newer writes cannot be recovered", hint)
    elif lag is None and loss is None:
        yield idle_finding() if is_idle else warn("log_not_started", "nothing has been captured yet", check)
    elif lag is not None and lag > MAX_LAG:
        text = f"nothing was captured for {age(round(lag.total_seconds()))}, so newer writes cannot be recovered"
        yield warn("log_lagging", text, check)
    code, backup = "log_interrupted" if timeline.ranges else "log_no_range", f"holdfast backup run {cluster} --wait"
    emptied = next((gap for gap in timeline.gaps if gap.reason == "data_loss" and gap.end is None), None)
    if spec and loss:
        text = f"no point after {format_time(loss.start, UTC)} can be recovered: {gap_text(loss)}"
        cause = "" if loss.reason == "unsigned" else f"{_FIND_LOST_FILES} "
        yield warn(code, text, f"{cause}A backup starts the next range: {backup}")
    elif spec and emptied:
        yield warn(
            code, f"no point after {format_time(emptied.start, UTC)} can be recovered: {gap_text(emptied)}", check
        )
    elif spec and lag is not None and (not timeline.ranges or any(_needs_backup(gap, spec) for gap in timeline.gaps)):
        text = "the newest part of the log cannot be recovered, because it has no verified backup to start from"
        yield warn(code, text, f"Take one: {backup}")


def _needs_backup(gap: LogGap, spec: ContinuousSpec) -> bool:
    return gap.end is None and not (spec.paused and gap.reason == "pause")


def _loss_findings(gaps: Sequence[LogGap]) -> Iterator[Finding]:
    if lost := [gap for gap in gaps if gap.is_loss and gap.reason != "damaged" and gap.end]:
        text = (
            f"{plural(len(lost), 'period')} that the log had captured can no longer be recovered: {gap_text(lost[-1])}"
        )
        yield warn("log_gap", text, _ACCEPT_UNSIGNED if lost[-1].reason == "unsigned" else _FIND_LOST_FILES)


def record_findings(error: HoldfastError | None) -> Iterator[Finding]:
    if error:
        yield warn(error.code, f"lost files may go unnoticed, because {error.message}", error.hint)


def state_findings(error: HoldfastError | None) -> Iterator[Finding]:
    if error:
        yield warn(error.code, f"the newest points cannot be authenticated, because {error.message}", error.hint)


def _file_findings(cluster: str, files: Sequence[LogFile], unknown: Sequence[str]) -> Iterator[Finding]:
    if marked := [f"{file.after + 1} to {file.last}" for file in files if file.kind == "mismatch"]:
        text = f"revisions {join_first(marked, 3)} contradict a backup, and are in no range"
        yield warn("log_mismatch", text, f"Compare the members: holdfast member status {cluster}")
    if unknown:
        text = f"ignored {plural(len(unknown), 'unknown file')} in the log, so the ranges may be wrong: {unknown[0]}"
        yield warn("log_file_unknown", text, "Upgrade Holdfast, or find out who wrote to the backups.")


def damage_finding(proof: LogProof) -> Finding:
    text = f"the log between the backups {proof.base} and {proof.backup_id} is damaged: {proof.reason}"
    return warn("log_damaged", text, "Use one of those backups. Points before the damaged file may still work.")


def timeline_rows(timeline: Timeline, zone: tzinfo | None) -> list[tuple[str, str, str, str]]:
    """Return the start, end, state and details of each range and gap, oldest first."""
    periods: list[tuple[datetime, datetime | None, str, str]] = []
    for each in timeline.ranges:
        details = f"revisions {each.first_revision} to {each.last_revision}, {plural(len(each.bases), 'backup')}"
        caveat = ", after the loss of data" if _follows_data_loss(timeline, each) else ""
        periods.append((each.start, each.end, "recoverable", details + caveat))
    periods += [(gap.start, gap.end, "gap", gap_text(gap)) for gap in timeline.gaps]
    return [
        (
            format_time(_rounded_up(start) if state != "gap" else start, zone),
            format_time(end, zone) if end else "now",
            state,
            details,
        )
        for start, end, state, details in sorted(periods, key=lambda period: period[0])
    ]


def _follows_data_loss(timeline: Timeline, found: LogRange) -> bool:
    """Return whether the cluster lost its data before this range, and was not restored in between."""
    breaks = (gap for gap in timeline.gaps if gap.reason in ("data_loss", "restore") and gap.start < found.start)
    last = max(breaks, key=lambda gap: gap.start, default=None)
    return last is not None and last.reason == "data_loss"


def start_text(start: datetime) -> str:
    """Format the start of a range for a page, with the same second as in `timeline_rows`."""
    return f"{_rounded_up(start):%Y-%m-%d %H:%M:%SZ}"


def _rounded_up(moment: datetime) -> datetime:
    """Round the start of a range up to a whole second, so that --at accepts it as it is shown."""
    return moment + timedelta(microseconds=-moment.microsecond % 1_000_000)


def no_range(cluster_id: str) -> RefusedError:
    return RefusedError(
        "point_unrecoverable",
        f"{cluster_id} has no continuous log that starts from a verified backup",
        hint=f"Find out why: holdfast timeline {cluster_id}. Or use a backup: holdfast backup list {cluster_id}",
    )


def time_outside(timeline: Timeline, moment: datetime, command: str) -> RefusedError:
    """Refuse a time that is in no range. The hint has `command` with the nearest point on each side."""
    before = max((each for each in timeline.ranges if each.end < moment), key=lambda each: each.end, default=None)
    after = next((each for each in timeline.ranges if each.start > moment), None)
    gap = next((each for each in timeline.gaps if each.start <= moment <= (each.end or moment)), None)
    return _outside(timeline, format_time(moment, UTC), before, after, gap, command)


def revision_outside(
    timeline: Timeline, subject: str, revision: int, command: str, timeline_id: str = ""
) -> RefusedError:
    """Refuse a revision that is in no range. With `timeline_id`, the nearest points are those around that timeline."""

    def position(each: LogRange) -> tuple[str, int]:
        return each.timeline if timeline_id else "", each.first_revision

    ordered = sorted(timeline.ranges, key=position)
    before = next((each for each in reversed(ordered) if position(each) < (timeline_id, revision)), None)
    after = next((each for each in ordered if position(each) > (timeline_id, revision)), None)
    gap = next((each for each in timeline.gaps if before and each.start == before.end), None)
    return _outside(timeline, subject, before, after, gap, command)


def _outside(
    timeline: Timeline,
    subject: str,
    before: LogRange | None,
    after: LogRange | None,
    gap: LogGap | None,
    command: str,
) -> RefusedError:
    cluster = timeline.cluster_id
    hints = []
    if before:
        option = _option(timeline, before, before.last_revision, before.end)
        hints.append(f"Use the nearest earlier point ({format_time(before.end, UTC)}): {command} {option}")
    if after:
        option = _option(timeline, after, after.first_revision, after.start)
        when = format_time(_rounded_up(after.start), UTC)
        hints.append(f"{'Or' if before else 'Use'} the nearest later point ({when}): {command} {option}")
    if before is None:
        where = f"before the first range of {cluster}" + (f": {gap_text(gap)}" if gap else "")
        hints.append(f"Or choose an older backup: holdfast backup list {cluster}")
    elif gap or after:
        where = f"in a gap in the log of {cluster}" + (f": {gap_text(gap)}" if gap else "")
    else:
        where = f"after the last capture of {cluster}"
    return RefusedError("point_unrecoverable", f"{subject} is {where}", hint="\n".join(hints))


def _option(timeline: Timeline, found: LogRange, revision: int, moment: datetime) -> str:
    """Name one end of a range: by its revision, unless a later range has reused that."""
    if ranges_with(timeline, revision)[-1] == found:
        return f"--revision {revision}"
    return f"--at {moment.isoformat().replace('+00:00', 'Z')}"


def ranges_with(timeline: Timeline, revision: int) -> list[LogRange]:
    """Return the ranges that have this revision, oldest first. After a restore, there may be several."""
    return [each for each in timeline.ranges if each.first_revision <= revision <= each.last_revision]


def unsigned_point(outside: RefusedError) -> RefusedError:
    """Turn the refusal of a target into one that names the override."""
    hint = f"{outside.hint}\nIf you know the cause, such as a lost table, pass --allow log_unsigned."
    return RefusedError("log_unsigned", f"the point cannot be authenticated: {outside.message}", hint=hint)
