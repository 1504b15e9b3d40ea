"""Decide when and with which backup the log is compared, and describe the result."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from math import ceil

from holdfast.common.timeouts import MAX_LAG
from holdfast.models.backup import Manifest
from holdfast.models.continuous import CaptureState, LogBase, LogFile, Timeline
from holdfast.models.log_status import LogProof, LogSurvey, RecoverablePeriod

# The time that a capture may take, including the scheduler's delay.
_CAPTURE_TIME = timedelta(seconds=10)


def proofs_prefix(cluster_id: str) -> str:
    return f"{cluster_id}/proofs/"


def proof_key(cluster_id: str, backup_id: str) -> str:
    return f"{proofs_prefix(cluster_id)}{backup_id}.json"


def has_reached(capture: CaptureState | None, manifest: Manifest) -> bool:
    """Return whether the log includes the snapshot, or has been captured since without reaching its revision."""
    if capture is None or capture.until < manifest.snapshot.started_at:
        return False
    return capture.revision >= manifest.database.revision or capture.until > manifest.snapshot.finished_at


def wait_for_capture(capture: CaptureState | None, interval: timedelta, since: datetime, now: datetime) -> int:
    """Return the seconds until the next capture should be stored, or 0 to give up. The wait began at `since`."""
    left = since + 2 * (interval + _CAPTURE_TIME) - now
    if capture is None or now - capture.until > MAX_LAG or left <= timedelta():
        return 0
    due = max(capture.until + interval - now, timedelta()) + _CAPTURE_TIME
    return ceil(min(due, interval + _CAPTURE_TIME, left).total_seconds())


def find_base(timeline: Timeline, backup_id: str) -> tuple[str, LogBase | None] | None:
    """Return a backup's timeline and the previous backup in its range, or None if it is in no range."""
    for found in reversed(timeline.ranges):
        if own := next((base for base in found.bases if base.backup_id == backup_id), None):
            earlier = (base for base in found.bases if base.revision <= own.revision and base.taken_at < own.taken_at)
            return found.timeline, max(earlier, key=lambda base: (base.revision, base.taken_at), default=None)
    return None


def survey_log(timeline: Timeline, files: Sequence[LogFile], now: datetime) -> LogSurvey:
    signed: dict[str, int] = {}
    for file in files:
        if file.kind == "rollup":
            signed[file.timeline] = max(file.last, signed.get(file.timeline, 0))
    # After a lost table, an older timeline's tail is never signed. That must not keep the alarm on for days.
    _, newest = max(((file.until, file.timeline) for file in files), default=(now, ""))
    segments = (file for file in files if file.kind == "segment" and file.timeline == newest)
    unsigned = (file.until for file in segments if file.last > max(file.after, signed.get(file.timeline, 0)))
    return LogSurvey(
        at=now,
        ranges=tuple(
            RecoverablePeriod(timeline=each.timeline, start=each.start, end=each.end) for each in timeline.ranges
        ),
        gaps=timeline.gaps,
        unsigned_since=min(unsigned, default=None),
    )


def describe_proof(proof: LogProof) -> str:
    """Return what is wrong, or "" if the log is proved or the backup starts a range."""
    return {
        "mismatch": f"backup {proof.base} plus the log differs from backup {proof.backup_id}: {proof.reason}",
        "damaged": f"the log between backups {proof.base} and {proof.backup_id} is damaged: {proof.reason}",
        "unproved": f"the log is not proved up to backup {proof.backup_id}: {proof.reason}",
    }.get(proof.result, "")
