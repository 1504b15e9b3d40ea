"""What the diagnosis means for a plan: it is shown first, and a run that would wait for a broken node is refused.

A plan is refused with `node_needs_repair` if a node could not start the restored control plane: its kubelet or
container runtime is down, its address has changed, etcd's disk is unmounted or read-only, a peer's port is blocked, a
stopped pod lacks its image, or etcd's authentication rejects its certificate. Unless the mode restores the node's
files, the same goes for a missing file, an invalid manifest, settings that etcd rejects, a leftover
`--force-new-cluster` in its manifest, and an API server that is down although etcd is healthy. A running pod whose
image is gone causes a warning.
"""

from collections.abc import Iterator, Sequence

from holdfast.common.text.advised_restore import advised_restore
from holdfast.common.text.name_lists import join_all
from holdfast.models.health import Diagnosis, Fault, NodeHealth
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.restore import ChangeRequest
from holdfast.restore.diagnosis.rules.latent_faults import latent_faults
from holdfast.restore.execution.rules.restore_nodes import FILE_RESTORING_MODES
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast.restore.plan.rules.checks.replace_findings import check_staying_members
from holdfast.restore.source.rules.source_plan import NEWER_ON_NODES
from holdfast.runs.rules.blank_machines import is_blank

OUTAGE_CAUSE = "outage_cause"
# With these causes, a running etcd may lack writes, and every cure gives some up.
TWO_HISTORIES = ("etcd_split", "data_behind")
_GENTLER = ("repair", "restore_objects", "replace_member")


def with_outage_cause(
    findings: Sequence[Finding], observed: ObservedCluster, request: ChangeRequest
) -> tuple[Finding, ...]:
    """Add the diagnosis to any driver's findings, none of which may call an unhealthy cluster healthy.

    A loss of data has its own finding (restores/lost_data.py).
    """
    diagnosis = observed.diagnosis
    if diagnosis is None or diagnosis.cause == "healthy" or observed.lost_data:
        return tuple(findings)
    findings = [_reworded(each, observed, diagnosis, request) for each in findings]
    if diagnosis.cause == "unchecked":
        return tuple(findings)
    if diagnosis.cure in _GENTLER and not (diagnosis.cure == "replace_member" and request.replace):
        return (warn(OUTAGE_CAUSE, diagnosis.summary, cure_hint(diagnosis, request.cluster)), *findings)
    return (info(OUTAGE_CAUSE, diagnosis.summary), *findings)


def _reworded(finding: Finding, observed: ObservedCluster, diagnosis: Diagnosis, request: ChangeRequest) -> Finding:
    if finding.code != "cluster_healthy" or not request.restores_data or (observed.etcd and observed.etcd.is_sqlite):
        return finding
    text = f"etcd has a quorum ({observed.voters()}): a restore would discard everything written since the backup"
    if finding.level != "refuse":
        return finding.model_copy(update={"text": f"{text} (allowed)"})
    hint = "To restore anyway: --allow cluster_healthy." if diagnosis.cure in _GENTLER else finding.hint
    return finding.model_copy(update={"text": text, "hint": hint})


def cure_hint(diagnosis: Diagnosis, cluster_id: str) -> str:
    """Return the cure as a hint, which has room for one command."""
    if diagnosis.cause == "data_misplaced":
        return f"The former place may have data that a backup lacks. First read: holdfast member status {cluster_id}"
    if diagnosis.cause == "unknown" and any(node.data.state == "failed" for node in diagnosis.nodes):
        return f"For the cure and its commands: holdfast member status {cluster_id}"
    if diagnosis.cure == "repair" and diagnosis.cause not in TWO_HISTORIES:
        return f"A repair loses no data. For the commands: holdfast member status {cluster_id}"
    if len(diagnosis.commands) > 1:
        return f"For the cure and its commands: holdfast member status {cluster_id}"
    return f"{diagnosis.advice} Run: {diagnosis.commands[-1].line}" if diagnosis.commands else diagnosis.advice


def check_repairs(observed: ObservedCluster, request: ChangeRequest) -> Iterator[Finding]:
    """Refuse a restore or replacement that would stop the control plane, and then wait in vain for it to start."""
    yield from _check_latent_faults(observed, request)
    if request.replace:
        yield from check_staying_members(observed, request.replace, request.cluster)
    diagnosis = observed.diagnosis
    if diagnosis is None:
        return
    yield from _check_images(observed, request)
    yield from _check_unexplained_member(observed, diagnosis, request)
    blank = {each.node for each in observed.reported_surveys if is_blank(each)}
    problems: dict[str, list[str]] = {}
    for node in (each for each in diagnosis.nodes if request.replace in (None, each.node)):
        if fault := _obstacle(node, diagnosis, request, is_new=node.node in blank):
            problems.setdefault(fault.text, []).append(node.node)
    if problems:
        details = "; ".join(text.replace("{nodes}", join_all(nodes)) for text, nodes in problems.items())
        yield refuse(
            "node_needs_repair",
            f"the run could not finish: {details}",
            "If this is mistaken: --allow node_needs_repair. Otherwise repair the node, after which the cluster may "
            f"need no restore. For the commands: holdfast member status {request.cluster}",
        )


def _check_images(observed: ObservedCluster, request: ChangeRequest) -> Iterator[Finding]:
    """A running pod may have lost its image. Whether the registry still has it, only a pull would tell."""
    for node, facts in sorted(observed.facts.items()):
        if request.replace in (None, node) and facts.health and facts.health.missing_images:
            text = f"{node} lacks {join_all(facts.health.missing_images)}, without which its pods cannot start again"
            yield warn("node_needs_repair", text, "Pull or import it before you approve the run.")


def _check_latent_faults(observed: ObservedCluster, request: ChangeRequest) -> Iterator[Finding]:
    """A replacement restarts no other member, and a restore of the files replaces the settings."""
    for fault in latent_faults(observed):
        if request.backup and not fault.breaks_restart:  # one of the planner's safeguards
            continue
        if fault.breaks_restart and request.mode in FILE_RESTORING_MODES:
            continue
        is_in_the_way = not request.replace or (request.replace == fault.node and not fault.breaks_restart)
        yield (refuse if is_in_the_way else warn)("node_needs_repair", fault.text, fault.hint)


def _check_unexplained_member(
    observed: ObservedCluster, diagnosis: Diagnosis, request: ChangeRequest
) -> Iterator[Finding]:
    """Once its peers have compacted, a member with another history no longer says so: it just fails to join them."""
    node = next((each for each in diagnosis.nodes if each.node == request.replace), None)
    if node and node.has("unknown") and node.etcd.state == "failed" and not observed.is_abandoned(node.node):
        yield warn(
            NEWER_ON_NODES,
            f"nothing shows that the data on {node.node} is bad. If the other members went back to older data, it has "
            "writes that the cluster has lost, which then remain only in its old data directory",
            "To save and compare it first, start this run, read its plan and decline it: "
            f"{advised_restore(request.cluster, allow=['cluster_healthy'])}",
        )


def _obstacle(node: NodeHealth, diagnosis: Diagnosis, request: ChangeRequest, *, is_new: bool) -> Fault | None:
    """Return the fault that the run would not cure. Other checks cover disk space and certificates."""
    # Unless the request names a source, the mode is chosen later, to suit the nodes.
    restores_files = request.mode in FILE_RESTORING_MODES or not request.restores_data
    gets_files = restores_files and (is_new or node.has("files_missing"))
    for fault in node.faults:
        if fault.cause == "address_changed" and (request.mode == "new-hosts" or (is_new and request.replace)):
            continue
        if fault.blocks_restore == "always" or (fault.blocks_restore == "without_files" and not gets_files):
            return fault
        if fault.blocks_restore == "with_own_files" and not (gets_files or request.mode in FILE_RESTORING_MODES):
            return fault
        if fault.blocks_restore == "as_cause" and fault.cause == diagnosis.cause and not restores_files:
            return fault
    return None
