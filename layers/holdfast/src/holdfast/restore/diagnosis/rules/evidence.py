"""The sentences of a diagnosis that describe its nodes. What several nodes share is said once."""

from collections.abc import Iterable, Iterator

from holdfast.common.naming import parse_backup_id
from holdfast.common.text.figures import minute
from holdfast.common.text.name_lists import join_all, join_first
from holdfast.models.data_copy import DataCopy
from holdfast.restore.diagnosis.rules.changes import Change
from holdfast.restore.diagnosis.rules.controls import is_loopback, needed_ports
from holdfast.restore.diagnosis.rules.emptied_data import YOUNG
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.proof import combined_proof
from holdfast.restore.diagnosis.rules.repairs import Nodes
from holdfast.restore.diagnosis.rules.subjects.log_quotes import program_error
from holdfast.restore.diagnosis.rules.subjects.reported_node import API, COMPONENTS
from holdfast.restore.diagnosis.rules.workloads import cluster_notes, cluster_state, describe_pod
from holdfast.restore.source.rules.other_folders import folder_copies, folder_details, folder_name, needs_other_data

_MAX_CHANGES = 6
_MAX_ERROR = 160


def names(nodes: Nodes) -> str:
    return join_all([node.name for node in nodes])


def describe(nodes: Nodes) -> str:
    """Describe the nodes' first faults."""
    groups = _grouped((node, node.fault.text) for node in nodes)
    return "; ".join(text.replace("{nodes}", names(group)) for text, group in groups.items())


def describe_with_error(nodes: Nodes) -> str:
    """Add the first program's own error. A long one loses its beginning, since Go puts the cause last."""
    error = next(filter(None, (program_error(node, node.fault) for node in nodes)), "")
    if len(error) > _MAX_ERROR:
        error = f"... {error[-_MAX_ERROR:].split(' ', 1)[-1]}"
    return f"{describe(nodes)} ({error})" if error else describe(nodes)


def details(nodes: Nodes) -> Iterator[str]:
    """Yield the evidence for the nodes' first faults."""
    for detail, group in _grouped((node, node.fault.detail) for node in nodes if node.health.faults).items():
        yield f"{', '.join(node.name for node in group)}: {detail}"


def related_changes(nodes: Nodes) -> Iterator[str]:
    """Yield what has changed about the part that fails on each node."""
    texts = ((node, join_first([each.text for each in _suspects(node)], _MAX_CHANGES)) for node in nodes)
    for text, group in _grouped(texts).items():
        yield f"{', '.join(node.name for node in group)}: since the backup: {text}"


def _suspects(node: InspectedNode) -> list[Change]:
    if not node.health.faults:
        return node.changes_of(API) if node.api == "unknown" else []
    if node.fault.cause != "files_missing":
        return node.changes_of(node.fault.component)
    return [
        each
        for each in node.changes or ()
        if any(each.flag in node.flags_naming(each.component, path) for path in node.missing_files)
    ]


def notes(nodes: Nodes, *, is_healthy: bool) -> Iterator[str]:
    """Yield what has changed, what may fail at the next restart, and what could not be checked."""
    nodes = [node for node in nodes if node.survey and not node.is_worker]
    yield from _changes(nodes, is_healthy)
    for risk, group in _grouped((node, risk) for node in nodes for risk in _risks(node)).items():
        yield f"on {names(group)}, {risk}"
    if state := cluster_state(nodes[0].observed) if nodes else None:
        yield from cluster_notes(state)
    elif is_healthy and nodes:
        yield "the workers and the workloads in kube-system could not be listed"
    if is_healthy and nodes and not any(node.controls.clients_config for node in nodes):
        yield "no load balancer was checked, because this distribution's nodes do not know the address that clients use"


def background_notes(nodes: Nodes, *, is_healthy: bool) -> Iterator[str]:
    """Yield those of `notes` that ask for nothing. What a healthy verdict has not checked is not among them."""
    nodes = [node for node in nodes if node.survey and not node.is_worker]
    if not is_healthy and not any(node.changes for node in nodes):
        yield from _changes(nodes, is_healthy)
    if state := cluster_state(nodes[0].observed) if nodes else None:
        yield from (describe_pod(pod) for pod in state.pods if pod.is_ready)


def other_data(nodes: Nodes) -> Iterator[str]:
    """Name the other data directories, with the newest copy of each. Beside sound data, only recent ones matter."""
    if not nodes:
        return
    observed, groups = nodes[0].observed, dict[tuple[str, str], list[DataCopy]]()
    for copy in folder_copies(observed):
        is_recent = copy.objection != "undone" and copy.stored_at is not None and nodes[0].now - copy.stored_at < YOUNG
        if is_recent or needs_other_data(observed):
            groups.setdefault((copy.folder, copy.etcd_cluster_id), []).append(copy)
    running = max((each.status.revision for each in observed.etcds), default=0)
    for (folder, _), copies in groups.items():
        newest = max(copies, key=lambda each: each.revision)
        kind = "data that the cluster has left behind" if newest.objection == "undone" else "other data of etcd"
        if not (newest.objection or observed.lost_data) and 0 < running < newest.revision:
            kind = f"data that is ahead of the running etcd's revision {running}"
        yield f"{', '.join(each.name for each in copies)}: {folder_name(folder)} has {kind}: {folder_details(newest)}"


def _changes(nodes: Nodes, is_healthy: bool) -> Iterator[str]:
    backup = next((node.files for node in nodes), None)
    if backup is None:
        if nodes:
            yield "without a backup of the nodes' files, Holdfast cannot tell what has changed"
        return
    since = f"the backup of {minute(parse_backup_id(backup.manifest.backup_id)[0])}"
    changes = _grouped((node, join_first(node.health.changes or (), _MAX_CHANGES)) for node in nodes)
    for text, group in changes.items():
        yield f"changed on {names(group)} since {since}: {text}"
    if is_healthy:
        return
    if unknown := [node for node in nodes if node.changes is None]:
        yield f"{since} has no inventory of {names(unknown)}, so it cannot tell what has changed"
    elif not changes:
        yield f"nothing that {since} recorded has changed"


def _risks(node: InspectedNode) -> Iterator[str]:
    if not node.health.has("manifest_broken"):
        for name in COMPONENTS:
            yield from (f"kubelet may run {path}, a second manifest of {name}" for path in node.manifest_copies(name))
    if not node.health.has("image_missing"):
        yield from (f"a pod's next start has to pull {image}" for image in node.probe.missing_images)
    listed = node.member.peer_urls if node.member and len(node.observed.member_list()) > 1 else ()
    if listed and node.layout and not set(listed) & set(node.layout.peer_urls) and all(map(is_loopback, listed)):
        yield f"etcd's member list has the peer URL {listed[0]}, at which no other host can reach it"
    if node.survey and node.survey.work_free == 0 and not node.health.has("disk_full"):
        yield "the disk of /var/lib/holdfast is full, so backups lack its keys, and a restore would fail"
    if node.survey and not node.health.has("port_blocked"):
        needed = needed_ports(node.survey, node.observed.reported_surveys)
        blocked = (port for port, state in node.probe.ports.items() if state == "blocked" and port not in needed)
        yield from (f"the control plane listens on {port}, but connections to it fail" for port in blocked)
    endpoint = node.probe.proof("endpoint")
    if endpoint.detail and combined_proof(node.observed, "endpoint").state == "passed":
        yield f"the address that clients use was not reached: {endpoint.detail}"


def _grouped(texts: Iterable[tuple[InspectedNode, str]]) -> dict[str, list[InspectedNode]]:
    groups: dict[str, list[InspectedNode]] = {}
    for node, text in texts:
        if text:
            groups.setdefault(text, []).append(node)
    return groups
