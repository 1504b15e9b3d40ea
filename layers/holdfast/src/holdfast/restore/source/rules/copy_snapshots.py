"""The copies of the data that a distribution's servers have saved on their own disks.

K3s, RKE2, RKE1 and OpenShift keep snapshots on their nodes. If no member has intact data, and the newest of those is
newer than any backup, the cure begins with `holdfast backup adopt`. Without a stack, the commands pass it to the
salvage as `--base`. A restore never adopts one on its own, but its plan warns with `newer_own_snapshot`.
"""

import shlex
from collections.abc import Iterator
from datetime import datetime

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.naming import parse_backup_id
from holdfast.common.text.figures import minute
from holdfast.models.data_copy import DataCopy
from holdfast.models.node import OwnSnapshot
from holdfast.models.plan import Finding, warn
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster


def newest_own_snapshot(observed: ObservedCluster, after: datetime | None = None) -> OwnSnapshot | None:
    """Only its date is known until it is read."""
    found = (each for survey in observed.reported_surveys for each in survey.own_snapshots if each.size)
    newer = (each for each in found if after is None or each.taken_at > after)
    return max(newer, key=lambda each: each.taken_at, default=None)


def describe_own_snapshot(snapshot: OwnSnapshot) -> str:
    return f"{snapshot.node} has its own snapshot of {minute(snapshot.taken_at)}"


def adoption_command(cluster_id: str, snapshot: OwnSnapshot) -> str:
    return f"holdfast backup adopt {cluster_id} {shlex.quote(snapshot.name)} --wait"


def _ahead_of(observed: ObservedCluster, backup: ChosenBackup) -> OwnSnapshot | None:
    """Return a snapshot that is newer than a restore's source, unless the running cluster has its writes too."""
    if backup.is_own_data or (observed.voters().has_quorum and not observed.lost_data):
        return None
    reached = backup.point.at if backup.point else parse_backup_id(backup.manifest.backup_id)[0]
    return newest_own_snapshot(observed, reached)


def own_snapshot_copies(observed: ObservedCluster, backup: ChosenBackup | None) -> Iterator[DataCopy]:
    """It becomes a source only once it is adopted and verified."""
    if backup and (snapshot := _ahead_of(observed, backup)):
        yield DataCopy(
            kind="snapshot", name=snapshot.node, condition="unread", objection="unproved", stored_at=snapshot.taken_at
        )


def own_snapshot_findings(cluster_id: str, observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    if snapshot := _ahead_of(observed, backup):
        yield warn(
            "newer_own_snapshot",
            f"{describe_own_snapshot(snapshot)}, which is newer than this restore's source",
            f"To use it, decline this plan, and plan again after: {adoption_command(cluster_id, snapshot)}",
        )
