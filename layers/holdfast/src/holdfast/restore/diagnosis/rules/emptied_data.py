"""Decide from the nodes alone that etcd has started again without its data. data_loss.py decides it from backups.

The running data must be under a week old, and must not come from a restore. Then either of these shows a loss:

- a node still has the member's former data, which was in use under the present certificate authority;
- the certificate authority is over a day older than the data. An installer creates both at once.

A cluster that was set up with an existing authority looks the same, so a backup of the running data settles the matter.
"""

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from holdfast.catalogue.rules.assessment import BackupAssessment
from holdfast.common.text.advised_restore import advised_restore
from holdfast.common.text.figures import age
from holdfast.models.data_copy import DataCopy
from holdfast.models.data_loss import LossOnNodes
from holdfast.models.node import NodeEtcd
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.source.rules.other_folders import folder_copies
from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP

# Younger data may be that of a cluster that has started again empty.
YOUNG = timedelta(days=7)
_LONG_BEFORE = timedelta(days=1)
# The members are emptied one after another, so the last may still write for a moment.
_SHUTDOWN = timedelta(seconds=30)


def loss_on_nodes(
    observed: ObservedCluster, cluster_id: str, now: datetime, ranked: Sequence[BackupAssessment] = ()
) -> LossOnNodes | None:
    began, founded = _began_empty(observed, now), authority_written_at(observed)
    if began is None or founded is None or now - began >= YOUNG:
        return None
    backups = (each.entry for each in ranked if each.is_usable and each.entry.is_witness)
    if any(each.taken_at >= began and not each.emergency for each in backups):
        return None
    if last_write := _last_former_write(list(folder_copies(observed)), founded, began):
        after, evidence = min(last_write, began), "etcd has started again empty, and its former data is still there"
    elif began - founded > _LONG_BEFORE:
        gap = age((began - founded).total_seconds())
        after, evidence = founded, f"etcd's data is {gap} younger than its certificate authority, so it started empty"
    else:
        return None
    return LossOnNodes(
        cluster_id=cluster_id, after=after, before=began, evidence=evidence, command=advised_restore(cluster_id)
    )


def authority_written_at(observed: ObservedCluster) -> datetime | None:
    """Return the date of the oldest file of etcd's certificate authority. A node that joins gets a new file."""
    files = ((each.inventory.files, each.etcd.ca) for each in observed.reported_surveys if each.inventory and each.etcd)
    times = [int(time) for marks, ca in files if (time := marks.get(ca, "").partition(":")[2]).isdigit()]
    return datetime.fromtimestamp(min(times), UTC) if times else None


def is_restored_manually(etcds: Sequence[NodeEtcd]) -> bool:
    """Only restored data has fewer Raft entries than revisions. Holdfast's own restores also raise the revision."""
    statuses = (each.status for each in etcds if not each.status.is_sqlite)
    return any(0 < each.raft_index < each.revision < MIN_REVISION_BUMP for each in statuses)


def _began_empty(observed: ObservedCluster, now: datetime) -> datetime | None:
    """Every revision but the first takes a Raft entry, so only restored data has fewer entries than revisions."""
    statuses = [each for each in (observed.etcd.statuses if observed.etcd else ()) if each.leader_id != "0"]
    if not statuses or any(each.is_sqlite or each.raft_index < each.revision for each in statuses):
        return None
    has_no_keys = bool(observed.contents) and not any(each.keys for each in observed.contents.values())
    return now if has_no_keys else observed.data_began


def _last_former_write(folders: Sequence[DataCopy], founded: datetime, began: datetime) -> datetime | None:
    """A copy that was made after the running data began may be a copy of that data."""
    times = (each.stored_at for each in folders if each.stored_at and not each.objection)
    return max((each for each in times if founded <= each <= began + _SHUTDOWN), default=None)
