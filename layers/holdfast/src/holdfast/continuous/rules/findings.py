"""Derive the status and the findings of a continuous log.

`BackupStaleAlarm` fires after a loss or missed events, and if there is no capture for five minutes, no roll-up for
three hours, or no range an hour after the log started. `holdfast status` names the cause.

The freshness check reports a capture that has stopped within 20 minutes, or within 10 with `FreshnessMinutes=5`. With
more than 100 logs, it notices a deleted file or an overdue roll-up only at the next backup; `holdfast status ID`
notices at once.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from holdfast.common.log_keys import parse_timeline_id
from holdfast.common.text.figures import age, minute, moment
from holdfast.common.text.log_query import log_query
from holdfast.common.timeouts import MAX_LAG
from holdfast.continuous.rules.heads import head_of
from holdfast.continuous.rules.proof import describe_proof
from holdfast.continuous.rules.timeline_text import future_findings, gap_text, gaps_to_report, idle_finding
from holdfast.models.backup import BackupEntry
from holdfast.models.continuous import CaptureState, LogGap
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast.models.freshness import Freshness
from holdfast.models.log_status import LogProof, LogStatus, LogSurvey
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.text import sanitize

# The time that a backup has to get its proof, and that a new log has to get its first backup.
_GRACE = timedelta(hours=1)
# Roll-ups are hourly, so this allows for one that fails.
_ROLLUP_OVERDUE_AFTER = timedelta(hours=3)
# A gap that has closed remains a finding for this long. It remains in the status until the log expires.
_GAP_REPORTED_FOR = timedelta(days=1)
# The longest interval of the freshness check, so that a gap raises the alarm even if it closes between two checks.
_GAP_ALARMS_FOR = timedelta(minutes=30)
_UNPROTECTED = ("log_not_started", "log_lagging", "log_no_range", "log_interrupted", "log_rollup_overdue")


@dataclass(frozen=True)
class LogFacts:
    cluster_id: str
    spec: ContinuousSpec
    capture: CaptureState | None
    survey: LogSurvey
    proofs: Sequence[LogProof]  # of the newest backups, newest first
    newest_backup: BackupEntry | None
    is_idle: bool = False  # nothing is expected to run the captures
    is_local: bool = False  # a data folder's scheduler runs them, not a function
    lacks_scheduler: bool = False
    backups: Sequence[BackupEntry] = ()  # newest first


def extend_survey(survey: LogSurvey | None, capture: CaptureState | None, now: datetime) -> LogSurvey:
    """Bring an earlier survey up to date, assuming that the captures since then are stored."""
    if survey is None:
        return LogSurvey(at=now)
    noticed = {"noticed_at": survey.at}
    gaps = (gap.model_copy(update=noticed) if gap.is_loss and not gap.noticed_at else gap for gap in survey.gaps)
    survey = survey.model_copy(update={"gaps": tuple(gaps)})
    if capture is None or not survey.ranges or _open_gap(survey.gaps):
        return survey
    *earlier, last = survey.ranges
    head = head_of(capture, last.timeline)
    until = (head.corrected_at or head.until) if head else last.end
    return survey.model_copy(update={"ranges": (*earlier, last.model_copy(update={"end": max(last.end, until)}))})


def assess_log(facts: LogFacts, now: datetime) -> tuple[LogStatus, list[Finding]]:
    ranges, gaps, proof = facts.survey.ranges, _gaps(facts), _current_proof(facts, now)
    if facts.lacks_scheduler and proof and proof.result == "unproved":  # no backup is compared until it runs again
        proof = None
    until = _captured_until(facts.capture)
    if until and ranges and not _open_gap(gaps):
        until = min(until, ranges[-1].end)  # the bucket has the last word
    status = LogStatus(
        paused=facts.spec.paused,
        lag_s=max(0, int((now - until).total_seconds())) if until else None,
        recoverable_from=ranges[0].start if ranges else None,
        recoverable_until=ranges[-1].end if ranges else None,
        gaps=gaps_to_report(gaps, facts.spec, now),
        proof=proof.result if proof else None,
    )
    if facts.spec.paused:
        return status, []
    if facts.is_idle:
        return status, [idle_finding()]
    return status, [
        *future_findings(_captured_until(facts.capture), now),
        *_capture_findings(facts, status, now),
        *_gap_findings(facts, status, now, is_resuming=_has_resumed(facts.capture, now - _GRACE)),
        *_proof_findings(proof),
    ]


def _captured_until(capture: CaptureState | None) -> datetime | None:
    return (capture.corrected_at or capture.until) if capture else None


def is_log_stale(cluster: Freshness, now: datetime) -> bool:
    """Return whether the log fails to protect writes now, or has just had a gap that the operator did not cause."""
    log = cluster.log
    codes = (*_UNPROTECTED, "clock_suspect") if log else _UNPROTECTED
    if any(finding.code in codes and finding.level == "refuse" for finding in cluster.findings):
        return True
    gaps = log.gaps if log and not log.paused else ()
    unplanned = (gap for gap in gaps if gap.is_loss or gap.reason in ("gap", "backlog", "clock"))
    return any(gap.end and _age(gap, gap.end, now) <= _GAP_ALARMS_FOR for gap in unplanned)


def _age(gap: LogGap, end: datetime, now: datetime) -> timedelta:
    """Return for how long a closed gap has been known. Old files can be lost at any time, so that may be since now."""
    return now - max(end, gap.noticed_at or now) if gap.is_loss else now - end


def _has_resumed(capture: CaptureState | None, since: datetime) -> bool:
    """Return whether a pause ended after this time."""
    if capture is None:
        return False
    started, reason = parse_timeline_id(capture.timeline)
    resumed_at = capture.resumed_at or (started if reason == "pause" else None)
    return resumed_at is not None and resumed_at > since


def _open_gap(gaps: Sequence[LogGap]) -> LogGap | None:
    return next((gap for gap in gaps if gap.end is None), None)


def _gaps(facts: LogFacts) -> tuple[LogGap, ...]:
    """Return the survey's gaps, and an open one if the current timeline has no range."""
    capture, ranges, gaps = facts.capture, facts.survey.ranges, facts.survey.gaps
    if capture is None or _open_gap(gaps) or any(each.timeline >= capture.timeline for each in ranges):
        return gaps
    started, reason = parse_timeline_id(capture.timeline)
    return *gaps, LogGap(start=ranges[-1].end if ranges else started, end=None, reason=reason)


def _current_proof(facts: LogFacts, now: datetime) -> LogProof | None:
    """Return the proof of the newest backup. While its run may still be in progress, the previous proof stands."""
    backup, proofs = facts.newest_backup, facts.proofs
    finished = next((each for each in proofs if each.survey), None)
    # A comparison that did not finish must not clear the alarm of the one before it.
    if backup is None or now - backup.taken_at < _GRACE or (finished and finished.result in ("mismatch", "damaged")):
        return finished
    if proofs and proofs[0].backup_id == backup.backup_id:
        return proofs[0]
    if facts.capture is None or backup.taken_at < parse_timeline_id(facts.capture.timeline)[0]:
        return finished
    return LogProof(
        cluster_id=facts.cluster_id,
        backup_id=backup.backup_id,
        taken_at=backup.taken_at,
        revision=0,
        result="unproved",
        reason="there is no record of a comparison",
    )


def _capture_hint(facts: LogFacts) -> str:
    if facts.lacks_scheduler:
        return "The scheduler has stopped. Start it again: holdfast scheduler"
    check = f"Test the connection: holdfast cluster check {facts.cluster_id}."
    if facts.is_local:
        return f"{check} Then read the scheduler's output."
    return f"{check} Then read the log of the function capture: {log_query(phase='Capture', cluster=facts.cluster_id)}"


def _capture_findings(facts: LogFacts, status: LogStatus, now: datetime) -> Iterator[Finding]:
    name, survey, hint = facts.cluster_id, facts.survey, _capture_hint(facts)
    if status.lag_s is None:
        yield refuse("log_not_started", f"{name} has continuous backup, but no capture has succeeded", hint)
    elif status.lag_s > MAX_LAG.total_seconds() and not _has_resumed(facts.capture, now - MAX_LAG):
        text = f"the log is {age(status.lag_s)} behind: it ends at {minute(now - timedelta(seconds=status.lag_s))}"
        if facts.capture and facts.capture.error_code:
            text += f"; the last capture failed: {facts.capture.error_code}: {sanitize(facts.capture.error_message)}"
        yield refuse("log_lagging", text, hint)
    if survey.record_problem:
        yield refuse(
            "log_damaged", survey.record_problem, f"Find out who wrote to the backups: holdfast timeline {name}"
        )
    if survey.unsigned_since and survey.at - survey.unsigned_since > _ROLLUP_OVERDUE_AFTER:
        text = f"the log since {minute(survey.unsigned_since)} is in no roll-up, so it is not signed or locked"
        if not facts.is_local:
            hint = f"Read the log of the function rollup: {log_query(phase='Rollup')}"
        yield refuse("log_rollup_overdue", text, hint)


def _is_of_own_restore(gap: LogGap, backups: Sequence[BackupEntry]) -> bool:
    """Return whether Holdfast has restored the cluster during the gap, as far as the backups around it show."""
    if gap.reason not in ("restore", "pause"):  # the latter if no scheduler has captured since
        return False
    for newer, backup in zip((None, *backups), backups, strict=False):
        is_last_before = backup.next_restore and (newer is None or newer.next_restore != backup.next_restore)
        overlaps = (gap.end is None or backup.taken_at <= gap.end) and (newer is None or newer.taken_at >= gap.start)
        if is_last_before and overlaps:
            return True
    return False


def _awaits_backup(gap: LogGap, facts: LogFacts, now: datetime) -> bool:
    """Return whether the log has only just started again after a restore, so that its backup may still be running."""
    if facts.capture is None or not _is_of_own_restore(gap, facts.backups):
        return False
    return now - max(parse_timeline_id(facts.capture.timeline)[0], facts.backups[0].taken_at) < _GRACE


def _gap_findings(facts: LogFacts, status: LogStatus, now: datetime, *, is_resuming: bool) -> Iterator[Finding]:
    cluster_id = facts.cluster_id
    if gap := _open_gap(status.gaps):
        hint = f"A backup starts the next range: holdfast backup run {cluster_id} --wait"
        if status.recoverable_from is None and not gap.is_loss:
            is_new = gap.reason == "start" and now - gap.start < _GRACE
            level = warn if is_new or (is_resuming and gap.reason == "pause") else refuse
            yield level("log_no_range", "no point can be recovered until the log has a backup to start from", hint)
        else:
            text = f"no point after {moment(gap.start)} can be recovered: {gap_text(gap)}"
            level = warn if (is_resuming and gap.reason == "pause") or _awaits_backup(gap, facts, now) else refuse
            yield level("log_interrupted" if status.recoverable_from else "log_no_range", text, hint)
    unexpected = [gap for gap in status.gaps if not _is_of_own_restore(gap, facts.backups)]
    if recent := [(gap, gap.end) for gap in unexpected if gap.end and _age(gap, gap.end, now) < _GAP_REPORTED_FOR]:
        gap, end = min(reversed(recent), key=lambda each: _age(each[0], each[1], now))
        text = f"no point from {moment(gap.start)} to {moment(end)} can be recovered: {gap_text(gap)}"
        yield warn("log_gap", text, f"List all ranges and gaps: holdfast timeline {cluster_id}")


def _proof_findings(proof: LogProof | None) -> Iterator[Finding]:
    if proof is None:
        return
    text, again = describe_proof(proof), f"holdfast backup run {proof.cluster_id} --wait"
    if proof.result == "mismatch":
        hint = (
            f"The points between them are now refused. Take a backup, which also checks for a corrupt member: {again}"
        )
        yield refuse("log_mismatch", text, hint)
    elif proof.result == "damaged":
        hint = f"Check the bucket for older versions of the file, and who wrote to it. Then take a backup: {again}"
        yield refuse("log_damaged", text, hint)
    elif proof.result == "unproved":
        yield warn("log_unproved", text, f"The next backup is compared again. To take one now: {again}")
