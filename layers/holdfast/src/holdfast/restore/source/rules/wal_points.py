"""Decisions about a point that is built from a member's write-ahead log, because there is no continuous log.

Limits of a point that is built from a write-ahead log:

- An undo puts back whole objects, as they were before the incident's first write. With `--overwrite`, it therefore
  reverts their later edits too. The list's notes name such objects, unless only labels or annotations changed.
- The result is exact, or refused with `point_unrecoverable`. A refused run names the newest backup that has the object,
  among the last 30.
- The log's reach must cover the backup's age plus the time that you took to notice. A restore starts a new log. A run
  tries the five newest backups as the base, and up to seven older ones.
- Objects come back as they were just before the incident's first deletion. An unrelated deletion within ten seconds
  counts as part of it. A Job or bare pod counts only if it was deleted after the first other object.
- A run refuses a database above 4 GiB with `point_too_large`, before it copies the log. Use `snapshot salvage` instead.
- After a restore to a point that was too late, run `snapshot salvage` on the old data directory, which the nodes keep.
- Turning continuous backup on makes these commands use only its log, so undo the deletion first.
- Times come from the Leases in `kube-system`, and so from the nodes' clocks. If those Leases are encrypted, `--at` is
  refused, and `--before-deletion` may go back to the first deletion since the backup.
- The limits of a replay apply. No restore brings back a deleted volume's data.
"""

from collections.abc import Collection, Sequence

from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.errors import HoldfastError, RefusedError
from holdfast.formats.kubernetes.etcd_key import SYSTEM_NAMESPACE
from holdfast.models.continuous import MergedPoint, RecoveryTarget
from holdfast.models.restore import ChangeRequest
from holdfast.models.restore_source import RestoreSource, SourceSearch
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.source.rules.copy_list import is_own_history, reported_copies
from holdfast.restore.source.rules.source_plan import NodeData, all_logs, stored_alternative

BEFORE_THE_LOSS = RecoveryTarget(before_deletion=f"namespace/{SYSTEM_NAMESPACE}")
# Which backups to try as the base, counted from the newest. Each costs a download and a replay.
_BASE_AGES = (0, 1, 2, 3, 4, 6, 8, 12, 16, 32, 64)


def log_to_copy(observed: ObservedCluster, without: Collection[str] = ()) -> NodeData | None:
    """Return the longest log of a member that keeps up, or else the log of the member that has got furthest."""
    reported = {each.name: each for each in reported_copies(observed) if each.kind != "wal" and not each.folder}
    logs = [log for log in all_logs(observed) if log.node not in without]

    def preference(log: NodeData) -> tuple[int, int]:
        copy = reported.get(log.node)
        files = round(log.size / 64_000_000)
        return (1 + files if copy.is_complete else 0, copy.revision) if copy else (0, 0)

    return max(logs, key=preference, default=None)


def bases_for(target: RecoveryTarget, ranked: Sequence[BackupAssessment]) -> list[BackupAssessment]:
    """Return the backups to replay onto, newest first. A point needs its base's secrets bundles."""
    own = [each for each in ranked if is_own_history(each) and not each.entry.emergency]
    # The replay rejects an import that the log does not continue.
    own += (each for each in ranked if each.can_be_latest and not each.entry.is_witness)
    earlier = [
        each
        for each in own
        if each.entry.revision <= (target.revision or each.entry.revision)
        and each.entry.taken_at <= (target.at or each.entry.taken_at)
    ]
    return [each for age, each in enumerate(earlier) if age in _BASE_AGES or each is earlier[-1]]


def if_emptied_in_place(source: RestoreSource, search: SourceSearch) -> RestoreSource:
    """Mark a backup that the logs may continue: unlike a wipe, a deletion of all keys lets the revision rise."""
    may_continue = source.kind == "backup" and search.has_logs and search.emptied_revision > search.history.revision
    return source.model_copy(update={"may_continue": may_continue})


def continued(source: RestoreSource, merged: MergedPoint, reached: int) -> RestoreSource:
    """Replace a backup, which has `reached` a revision, with the point before the loss if that is newer."""
    point, source = merged.point, source.model_copy(update={"may_continue": False})
    if point.revision <= reached:
        return source
    changes = {"kind": "log", "node": point.node, "backup": merged.backup_id, "revision": point.revision}
    alternatives = (*stored_alternative(point.cluster_id, source), *source.alternatives)
    return source.model_copy(update={**changes, "alternatives": alternatives})


def not_continued(source: RestoreSource, request: ChangeRequest, error: HoldfastError) -> RestoreSource:
    """Keep the backup. Raises RefusedError `no_emergency_snapshot` if another attempt could still get further."""
    if error.code != "point_unrecoverable" and "no_emergency_snapshot" not in request.allow:
        raise RefusedError(
            "no_emergency_snapshot",
            f"the write-ahead logs may have newer data than any backup, but {error.message}",
            hint="Fix the cause and start the restore again. To give that data up: --allow no_emergency_snapshot.",
        ) from error
    return source.model_copy(update={"may_continue": False, "rejected": (*source.rejected, error.message)})
