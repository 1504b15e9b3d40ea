"""Build a restore plan: every step, where it runs, and how to undo it."""

from dataclasses import replace
from datetime import datetime

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.formats.kubernetes.etcd_key import DEFAULT_PREFIXES
from holdfast.models.applications import MergedSnapshot
from holdfast.models.backup import SnapshotObject
from holdfast.models.cluster import ClusterSpec
from holdfast.models.database import DatabaseSummary
from holdfast.models.plan import Finding
from holdfast.models.restore import ChangeRequest, RestorePlan, RestoreStep
from holdfast.restore.execution.rules.renewal import renewal_for
from holdfast.restore.execution.rules.restore_nodes import restore_nodes, worker_nodes
from holdfast.restore.execution.rules.restore_quota import needs_space, quota_after_restore
from holdfast.restore.execution.rules.restore_task import MemberRestorer, RestoreTask, TaskNode
from holdfast.restore.execution.rules.restored_hash import hash_after_restore
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.inspection.rules.quorum import healthy_voters
from holdfast.restore.plan.rules.hosts.host_moves import Relocation
from holdfast.runs.rules.etcd_versions import MIN_REVISION_BUMP

# More writes per second than any etcd can handle. A restore raises the revision to at least this rate multiplied by the
# current Unix time, which covers revisions that Holdfast never saw. Restores in quick succession get ahead of the
# clock, and a clock can be wrong, so the restore history records each bump too.
REVISIONS_PER_S = 10_000
# The entry in a plan's counts for keys that belong to no resource.
OTHER_KEYS = "other keys"


def plan_restore(
    driver: MemberRestorer,
    spec: ClusterSpec,
    observed: ObservedCluster,
    backup: ChosenBackup,
    request: ChangeRequest,
    *,
    run_id: str,
    token: str,
    emergency: str | None,
    findings: tuple[Finding, ...],
    now: datetime,
    relocation: Relocation | None = None,
    former_hosts: tuple[str, ...] = (),
) -> RestorePlan:
    """Build the plan. `token` identifies the new cluster, and must be unique to the run."""
    manifest = backup.manifest
    nodes = tuple(
        replace(node, was_crashing=_was_crashing(observed, node), renewal=renewal_for(driver, backup, node.bundle, now))
        for node in restore_nodes(driver, observed, backup, request.mode)
    )
    revision = manifest.database.revision
    bump = _bump(observed, nodes, revision, now)
    quota = quota_after_restore(observed, backup, request.mode)
    task = RestoreTask(
        run_id=run_id,
        mode=request.mode,
        nodes=nodes,
        token=token,
        sha256=manifest.snapshot.sha256,
        raw_size=manifest.snapshot.raw_size,
        compression=manifest.snapshot.compression,
        revision=revision,
        bump=bump,
        needs_space=needs_space(backup, quota),
        quota=quota,
        keeps_files=backup.keeps_files,
        relocation=relocation,
        former_hosts=former_hosts,
        workers=worker_nodes(relocation, observed),
    )
    return plan_from_backup(
        spec,
        backup,
        request,
        run_id=run_id,
        emergency=emergency,
        findings=findings,
        now=now,
        bundle_keys={node.node: node.bundle.key for node in nodes if node.bundle},
        steps=driver.restore_steps(task),
        bump=bump,
        backup_after=True,
    )


def plan_from_backup(
    spec: ClusterSpec,
    backup: ChosenBackup,
    request: ChangeRequest,
    *,
    run_id: str,
    emergency: str | None,
    findings: tuple[Finding, ...],
    now: datetime,
    bundle_keys: dict[str, str],
    steps: tuple[RestoreStep, ...],
    bump: int = 0,
    backup_after: bool = False,
) -> RestorePlan:
    """Combine a distribution's steps with the backup's details. `bump` is how far the steps raise the revision."""
    manifest = backup.manifest
    summary = backup.verified.database if backup.verified else None
    return RestorePlan(
        job="restore",
        cluster_id=spec.id,
        run_id=run_id,
        backup_id=manifest.backup_id,
        mode=request.mode,
        made_at=now,
        driver=spec.driver,
        transport=spec.transport.kind,
        emergency=emergency,
        signature=backup.signature,
        manifest_sha256=backup.manifest_sha256,
        snapshot_key=manifest.snapshot.key,
        bundle_keys=bundle_keys,
        revision=manifest.database.revision,
        hash_kv=summary.hash_kv.hash if summary and summary.hash_kv else None,
        compact_revision=summary.hash_kv.compact_revision if summary and summary.hash_kv else None,
        counts=_expected_counts(summary) if summary else {},
        allowed=request.allow,
        findings=findings,
        steps=steps,
        raised=hash_after_restore(summary, bump) if summary and bump else None,
        backup_after=backup_after,
        cluster_uid=summary.cluster_uid if summary else "",
    )


def merged_snapshot_of(snapshot: SnapshotObject, summary: DatabaseSummary, changed: dict[str, int]) -> MergedSnapshot:
    """Describe a stored merged snapshot, with the values that the restored members are compared with."""
    fields = {"snapshot": snapshot, "hash_kv": summary.hash_kv, "counts": _expected_counts(summary), "changed": changed}
    return MergedSnapshot.model_validate(fields)


def _was_crashing(observed: ObservedCluster, node: TaskNode) -> bool:
    if observed.etcd is None or observed.lost_data or not observed.voters().has_quorum:
        return True
    return node.member is not None and node.node not in map(observed.nodes.get, healthy_voters(observed.etcd))


def _expected_counts(summary: DatabaseSummary) -> dict[str, int]:
    """Return the key counts to compare after the restore. Nodes count by resource only below the default prefixes."""
    if not set(summary.prefixes) <= set(DEFAULT_PREFIXES):
        return {OTHER_KEYS: summary.live_keys}
    return {name: resource.count for name, resource in summary.resources.items()} | {OTHER_KEYS: summary.other_keys}


def _bump(observed: ObservedCluster, nodes: tuple[TaskNode, ...], revision: int, now: datetime) -> int:
    """Return the revision bump. It is 0 unless all nodes can bump, because all members need the same revision."""
    supported = [node.node in observed.facts and observed.facts[node.node].tool_bumps for node in nodes if node.member]
    if not supported or not all(supported):
        return 0
    newest = max((status.revision for status in observed.etcd.statuses), default=0) if observed.etcd else 0
    return revision_bump(revision, now, max(newest, observed.highest_revision))


def revision_bump(revision: int, now: datetime, newest: int = 0) -> int:
    """Return how far to raise a backup's revision. `newest` is the highest that the cluster is known to have had."""
    return max(int(now.timestamp()) * REVISIONS_PER_S, max(newest, revision) + MIN_REVISION_BUMP) - revision
