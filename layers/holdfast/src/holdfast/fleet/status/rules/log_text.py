"""Text about a continuous log, shared by `holdfast status`, chat, the fleet page and evidence."""

from holdfast.common.text.figures import age, plural
from holdfast.continuous.rules.timeline_text import GAP_REASONS
from holdfast.models.log_status import LogStatus, ProofResult

# Evidence also knows gaps that a listing of the log does not show.
GAP_CAUSES: dict[str, str] = {
    **{str(reason): text for reason, text in GAP_REASONS.items()},
    "first": "the log had no backup to start from yet",
    "unknown": "no capture is recorded",
}
_PROOFS: dict[ProofResult | None, str] = {"mismatch": "mismatch", "damaged": "damaged", "unproved": "not proved"}


def log_summary(log: LogStatus | None) -> str:
    """Return a table cell such as `45 s behind, 1 gap`."""
    if log is None:
        return "-"
    closed = sum(gap.end is not None for gap in log.gaps)
    parts = (_capture_state(log), plural(closed, "gap") if closed else "", _PROOFS.get(log.proof, ""))
    return ", ".join(filter(None, parts))


def _capture_state(log: LogStatus) -> str:
    if log.paused:
        return "paused"
    if log.lag_s is None:
        return "no capture" if log.checked else "unknown"
    if any(gap.end is None for gap in log.gaps):
        return "interrupted" if log.recoverable_from else "no range"
    return f"{age(log.lag_s)} behind"
