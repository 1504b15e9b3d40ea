"""Derive a cluster's state from its drill results. An inconclusive drill counts as neither a pass nor a failure.

A failed drill raises `DrillFailedAlarm`, which stays on until another drill passes. If the failed drill tested a point
in time, the alarm also ends by itself after eight days.

If the newest tested backup failed (`drill_failed`), the alarm ends only when that backup or a newer one passes a drill.
Until then, retention pauses.

The freshness check also warns of inconclusive and slow drills, and of two days without one.

If the drill records cannot be listed, the cluster's freshness state is `unknown` and retention removes nothing.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from holdfast.catalogue.rules.assessment import is_verified
from holdfast.common.naming import parse_backup_id
from holdfast.common.text.figures import human_seconds, minute, moment
from holdfast.common.text.log_query import log_query
from holdfast.common.times import target_options
from holdfast.models.backup import BackupEntry
from holdfast.models.cluster import ClusterSpec
from holdfast.models.drill import DrillEntry, DrillRecord
from holdfast.models.freshness import RestoredBackup
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.text import sanitize

OVERDUE_AFTER = timedelta(days=2)
# The result of a point's drill counts until the next weekly one is overdue.
POINT_RESULT_LASTS = timedelta(days=8)
# If drills stop, retention must not keep the last restored backup forever.
KEEP_RESTORED_FOR = timedelta(days=30)
_MAX_CAUSE_LENGTH = 300
# The `started_by` of scheduled drills.
SCHEDULER = "schedule"


@dataclass(frozen=True)
class DrillResults:
    """The drills that determine a cluster's state."""

    latest: DrillEntry | None = None
    # The drill of the newest backup that passed. Only each backup's last conclusive drill counts.
    restored: DrillEntry | None = None
    newest_failure: DrillEntry | None = None  # set if the newest tested backup failed its drill
    older_failure: DrillEntry | None = None  # a failed drill of an older backup; set until any later drill passes
    # Drills of points in the continuous log. They say nothing about a backup, and a backup's drill nothing about them.
    point_failure: DrillEntry | None = None  # set if the last conclusive one failed
    point_inconclusive: DrillEntry | None = None  # set if the last one was scheduled and inconclusive


def summarize(drills: Iterable[DrillEntry], backups: Iterable[BackupEntry] = ()) -> DrillResults:
    """Summarize drills, which must be sorted newest first. Stops reading as soon as the result is known.

    The drill of an import among `backups` does not show whether the cluster's own backups work. It neither ends their
    failure nor takes the place of their last pass.
    """
    imports = {each.backup_id for each in backups if not each.is_witness}
    latest = None
    verdicts: dict[str, DrillEntry] = {}
    for drill in (each for each in drills if not each.is_of_point):
        latest = latest or drill
        if drill.result == "inconclusive" or drill.backup_id is None or drill.backup_id in verdicts:
            continue
        verdicts[drill.backup_id] = drill
        if drill.result == "passed" and drill.reason in ("newest", "version-change") and drill.backup_id not in imports:
            break  # every earlier drill tested this backup or an older one
    if not verdicts:
        return DrillResults(latest)
    conclusive = list(verdicts.values())
    own = [each for each in conclusive if each.backup_id not in imports] or conclusive
    last_failure = next((each for each in (own[0], conclusive[0]) if each.result == "failed"), None)
    by_backup = sorted(own, key=_taken_at, reverse=True)
    newest_failure = by_backup[0] if by_backup[0].result == "failed" else None
    return DrillResults(
        latest=latest,
        restored=next((each for each in by_backup if each.result == "passed"), None),
        newest_failure=newest_failure,
        older_failure=None if newest_failure else last_failure,
    )


def with_point_results(results: DrillResults, drills: Iterable[DrillEntry]) -> DrillResults:
    """Add the results of the drills of points. `drills` must be sorted newest first."""
    points = [each for each in drills if each.is_of_point and (each.result, each.reason) != ("inconclusive", "point")]
    conclusive = next((each for each in points if each.result != "inconclusive"), None)
    return replace(
        results,
        point_failure=conclusive if conclusive and conclusive.result == "failed" else None,
        point_inconclusive=points[0] if points and points[0].result == "inconclusive" else None,
    )


def failed_drills(drills: Iterable[DrillEntry]) -> dict[str, str]:
    """Map each backup whose last conclusive drill failed to that drill's id. `drills` must be sorted newest first."""
    return {backup: drill.drill_id for backup, drill in _last_conclusive(drills).items() if drill.result == "failed"}


def passed_drills(drills: Iterable[DrillEntry]) -> set[str]:
    """Return the backups whose last conclusive drill passed. `drills` must be sorted newest first."""
    return {backup for backup, drill in _last_conclusive(drills).items() if drill.result == "passed"}


def _last_conclusive(drills: Iterable[DrillEntry]) -> dict[str, DrillEntry]:
    last: dict[str, DrillEntry] = {}
    for drill in drills:
        if drill.backup_id and drill.result != "inconclusive":
            last.setdefault(drill.backup_id, drill)
    return last


def restored_backup(results: DrillResults, backups: Sequence[BackupEntry], now: datetime) -> RestoredBackup | None:
    """Return the newest backup that passed a drill, unless it has since been removed or damaged."""
    drill = results.restored
    backup = next((each for each in backups if drill and each.backup_id == drill.backup_id), None)
    if drill is None or backup is None or not is_verified(backup.state):
        return None
    return RestoredBackup(
        backup_id=backup.backup_id,
        taken_at=backup.taken_at,
        drill_id=drill.drill_id,
        at=drill.requested_at,
        age_s=max(0, int((now - drill.requested_at).total_seconds())),
        level=drill.level,
        restore_seconds=drill.restore_seconds or 0.0,
        decryption_skipped=drill.decryption_skipped,
    )


def backup_to_keep(results: DrillResults, backups: Sequence[BackupEntry]) -> str:
    """Return the id of the last backup that passed a drill, or "" if retention need not keep it.

    Without this rule, a frequent schedule could expire that backup before the next drill. If that drill then showed
    the newer backups to be unusable, no proven backup would be left.
    """
    drill = results.restored
    if drill is None or any(each.taken_at > drill.requested_at + KEEP_RESTORED_FOR for each in backups):
        return ""
    return drill.backup_id or ""


def drill_findings(
    spec: ClusterSpec, results: DrillResults, now: datetime, *, on_aws: bool = True
) -> Iterator[Finding]:
    """Yield the findings about a cluster's drills.

    A finding includes the drill's error and hint only if the drill is a full `DrillRecord`, not just a `DrillEntry`.
    """
    latest, restored, target = results.latest, results.restored, spec.drill.target_seconds
    if results.newest_failure:
        finding = failure_finding(results.newest_failure)
        yield finding.model_copy(update={"text": f"{finding.text}; retention is paused"})
    if results.older_failure:
        yield refuse("drill_older_failed", *_explain(results.older_failure, "failed"))
    if results.point_failure:
        yield refuse("drill_point_failed", *_explain(results.point_failure, "failed"))
    inconclusive = latest if latest and latest.result == "inconclusive" else results.point_inconclusive
    if inconclusive and not spec.drill.paused:
        yield warn("drill_inconclusive", *_explain(inconclusive, "was inconclusive"))
    is_scheduled = isinstance(latest, DrillRecord) and latest.started_by == SCHEDULER
    if latest and is_scheduled and is_overdue(spec, latest, now):
        text = f"no drill has finished since {minute(latest.requested_at)}"
        query = log_query(phase="ScheduleDrills")
        log = f"the log of the function schedule-drills: {query}" if on_aws else "the scheduler's output"
        hint = f"Check {log}. Then run: holdfast drill run {spec.id}"
        yield warn("drill_overdue", text, hint)
    if restored and target and (seconds := restored.restore_seconds or 0) > target:
        text = f"restoring {restored.backup_id} took {human_seconds(seconds)}; the target is {human_seconds(target)}"
        yield warn("drill_slow", text, f"See which step was slow: {show_command(restored)}")


def failure_finding(drill: DrillEntry) -> Finding:
    """Return the finding that pauses retention."""
    return refuse("drill_failed", *_explain(drill, "failed"))


def is_overdue(spec: ClusterSpec, latest: DrillEntry, now: datetime) -> bool:
    return is_nightly(spec) and now - latest.requested_at > OVERDUE_AFTER


def decryption_caveat(drill: DrillEntry | RestoredBackup) -> str:
    """Return a suffix for a drill's level or restore time if the drill did not decrypt Secrets, otherwise ""."""
    return ", not decrypted" if drill.decryption_skipped else ""


def show_command(drill: DrillEntry) -> str:
    return f"holdfast drill show {drill.cluster_id} {drill.drill_id}"


def _explain(drill: DrillEntry, outcome: str) -> tuple[str, str]:
    """Return the text and the hint for a drill that did not pass."""
    text = f"the restore drill of {drill_subject(drill) or 'the newest backup'} {outcome}"
    details = f"See the details: {show_command(drill)}"
    error = drill.error if isinstance(drill, DrillRecord) else None
    if error is None:
        return text, details
    return f"{text}: {sanitize(error.message, _MAX_CAUSE_LENGTH)} [{error.display_code}]", error.hint or details


def _taken_at(drill: DrillEntry) -> datetime:
    """Return when the drill's backup was taken, capped at the drill's time in case the backup is future-dated."""
    return min(parse_backup_id(drill.backup_id)[0], drill.requested_at) if drill.backup_id else drill.requested_at


def drill_subject(drill: DrillEntry) -> str:
    """Return the backup's id or a description of the point; "" if the drill found no backup."""
    if not drill.is_of_point:
        return drill.backup_id or ""
    if isinstance(drill, DrillRecord) and drill.point:
        return f"revision {drill.point.revision} ({moment(drill.point.at)})"
    if isinstance(drill, DrillRecord) and drill.target:
        return f"the point {target_options(drill.target)}"
    return "a point in time"


def is_nightly(spec: ClusterSpec) -> bool:
    """Return whether a drill is expected every night."""
    return not spec.drill.paused and not (spec.schedule and spec.schedule.paused)
