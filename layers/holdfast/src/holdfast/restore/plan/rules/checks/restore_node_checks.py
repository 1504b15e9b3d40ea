"""Checks of the nodes before a restore."""

from collections.abc import Iterator, Mapping

from holdfast.backup.rules import node_findings
from holdfast.backup.rules.node_requirements import tools_problem
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.common.naming import parse_manual_run_id
from holdfast.common.text.figures import human_bytes
from holdfast.models.cluster import ClusterSpec
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.restore import ChangeRequest, RestoreFacts
from holdfast.restore.execution.rules.restore_nodes import FILE_RESTORING_MODES
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster, node_names, survey_after_restore

# The old data, the new data and the downloaded snapshot are on disk at the same time.
DISK_SPACE_FACTOR = 3
# etcd preallocates two WAL files of 64 MB.
WAL_BYTES = 128 * 1000**2
_IMAGE_CLIENTS = {"ctr", "docker", "podman"}
_NO_PEER_URL = (
    "neither the backup nor an enabled systemd unit has etcd's peer URL; install and enable the unit, with its settings"
)


def check_reachability(spec: ClusterSpec, observed: ObservedCluster, backup: ChosenBackup) -> Iterator[Finding]:
    """Refuse unreachable nodes, which could keep running on the old data.

    Nodes that were workers at the time of the backup are exempt.
    """
    unreached = [
        node for node in node_names(spec, observed) if observed.survey_of(node) is None or node not in observed.facts
    ]
    required = [node for node in unreached if not backup.was_worker(node)]
    if required:
        yield refuse(
            "node_unreachable",
            "; ".join(why_unreachable(observed, node) for node in required),
            "Make the node reachable. If it is gone for good, remove it from the cluster file first.",
        )


def why_unreachable(observed: ObservedCluster, node: str) -> str:
    reasons = {failure.endpoint: f"{failure.code}: {failure.message}" for failure in observed.failures}
    return f"{node}: {reasons.get(node, 'unreachable')}"


def check_data_ownership(observed: ObservedCluster) -> Iterator[Finding]:
    """Warn if etcd's files have the wrong owner. `chown` fixes that without the data loss of a restore."""
    details = [failure.message for failure in observed.failures if failure.code == "etcd_data_owner"]
    if details:
        yield warn(
            "etcd_data_owner",
            f"etcd cannot read its own data, which prevents it from starting: {'; '.join(details)}",
            "Fix the folder's owner with chown -R, and restore only if etcd stays down: the data may be intact.",
        )


def check_root_access(observed: ObservedCluster) -> Iterator[Finding]:
    return node_findings.check_root(observed.surveys)


def unfinished_run(observed: ObservedCluster) -> str:
    """Return the run to finish first among those that have moved manifests aside, or ""."""
    return min((run for facts in observed.facts.values() for run in facts.unfinished), default="")


def check_unfinished_restores(observed: ObservedCluster) -> Iterator[Finding]:
    runs_by_node = {node: facts.unfinished for node, facts in observed.facts.items() if facts.unfinished}
    if run := unfinished_run(observed):
        yield refuse(
            "unfinished_restore",
            "; ".join(
                f"{node} still has manifests that were moved aside by {', '.join(each)}"
                for node, each in runs_by_node.items()
            ),
            _how_to_finish(run),
        )


def _how_to_finish(run: str) -> str:
    if manual := parse_manual_run_id(run):
        return f"{manual_restore_advice(run)} To read the runbook: holdfast runbook {' '.join(manual)}"
    return (
        f"Finish that run first: holdfast restore resume {run}. Or abort it if it has not reached its point "
        "of no return. If the run no longer exists, move the manifests back to the static pod folder manually."
    )


def manual_restore_advice(run: str) -> str:
    return (
        "Finish that runbook, or follow its steps for rolling back. If the static pod folder has all its manifests "
        f"again, delete the folder holdfast-{run} beside it instead."
    )


def check_layouts(observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest) -> Iterator[Finding]:
    reasons = {
        survey.node: reason
        for survey in observed.surveys
        if (reason := _layout_problem(survey, observed.facts.get(survey.node), backup, request))
    }
    targets = [survey_after_restore(request.mode, survey, backup) for survey in observed.surveys]
    if reasons:
        details = "; ".join(f"{node}: {reason}" for node, reason in reasons.items())
    elif not any(layout.etcd for layout in targets):
        details = "none of the nodes has an etcd member, now or in the backup"
    elif not any(layout.apiserver for layout in targets):
        details = "none of the nodes has an API server, but all API servers must be stopped before etcd is restored"
    else:
        return
    yield refuse(
        "layout_unknown",
        details,
        "Put the etcd and API server manifests back, or list all control-plane nodes in the cluster file. "
        "Alternatively, use `--mode full` or `--mode new-hosts` with a backup that was taken through the nodes.",
    )


def _layout_problem(
    survey: NodeSurvey, facts: RestoreFacts | None, backup: ChosenBackup, request: ChangeRequest
) -> str:
    layout, restores_files = survey_after_restore(request.mode, survey, backup), request.mode in FILE_RESTORING_MODES
    pods = None if facts is None or restores_files else {pod.container for pod in facts.pods}
    if facts and facts.unread:
        return f"{', '.join(facts.unread)}: cannot parse the manifest, so its containers cannot be stopped"
    return _etcd_layout_problem(survey, layout, facts, pods, backup) or _api_layout_problem(layout, pods)


def _etcd_layout_problem(
    survey: NodeSurvey, layout: NodeSurvey, facts: RestoreFacts | None, pods: set[str] | None, backup: ChosenBackup
) -> str:
    """Return why etcd's layout is unusable, or "".

    `pods` are the containers in the node's manifests, or None if a secrets bundle replaces those manifests.
    """
    before = backup.survey_of(survey.node)
    if layout.etcd is None:
        lost = before is not None and before.etcd is not None
        return layout.etcd_problem or (
            "it had an etcd member at the time of the backup, but has none now" if lost else ""
        )
    if not layout.etcd.peer_urls:
        return "etcd's flags have no peer URL" if layout.etcd.container else _NO_PEER_URL
    if facts and (problem := unit_problem(layout, facts, restores_files=pods is None)):
        return problem
    if layout.etcd.container and pods is not None and "etcd" not in pods:
        return "the etcd manifest is not in the static pod folder"
    return ""


def unit_problem(layout: NodeSurvey, facts: RestoreFacts, *, restores_files: bool) -> str:
    """Return why an etcd on the host could not be started, or ""."""
    if layout.etcd is None or layout.etcd.container or facts.unit:
        return ""
    if not restores_files:
        return "etcd runs on the host without a systemd unit"
    if layout.etcd_unit and layout.etcd_unit.is_bundled:
        return ""
    return "etcd's systemd unit is neither on the host nor in the backup; install it"


def can_join(layout: NodeSurvey) -> bool:
    """Return whether Holdfast can edit the member's settings so that it joins a running cluster."""
    return bool(layout.etcd and (layout.etcd.container or (layout.etcd_unit and layout.etcd_unit.settings_file)))


def _api_layout_problem(layout: NodeSurvey, pods: set[str] | None) -> str:
    """Return why the API server cannot be stopped or checked, or "".

    An API server that kept running would write during the swap and serve stale data afterwards.
    """
    server = layout.apiserver
    if server is None:
        return ""
    if pods is not None and "kube-apiserver" not in pods:
        return "the API server manifest is not in the static pod folder"
    if not (server.url and server.ca and server.client_cert and server.client_key):
        return "the API server's flags lack its address or a client certificate"
    return ""


def check_mode(observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest) -> Iterator[Finding]:
    targets = [survey_after_restore(request.mode, survey, backup) for survey in observed.surveys]
    members = [layout.etcd for layout in targets if layout.etcd]
    uneditable = [layout.node for layout in targets if layout.etcd and not can_join(layout)]
    if request.mode == "one-first" and uneditable:
        yield refuse(
            "mode_unsupported",
            f"mode one-first edits etcd's settings, but the file that holds them was not found on "
            f"{', '.join(uneditable)}",
            "Use `--mode etcd`, which restores all members at once.",
        )
    elif request.mode == "one-first" and len(members) == 1:
        yield info("one_member", "with a single member, mode one-first is the same as mode etcd")
    if request.mode == "new-hosts":
        details = [f"{member.name}={','.join(member.peer_urls)}" for member in members]
        yield info(
            "addresses_must_match",
            f"the new hosts need the names and addresses of the old ones: {'; '.join(details)}",
            "The bundle's certificates and manifests contain those names and addresses.",
        )


def check_etcd_tools(observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest) -> Iterator[Finding]:
    reasons: dict[str, str] = {}
    pull = "."
    for survey in observed.surveys:
        layout, facts = survey_after_restore(request.mode, survey, backup), observed.facts.get(survey.node)
        if layout.etcd and facts and not facts.etcd_tool:
            where = f"the image {layout.etcd.image}" if layout.etcd.container and layout.etcd.image else "root's PATH"
            pull = f": crictl pull {layout.etcd.image}" if layout.etcd.container and layout.etcd.image else pull
            reasons[survey.node] = f"neither etcdutl nor etcdctl (3.5 or older) found in {where}"
            if layout.etcd.container and facts.tools and not _IMAGE_CLIENTS.intersection(facts.tools):
                reasons[survey.node] = f"no etcdutl on root's PATH, no ctr to open {where}, and none in CRI-O's store"
        compression = backup.manifest.snapshot.compression
        if layout.etcd and compression not in survey.tools:
            reasons[survey.node] = f"no {compression} to decompress the snapshot"
        needs_download = layout.etcd or (request.mode in FILE_RESTORING_MODES and backup.bundle_of(survey.node))
        if needs_download and (missing := tools_problem(survey)):
            reasons[survey.node] = missing
    if reasons:
        yield refuse(
            "tool_missing",
            "; ".join(f"{node}: {reason}" for node, reason in reasons.items()),
            f"Install the tool on the node. For etcd's tools, put them on root's PATH, or pull etcd's image{pull}",
        )


def check_disk_space(observed: ObservedCluster, backup: ChosenBackup, request: ChangeRequest) -> Iterator[Finding]:
    needed = DISK_SPACE_FACTOR * backup.manifest.snapshot.raw_size + WAL_BYTES
    low_on_space = {
        survey.node: facts.data_free
        for survey in observed.surveys
        if survey_after_restore(request.mode, survey, backup).etcd
        if (facts := observed.facts.get(survey.node)) and facts.data_free < needed
    }
    if low_on_space:
        yield refuse(
            "restore_disk_short",
            "; ".join(
                f"{node} has {human_bytes(free)} free on etcd's file system" for node, free in low_on_space.items()
            )
            + f"; {human_bytes(needed)} are needed",
            "Free up space: the old data is kept next to the new. You can delete *.holdfast-* from earlier restores. "
            "If another restore is waiting for approval, abort it to remove the files that it has prepared.",
        )


def smallest_cures(cluster_id: str) -> str:
    """Return the sentences that precede any advice to rewind a whole healthy cluster."""
    return (
        f"To undo only a deletion or an overwrite, find its command: holdfast timeline {cluster_id}. "
        f"To bring back objects from a backup: holdfast object restore {cluster_id} latest -n NAMESPACE."
    )


def check_cluster_health(observed: ObservedCluster, cluster_id: str = "ID") -> Iterator[Finding]:
    gentlest = smallest_cures(cluster_id)
    voters = observed.voters()
    if voters.has_quorum and observed.etcd and observed.etcd.is_sqlite:
        yield refuse(
            "cluster_healthy",
            "the server is running: a restore would discard everything written since the backup",
            f"{gentlest} To restore anyway: --allow cluster_healthy.",
        )
    elif voters.has_quorum:
        yield refuse(
            "cluster_healthy",
            f"the cluster is healthy ({voters}): a restore would discard everything written since the backup",
            f"{gentlest} To replace a single lost member: holdfast member replace {cluster_id} NODE. "
            "To restore anyway: --allow cluster_healthy.",
        )


def check_unlisted_members(observed: ObservedCluster) -> Iterator[Finding]:
    known = {name for survey in observed.surveys for name in (survey.node, survey.hostname)}
    known |= {survey.etcd.name for survey in observed.surveys if survey.etcd}
    names = sorted({member.name for member in observed.member_list() if member.name} - known)
    if names:
        yield warn(
            "nodes_missing",
            f"etcd has members on nodes that are unreachable or not in the cluster file: {', '.join(names)}",
            "Shut those members down: Holdfast will neither stop them nor include them in the restored cluster.",
        )


def check_revision_reuse(observed: ObservedCluster, facts: Mapping[str, RestoreFacts]) -> Iterator[Finding]:
    """Warn if the revision cannot be bumped, in which case revision numbers will be reused."""
    if any(survey.etcd and not facts[survey.node].tool_bumps for survey in observed.surveys if survey.node in facts):
        yield warn(
            "revisions_repeat",
            "this etcd version cannot bump the revision, so kubelets and controllers may keep stale caches",
            "After the restore, restart the cluster's operators and the kubelet on every worker.",
        )
