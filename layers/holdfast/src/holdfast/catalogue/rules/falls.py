"""What follows from a fall in size that no operator has accepted.

Holdfast cannot know whether the deletion was intended. So it keeps the backup from before the fall, and shows both that
backup and the newest one wherever the user has to choose.

How a wipe differs from a fall in size:

- the evidence. A wipe: `kube-system` has a new UID, or nothing is left. If the UID is unknown: the revision fell too,
  or every Secret went with most of the keys. A fall in size: any other finding of suspicion.py.
- `latest` and `--at latest`. A wipe: stay before the wipe. A fall in size: stay before the fall for 24 hours from the
  first backup that shows it. A backup that shows a wipe ends that period early, and so does a restore, except of the
  nodes' own data.
- `retention accept`. A wipe: needs `--confirm ID`. A fall in size: needs no confirmation.

Holdfast cannot know whether a fall was intended. Until you accept it, `status` says what `latest` is, and restore plans
show the newest backup on each side of the fall, and the continuous log's points if there are any. If the cluster grows
back, the alarm ends, but the backup before the fall stays for 30 days.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import takewhile

from holdfast.catalogue.rules.assessment import FALL_HOLD, BackupAssessment, choose_latest
from holdfast.catalogue.rules.rewinds import KEPT_DAYS
from holdfast.catalogue.rules.suspicion import MIN_KEYS_RATIO
from holdfast.common.text.figures import age, minute
from holdfast.common.times import target_options
from holdfast.models.backup import BackupEntry
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.plan import Finding, info

RESTORE_CANDIDATE = "restore_candidate"


@dataclass(frozen=True)
class _Fall:
    """The newest backups on both sides of a fall. `latest` stays before the fall until `held_until`, if that is set."""

    before: BackupEntry
    after: BackupEntry
    evidence: str
    held_until: datetime | None


def candidate_findings(
    ranked: Sequence[BackupAssessment], now: datetime, log_end: Callable[[], datetime | None], *, is_healthy: bool
) -> tuple[Finding, ...]:
    """Return the states between which the approver of a restore has to choose, or () if there is no fall."""
    fall = _open_fall(ranked)
    if fall is None:
        return ()
    candidates = {
        f"before the cluster shrank, {_age(fall.before, now)}": fall.before.backup_id,
        f"after it shrank ({fall.evidence}), {_age(fall.after, now)}": fall.after.backup_id,
    }
    if (end := log_end()) and end > fall.after.taken_at:
        candidates["just before the deletion, from the log"] = "--before-deletion KIND/NAME"
        candidates["the end of the log"] = target_options(RecoveryTarget(at=end))
    options = "--allow cluster_healthy --wait" if is_healthy else "--wait"
    return tuple(
        info(RESTORE_CANDIDATE, f"{label}: holdfast restore run {fall.after.cluster_id} {source} {options}")
        for label, source in candidates.items()
    )


def backup_before_fall(ranked: Sequence[BackupAssessment], live_keys: int | None) -> str:
    """Return the backup that `latest` is held back at, or "" if there is none or the cluster has its size again."""
    fall = _open_fall(ranked)
    if fall is None or fall.held_until is None or live_keys is None:
        return ""
    return fall.before.backup_id if live_keys < MIN_KEYS_RATIO * fall.before.live_keys else ""


def latest_findings(ranked: Sequence[BackupAssessment], now: datetime) -> tuple[Finding, ...]:
    """Say what `latest` stands for, if a fall makes that a choice."""
    fall, latest = _open_fall(ranked), choose_latest(ranked).chosen
    if fall is None or latest is None:
        return ()
    text = f'"latest" is {latest.backup_id}, {_age(latest.entry, now)}'
    if fall.held_until:
        text += f", from before the cluster shrank; it moves past that fall at {minute(fall.held_until)}"
    else:
        text += f"; the last backup from before the cluster shrank is {fall.before.backup_id}, {_age(fall.before, now)}"
    hint = (
        f"See what is gone: holdfast object diff {fall.after.cluster_id} {fall.before.backup_id} {fall.after.backup_id}"
    )
    return (info("latest_backup", text, hint),)


def kept_for_falls(ranked: Sequence[BackupAssessment], kept: Collection[str]) -> dict[str, str]:
    """Return the backups to keep besides `kept`, each with its reason.

    A cluster that grows back to its size ends the alarm, but may still lack what was deleted.
    """
    history = _history(ranked)
    needed = {}
    for each in takewhile(lambda each: not each.entry.accepted, history):
        loss = each.loss
        if not (loss and loss.is_fall):
            continue
        if history[0].entry.taken_at - loss.first.taken_at <= timedelta(days=KEPT_DAYS):
            needed[loss.last_good] = f"the last backup before the cluster shrank, kept for {KEPT_DAYS} days"
            needed.setdefault(loss.first.backup_id, "shows when the cluster shrank")
    return {backup: reason for backup, reason in needed.items() if backup not in kept}


def _history(ranked: Sequence[BackupAssessment]) -> list[BackupAssessment]:
    """Return the usable backups from which the cluster's data descends, newest first."""
    return [
        each for each in ranked if each.is_usable and each.entry.is_witness and not each.has("undone", "future_dated")
    ]


def _open_fall(ranked: Sequence[BackupAssessment]) -> _Fall | None:
    """Return the fall that the newest backup shows. After a wipe, that is the newest backup before the wipe."""
    history = [each for each in _history(ranked) if each.loss is None or each.loss.is_fall]
    if not history or (loss := history[0].loss) is None:
        return None
    before = next((each.entry for each in history[1:] if each.backup_id <= loss.last_good), None)
    if before is None:
        return None
    held_until = None if history[0].can_be_latest else loss.noticed_at + FALL_HOLD
    return _Fall(before, history[0].entry, loss.evidence, held_until)


def _age(entry: BackupEntry, now: datetime) -> str:
    return f"{age(max(0, (now - entry.taken_at).total_seconds()))} old"
