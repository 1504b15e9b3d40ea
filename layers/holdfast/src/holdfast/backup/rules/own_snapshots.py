"""Choose a snapshot that the cluster took itself, and plan its adoption (import) as a backup.

The backup inherits the snapshot's timestamp, which determines its id, order, retention and freshness. A snapshot
therefore always becomes the same backup, no matter where or how often it is found.
"""

import shlex
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta

from pydantic import TypeAdapter, ValidationError

from holdfast.backup.rules.parts import node_part_size, part_size
from holdfast.backup.rules.snapshot_time import time_of_adoption
from holdfast.common.naming import backup_id
from holdfast.errors import InvalidInputError, RefusedError
from holdfast.formats.node_output.own_snapshots import has_timestamp
from holdfast.models.backup import Kind
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import NodeSurvey, OwnSnapshot, SnapshotName
from holdfast.models.plan import BackupPlan, Finding, MemberChoice
from holdfast.models.run import BackupRun

# A snapshot file newer than this may still be incomplete.
MIN_SNAPSHOT_AGE = timedelta(minutes=1)
# The usual upper bound of a zipped snapshot's compression ratio.
_ZIP_RATIO = 12
_NAME: TypeAdapter[str] = TypeAdapter(SnapshotName)


def require_known_location(spec: ClusterSpec) -> None:
    """Raise RefusedError `own_snapshots_unknown` if the snapshots' location is unknown."""
    if not spec.can_adopt:
        raise RefusedError(
            "own_snapshots_unknown",
            f"Holdfast does not know where {spec.id} keeps its own snapshots",
            hint=(
                "Set the snapshots' bucket under `own_snapshots` in the cluster file. Without a bucket, Holdfast can "
                "find snapshots only on the nodes of k3s, rke2, rke1 and openshift clusters. To do so, it needs one of "
                "these transports: ssh, ssm, or kubernetes (with `via: pod`)."
            ),
        )


def snapshot_name(text: str) -> str:
    """Extract a snapshot name from a file name or path. Raises InvalidInputError `snapshot_name_invalid`."""
    name = text.rpartition("/")[2].strip().removesuffix(".zip")
    try:
        return _NAME.validate_python(name)
    except ValidationError as error:
        raise InvalidInputError(
            "snapshot_name_invalid",
            f"{text[:80]!r} is not a valid snapshot name",
            hint="List the snapshots: holdfast backup adopt CLUSTER --list",
        ) from error


def backup_id_of_snapshot(cluster_id: str, snapshot: OwnSnapshot, kind: Kind, at: datetime | None = None) -> str:
    """Return the id of the backup that the snapshot becomes. `at` is its time, if that is not `snapshot.taken_at`."""
    if at is None or at == snapshot.taken_at:
        return backup_id(snapshot.taken_at, kind, f"{cluster_id} {snapshot.name}")
    return backup_id(at, kind, _file_seed(cluster_id, snapshot))


def backups_of_snapshot(cluster_id: str, snapshot: OwnSnapshot, backups: Iterable[str]) -> list[str]:
    """Return those of `backups` that are adoptions of the snapshot, on schedule or manually, however it was dated."""
    by_file = [backup_id_of_snapshot(cluster_id, snapshot, kind) for kind in ("recurring", "manual")]
    suffix = backup_id(snapshot.taken_at, "manual", _file_seed(cluster_id, snapshot)).rpartition("-")[2]
    is_redated = not has_timestamp(snapshot.name)
    return sorted(each for each in backups if each in by_file or (is_redated and each.endswith(suffix)))


def _file_seed(cluster_id: str, snapshot: OwnSnapshot) -> str:
    """Identify a file without reading it. A cron job may overwrite one name again and again."""
    return f"{cluster_id} {snapshot.name} {snapshot.taken_at:%Y%m%dT%H%M%S}"


def newest_first(snapshots: Iterable[OwnSnapshot], now: datetime | None = None) -> list[OwnSnapshot]:
    """Sort snapshots newest first. With `now`, omit those that may still be incomplete."""
    settled = (each for each in snapshots if now is None or each.taken_at <= now - MIN_SNAPSHOT_AGE)
    return sorted(settled, key=lambda each: (time_of_adoption(each).at, each.name, each.node), reverse=True)


def choose_own_snapshot(
    cluster_id: str, snapshots: Sequence[OwnSnapshot], name: str | None, now: datetime | None = None
) -> OwnSnapshot:
    """Return the named snapshot, or the newest one.

    Raises RefusedError `own_snapshot_missing` if there is no match. With `now`, raises `own_snapshot_young` if the only
    match may still be incomplete.
    """
    matching = [each for each in snapshots if name in (None, each.name)]
    chosen = next(iter(newest_first(matching, now)), None)
    if chosen is None and matching:
        ready_at = matching[-1].taken_at + MIN_SNAPSHOT_AGE
        raise RefusedError(
            "own_snapshot_young",
            f"{cluster_id} saved {matching[-1].name} less than a minute ago, and may still be writing it",
            hint=f"Run the command again after {ready_at:%H:%M:%S} UTC.",
        )
    if chosen is None:
        missing = f"no snapshot of its own named {name}" if name else "no snapshots of its own"
        raise RefusedError(
            "own_snapshot_missing",
            f"{cluster_id} has {missing}",
            hint=f"List the snapshots: holdfast backup adopt {cluster_id} --list",
        )
    return chosen


def plan_adoption(
    spec: ClusterSpec,
    run: BackupRun,
    snapshot: OwnSnapshot,
    *,
    surveys: tuple[NodeSurvey, ...],
    etcd: EtcdFacts,
    nodes: dict[str, str],
    findings: tuple[Finding, ...],
    chosen_by_name: bool,
    saves_pair: bool = False,
    now: datetime,
) -> BackupPlan:
    """Plan the adoption of a snapshot.

    `nodes` maps member ids to nodes. Both `nodes` and `etcd` may be empty, because no running member is needed.
    `chosen_by_name` means that the user chose the snapshot by name, which skips the check that it belongs to this
    cluster. `saves_pair` is as for `plan_backup`.
    """
    largest = max((status.db_size for status in etcd.statuses), default=0)
    expected = max(largest, snapshot.size * (_ZIP_RATIO if snapshot.path.endswith(".zip") else 1))
    return BackupPlan(
        cluster_id=spec.id,
        run_id=run.run_id,
        backup_id=run.backup_id,
        kind=run.kind,
        made_at=now,
        driver=spec.driver,
        transport=spec.transport.kind,
        instances=spec.transport.instances,
        etcd_cluster_id=etcd.cluster_id,
        member=_source(snapshot, surveys, etcd, nodes),
        expected_bytes=expected,
        part_bytes=node_part_size(expected) if snapshot.node else part_size(expected),
        surveys=surveys,
        adopted=snapshot,
        pair=saves_pair and bool(snapshot.node),
        members=() if snapshot.node or chosen_by_name else _member_names(surveys, etcd),
        findings=findings,
    )


def _source(
    snapshot: OwnSnapshot, surveys: tuple[NodeSurvey, ...], etcd: EtcdFacts, nodes: dict[str, str]
) -> MemberChoice:
    """Identify the member that took the snapshot. That member's node supplies the secrets bundle.

    For a snapshot in a bucket, use the node that appears in the snapshot's name, or else any node.
    """
    origin = f"from {snapshot.node}" if snapshot.node else "from the cluster's bucket"
    reason = f"the cluster's own snapshot {snapshot.name} was adopted {origin}"
    members = [each for each in surveys if each.etcd]
    node = snapshot.node or next((each.node for each in members if each.node in snapshot.name), "")
    node = node or next((each.node for each in (*members, *surveys)), "")
    status = next((each for each in etcd.statuses if nodes.get(each.member_id) == node), None)
    layout = next((each.etcd for each in members if each.node == node), None)
    return MemberChoice(
        endpoint=status.endpoint if status else layout.client_urls[0] if layout else "",
        member_id=status.member_id if status else "",
        name=layout.name if layout else "",
        version=status.version if status else "",
        reason=reason,
        node=node,
    )


def _member_names(surveys: tuple[NodeSurvey, ...], etcd: EtcdFacts) -> tuple[str, ...]:
    names = {each.name for each in etcd.members} | {each.etcd.name for each in surveys if each.etcd}
    return tuple(sorted(name for name in names if name))


def require_same_cluster(plan: BackupPlan, members: tuple[str, ...]) -> None:
    """Raise RefusedError `own_snapshot_of_other_cluster` if none of the snapshot's `members` is in the cluster.

    Several clusters may share one bucket.
    """
    if plan.adopted is None or not plan.members or not members or set(plan.members) & set(members):
        return
    raise RefusedError(
        "own_snapshot_of_other_cluster",
        f"{plan.adopted.name} is from a cluster with members {', '.join(members)}, but {plan.cluster_id} has "
        f"{', '.join(plan.members)}",
        hint=(
            "Give each cluster its own folder in the bucket. If the snapshot is this cluster's and all members "
            "have been replaced since it was taken, adopt it by name: "
            f"holdfast backup adopt {plan.cluster_id} {shlex.quote(plan.adopted.name)}"
        ),
    )
