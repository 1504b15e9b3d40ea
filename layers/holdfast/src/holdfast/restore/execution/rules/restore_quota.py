"""Whether a restored database will accept writes. A snapshot keeps its alarms, its old revisions and its free pages.

- kubeadm and RKE1: every restore clears the alarms. If the database is above 80 % of the quota, the restore also
  compacts and defragments it before an API server starts. It is refused with `backup_over_quota` only if the live keys
  and values take more than half of the quota, because their pages may then not fit.
- GKE on-prem's admin and user clusters behave like kubeadm. The other distributions refuse a backup that has an alarm,
  or that is larger than the quota.
"""

from collections.abc import Iterator

from holdfast.backup.rules.preflight import NEAR_QUOTA
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.text.figures import human_bytes
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.restore_options import RestoreMode
from holdfast.restore.execution.rules.restore_nodes import FILE_RESTORING_MODES
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, survey_after_restore

# At worst, bbolt needs about twice the size of the keys and values, because its pages are only partly filled.
_PAGE_OVERHEAD = 2
_CODE = "backup_over_quota"


def quota_after_restore(observed: ObservedCluster, backup: ChosenBackup, mode: RestoreMode) -> int:
    """Return the lowest quota of the members, or 0 if none is known."""
    layouts = (survey_after_restore(mode, survey, backup).etcd for survey in observed.surveys)
    return min((each.quota_bytes for each in layouts if each and each.quota_bytes), default=0)


def has_alarm(backup: ChosenBackup) -> bool:
    """An older report does not count alarms, but the backup's plan has a finding for each."""
    if backup.verified and backup.verified.database.alarms is not None:
        return backup.verified.database.alarms > 0
    findings = backup.plan.findings if backup.plan else ()
    return any(each.code in ("nospace_alarm", "corrupt_alarm") for each in findings)


def needs_space(backup: ChosenBackup, quota: int) -> bool:
    """Return whether the restored database has to shrink before clients write to it."""
    return backup.manifest.snapshot.raw_size > NEAR_QUOTA * quota if quota else has_alarm(backup)


def check_quota(
    observed: ObservedCluster, backup: ChosenBackup, mode: RestoreMode, *, reclaims: bool
) -> Iterator[Finding]:
    """`reclaims` means that the distribution's restore clears alarms, drops old revisions and shrinks the file."""
    quota, name = quota_after_restore(observed, backup, mode), backup.manifest.backup_id
    size = backup.manifest.snapshot.raw_size
    live = backup.verified.database.live_bytes if backup.verified else None
    needed = min(size, _PAGE_OVERHEAD * live) if reclaims and live is not None else size
    earlier = f"choose an earlier backup: holdfast backup list {backup.manifest.cluster_id}"
    if 0 < quota <= needed and not (reclaims and live is None):
        raising = f"raise etcd's quota-backend-bytes to {2 * needed} on every member"
        if mode in FILE_RESTORING_MODES:
            raising = f"put the nodes' files back as in the backup's runbook, {raising}, and use --mode etcd"
        yield refuse(
            _CODE,
            f"{name} needs up to {human_bytes(needed)}, so etcd would reach its quota of {human_bytes(quota)} again, "
            "and reject writes",
            f"Either {raising}, or {earlier}. To restore it anyway: --allow {_CODE}.",
        )
    elif has_alarm(backup) and not reclaims:
        yield refuse(
            _CODE,
            f"{name} was taken under an etcd alarm, such as NOSPACE, which this distribution's restore brings back",
            f"Either {earlier}. Or pass --allow {_CODE} and, as soon as etcd has started, compact and defragment it, "
            "and disarm its alarm.",
        )
    elif has_alarm(backup) or (reclaims and needs_space(backup, quota)):
        state = "was taken under an etcd alarm, such as NOSPACE" if has_alarm(backup) else "is close to etcd's quota"
        shrinks = needs_space(backup, quota)
        action = "drops its old revisions, shrinks it and clears any alarm" if shrinks else "clears the alarm"
        yield warn(_CODE, f"{name} {state}; the restore {action}", "Afterwards, find out what filled the database.")
