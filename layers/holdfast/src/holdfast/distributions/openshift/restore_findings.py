"""All checks before an OpenShift restore."""

from collections.abc import Iterator, Mapping
from datetime import datetime

from holdfast.backup.rules.encryption_keys import bundled_keys, needed_keys
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.distributions.openshift import host_checks
from holdfast.distributions.openshift.hosts import (
    QUORUM_RESTORE,
    common_generation,
    has_quorum,
    hosts,
    quorum_host,
    recovery_host,
)
from holdfast.formats.kubernetes.key_names import missing_keys
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import Finding, info, refuse
from holdfast.models.restore import ChangeRequest
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks import restore_node_checks as node_checks
from holdfast.restore.plan.rules.checks.restore_findings import override_and_sort
from holdfast.restore.plan.rules.checks.safeguards import Scene, with_safeguards

EXEMPTIONS: Mapping[str, str] = {
    "workers": "the vendor's script runs only where a control plane is, and Holdfast installs none",
    "named_files": "the vendor's archive has every file that the static pods mount",
    "etcd_versions": "its own check compares the releases of OpenShift, which include etcd",
    "tools": "its own check knows what the vendor's scripts need",
    "encryption_keys": "its own check knows which releases take the keys from the archive",
    "certificates": "the operators renew them, and the run approves the kubelets' requests",
    "disk_space": "its own check counts the copies that the vendor's script makes",
    "workers_left_behind": "the hosts keep their addresses",
    "kubernetes_versions": "its own check compares the releases of OpenShift",
    "revisions": "a run raises the revision in the snapshot, and warns if it cannot",
}


def openshift_restore_findings(
    spec: ClusterSpec,
    observed: ObservedCluster,
    backup: ChosenBackup,
    request: ChangeRequest,
    now: datetime | None = None,
) -> tuple[Finding, ...]:
    """Check a restore. Findings are sorted by level, then in the order of the checks."""
    scene = Scene(spec, observed, backup, request, now or backup.manifest.sealed_at)
    own = _restore_checks(spec, observed, backup, request)
    return override_and_sort(request.allow, with_safeguards(scene, EXEMPTIONS, own))


def _restore_checks(
    spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest
) -> Iterator[Finding]:
    yield from _dirty(backup)
    yield from _mode(request)
    if unsupported := [*host_checks.topology(observed, backup.plan.surveys if backup.plan else ())]:
        # The remaining checks assume the standard procedure and files.
        yield from unsupported
        return
    yield from host_checks.scripts(observed)
    yield from host_checks.generations(observed)
    yield from host_checks.layout(observed)
    yield from _missing_archive(backup)
    yield from host_checks.versions(observed, backup)
    # Check only the recovery host. The others may have archives of old data, left from when they rejoined the cluster.
    recovery = recovery_host(observed, backup)
    yield from host_checks.stray_files((recovery,) if recovery else ())
    yield from host_checks.tools(observed, backup)
    yield from host_checks.disks(observed, backup)
    yield from _encryption(observed, backup)
    yield from _prefer_quorum_restore(spec, observed, backup)
    yield from host_checks.same_cluster(observed, backup)
    yield from _recovery(observed, backup)


def quorum_findings(spec: ClusterSpec, observed: ObservedCluster, request: ChangeRequest) -> tuple[Finding, ...]:
    """Check a quorum restore, for which unreachable hosts are expected.

    `cluster_healthy` cannot be overridden: the old cluster would keep running next to the new one, with the same id.
    """
    allow = tuple(each for each in request.allow if each != "cluster_healthy")
    return override_and_sort(allow, _quorum_checks(spec, observed))


def _quorum_checks(spec: ClusterSpec, observed: ObservedCluster) -> Iterator[Finding]:
    chosen = quorum_host(observed)
    yield from node_checks.check_root_access(observed)
    yield from node_checks.check_unfinished_restores(observed)
    if unsupported := [*host_checks.topology(observed)]:
        yield from unsupported
        return
    if chosen is None:
        yield refuse(
            "quorum_no_data",
            f"no reachable host has both member data and {QUORUM_RESTORE} (4.18 and later)",
            f"Restore a backup: holdfast restore plan {spec.id} latest.",
        )
    else:
        statuses = observed.etcd.statuses if observed.etcd else ()
        yield from host_checks.disk_space(chosen, max((status.db_size for status in statuses), default=0))
    yield from _quorum_not_lost(spec, observed)
    if chosen is not None:
        yield info(
            "recovery_host",
            f"{chosen.node} has the newest surviving data, by raft index",
            "Unreachable members will be removed. Replace lost hosts afterwards: holdfast member replace ID NODE",
        )


def _quorum_not_lost(spec: ClusterSpec, observed: ObservedCluster) -> Iterator[Finding]:
    for finding in node_checks.check_cluster_health(observed):
        text = "the quorum is not lost: the old cluster would keep running next to a new one-member cluster"
        hint = f"To replace a lost member: holdfast member replace {spec.id} NODE."
        yield finding.model_copy(update={"text": text, "hint": hint})


def _dirty(backup: ChosenBackup) -> Iterator[Finding]:
    if backup.manifest.possibly_dirty:
        yield refuse(
            "backup_possibly_dirty",
            f"{backup.manifest.backup_id} was forced: its database and static resources may be from different stages "
            "of a rollout",
            "Choose another backup. To restore it anyway: --allow backup_possibly_dirty.",
        )


def _mode(request: ChangeRequest) -> Iterator[Finding]:
    if request.mode != "etcd":
        yield refuse(
            "mode_unsupported",
            f"OpenShift does not support restore mode {request.mode}: the vendor has a single procedure",
            "Omit --mode, or use --mode etcd.",
        )


def _missing_archive(backup: ChosenBackup) -> Iterator[Finding]:
    if not backup.manifest.bundles:
        yield refuse(
            "bundle_missing",
            "the backup has no archive of static resources, which the vendor's script requires",
            "Choose a backup that was made by cluster-backup.sh through a control-plane host.",
        )


def _encryption(observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    """Check that the API servers will have the keys that decrypt the backup's Secrets.

    Before 4.18, they get the keys from the archive. From 4.18 on, they keep their current ones.
    """
    if backup.verified is None or not backup.manifest.bundles:
        return
    needed = needed_keys(backup.verified)
    available = {"the archive": bundled_keys(backup.manifest)}
    if common_generation(hosts(observed)) == "4.18":
        available = {node: {*facts.encryption_keys} for node, facts in observed.facts.items()}
    lacking = {source: missing for source, keys in available.items() if (missing := missing_keys(needed, keys))}
    if lacking:
        details = "; ".join(f"{source}: {', '.join(keys)}" for source, keys in lacking.items())
        yield refuse(
            "encryption_key_missing",
            f"the backup's Secrets are encrypted with keys that the API servers would lack: {details}",
            "Choose a newer backup: keys rotate weekly, and old ones are eventually deleted.",
        )


def _prefer_quorum_restore(spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    chosen = quorum_host(observed)
    if backup.source and (backup.is_own_data or backup.source.rejected):  # the run has read the hosts' data
        return
    # Lost hosts are no longer in the cluster file, so one host alone does not mean a single-node cluster.
    is_single_node = max(len(observed.surveys), len(backup.surveys), len(backup.manifest.database.members)) == 1
    if chosen is None or is_single_node or has_quorum(observed):
        return
    yield refuse(
        "quorum_restore_instead",
        f"the quorum is lost, but {chosen.node} still has its data: a quorum restore keeps every write acknowledged "
        "there",
        f"Restore the quorum instead: holdfast restore plan {spec.id} --quorum. To restore the backup anyway, for "
        "example to undo a deletion: --allow quorum_restore_instead.",
    )


def _recovery(observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    recovery = recovery_host(observed, backup)
    if recovery is None:
        return
    backup_hosts = {bundle.node for bundle in backup.manifest.bundles}
    is_backup_host = recovery.node in backup_hosts
    yield info(
        "recovery_host",
        f"the restore runs on {recovery.node}"
        + (
            ", where the backup was made"
            if is_backup_host
            else "; the backup was imported, so the host that made it is unknown"
            if backup.manifest.imported
            else f"; the backup was made on {', '.join(sorted(backup_hosts)) or '-'}"
        ),
    )
