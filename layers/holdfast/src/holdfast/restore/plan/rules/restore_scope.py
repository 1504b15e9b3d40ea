"""Fit a restore to the cluster's state: which nodes take part, and whether they need their files too.

- An emptied cluster with a new CA and service account key, as after `kubeadm reset` and `init`, gets mode `full`. A
  restore that names its backup needs `--mode full` for that.
- Missing files make Holdfast choose a mode that restores them. With the nodes' own data, only the missing files come
  from the newest secrets bundles, so a rotated key stays. A node that has lost such a key gets the old one: copy the
  new one from another node first. If a backup or the continuous log is the source, all nodes get all files from its
  bundles.
- Unreachable nodes are left out, and the outcome says how to replace them. Keep them off: they could form a quorum of
  their own. If a reachable member still has a leader, they are running, and the restore is refused.
- OpenShift 4.18 and later use `quorum-restore.sh` if a member still runs. If all members have stopped, their data is
  restored with the newest backup's static resources. Otherwise OpenShift, like GKE's advanced and kubeception clusters,
  is restored from what is stored.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from holdfast.catalogue.rules.backup_doubts import LACKS_BUNDLE
from holdfast.catalogue.rules.chosen_backup import ChosenBackup, KeyComparison
from holdfast.models.cluster import ClusterSpec
from holdfast.models.etcd import EndpointFailure
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, warn
from holdfast.models.restore import ChangeRequest
from holdfast.models.restore_options import RestoreMode
from holdfast.models.restore_source import RestoreSource
from holdfast.restore.execution.rules.restore_nodes import FILE_RESTORING_MODES
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks.key_findings import KEYS_DIFFER
from holdfast.restore.plan.rules.checks.restore_backup_checks import check_encryption_keys
from holdfast.restore.plan.rules.hosts.host_identity import is_other_machine
from holdfast.restore.plan.rules.hosts.host_pairs import HostPair
from holdfast.restore.plan.rules.planner import Planner
from holdfast.runs.rules.restore_transport import require_restore_transport

NODES_LEFT_OUT = "nodes_left_out"
# The errors of a machine that is off or gone. One that rejects Holdfast's key, for example, is still running.
_GONE = ("node_unreachable", "ssm_node_unknown")


def nodes_to_leave_out(observed: ObservedCluster, backup: ChosenBackup) -> tuple[str, ...]:
    """Return the unreachable members. If a member has a leader, they still run, and cannot be left out."""
    if are_unreachable_members_running(observed):
        return ()
    return tuple(sorted({each.endpoint for each in gone_nodes(observed) if not backup.was_worker(each.endpoint)}))


def gone_nodes(observed: ObservedCluster) -> tuple[EndpointFailure, ...]:
    """Return the failures of the nodes that are off or gone."""
    return tuple(each for each in observed.failures if is_gone(each) and observed.survey_of(each.endpoint) is None)


def is_gone(failure: EndpointFailure) -> bool:
    return failure.code in _GONE


def returned_nodes(source: RestoreSource | None, surveys: Iterable[NodeSurvey]) -> tuple[str, ...]:
    """Return the members that were unreachable when the source was chosen, and are back. Their data may be newer."""
    left_out = source.left_out if source else ()
    return tuple(each.node for each in surveys if each.etcd and each.node in left_out)


def are_unreachable_members_running(observed: ObservedCluster) -> bool:
    """A member that has a leader without a visible quorum has peers that only Holdfast cannot reach."""
    statuses = observed.etcd.statuses if observed.etcd else ()
    has_leader = any(each.leader_id != "0" for each in statuses) or observed.voters().has_quorum
    return has_leader and not observed.seen_voters().has_quorum


def without_nodes(spec: ClusterSpec, left_out: tuple[str, ...]) -> ClusterSpec:
    """Return the spec for planning, as if the user had removed these nodes from the cluster file."""
    transport = require_restore_transport(spec)
    nodes = tuple(each for each in transport.nodes if each.name not in left_out)
    return spec.model_copy(update={"transport": transport.model_copy(update={"nodes": nodes})})


def left_out_findings(source: RestoreSource | None) -> Iterator[Finding]:
    if source and source.left_out:
        yield warn(
            NODES_LEFT_OUT,
            f"the restore leaves out the unreachable {', '.join(source.left_out)}, which must stay off until replaced: "
            "members with the old data could form a quorum of their own",
        )


def choose_mode(
    planner: Planner, observed: ObservedCluster, backup: ChosenBackup, files: ChosenBackup, request: ChangeRequest
) -> RestoreMode:
    """Return the mode that replaces the least. `files` is the backup that the nodes' files would come from."""
    with_files = next((each for each in FILE_RESTORING_MODES if each in planner.modes), None)
    if request.mode != "etcd" or with_files is None:
        return request.mode
    lacks_keys = any(each.level == "refuse" for each in check_encryption_keys(observed, backup, request))
    return with_files if (lacks_keys and with_files == "full") or _has_lost_files(observed, files) else "etcd"


def mode_for_keys(
    planner: Planner, observed: ObservedCluster, files: ChosenBackup, keys: KeyComparison, request: ChangeRequest
) -> RestoreMode:
    """Return the mode that puts the cluster's own keys back if the nodes hold another's, as after `kubeadm init`."""
    is_wanted = keys.origin == "foreign" and files.has_keys and KEYS_DIFFER not in request.allow
    if not is_wanted or request.mode != "etcd" or "full" not in planner.modes:
        return request.mode
    servers = [each for each in observed.reported_surveys if not files.was_worker(each.node)]
    pairs = [HostPair(before, now) for now in servers if (before := files.survey_of(now.node))]
    recorded = [each for each in files.surveys if each.topology != "none"]
    is_in_place = len(pairs) == len(servers) == len(recorded) and not any(map(is_other_machine, pairs))
    return "new-hosts" if planner.moves_hosts and not is_in_place else "full"


def _has_lost_files(observed: ObservedCluster, files: ChosenBackup) -> bool:
    pairs = ((now, files.survey_of(now.node)) for now in observed.reported_surveys if not files.was_worker(now.node))
    return any(has_lost_files(now, before) for now, before in pairs if before)


def has_lost_files(now: NodeSurvey, before: NodeSurvey) -> bool:
    """Return whether a control-plane node lacks manifests or other files that it had at an earlier survey."""
    if now.topology == "none" or (before.apiserver and not now.apiserver) or set(now.missing) - set(before.missing):
        return True
    return before.etcd is not None and before.etcd.container and not now.etcd


def with_files_of(
    backup: ChosenBackup, files: ChosenBackup, mode: RestoreMode, *, needs_bundle: bool = False
) -> ChosenBackup:
    """Complete a backup that has only a database, such as an emergency backup, from a backup that has the nodes' files.

    Both manifests have been checked against their signatures. The result only goes into a plan, and is never stored.
    `needs_bundle` means that the distribution's restore takes the files in every mode.
    """
    if mode in FILE_RESTORING_MODES or needs_bundle:
        if backup.has_damaged_bundle and not files.has_damaged_bundle:
            name = backup.manifest.backup_id
            text = f"a secrets bundle of {name} is damaged, so the nodes' files come from {files.manifest.backup_id}"
            others = (each for each in backup.assessment if each.code != LACKS_BUNDLE)
            backup = replace(backup, assessment=(*others, warn(LACKS_BUNDLE, text)))
        manifest = backup.manifest.model_copy(update={"bundles": files.manifest.bundles})
        return replace(backup, manifest=manifest, plan=files.plan, has_damaged_bundle=files.has_damaged_bundle)
    if backup.plan is None:
        return backup
    unreached = tuple(each for each in files.surveys if backup.survey_of(each.node) is None)
    return replace(backup, plan=backup.plan.model_copy(update={"surveys": (*backup.surveys, *unreached)}))
