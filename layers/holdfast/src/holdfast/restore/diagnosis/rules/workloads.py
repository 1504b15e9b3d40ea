"""Judge what Kubernetes reports about its Nodes and kube-system. A rollout or one lost worker is no outage."""

import re
from collections.abc import Iterator

from holdfast.common.text.figures import plural
from holdfast.models.health import ClusterState, IdleWorkload, NodeCondition, TroubledPod
from holdfast.restore.diagnosis.rules.subjects.reported_node import ReportedNode
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster

# kubelet's reasons for a container that it cannot keep running.
_FAILING = re.compile(r"BackOff|Err|OOMKilled|Invalid")
# kubectl prints ages below two minutes in seconds.
_RECENT = re.compile(r"[0-9]+s")
_MAX_NOTES = 3


def cluster_state(observed: ObservedCluster) -> ClusterState | None:
    """Return the first node's report, or None if no node could read the lists."""
    return next((each.health.cluster for each in observed.facts.values() if each.health and each.health.cluster), None)


def static_pod(node: ReportedNode, component: str) -> TroubledPod | None:
    """Return the node's pod of a component, if Kubernetes reports trouble with it."""
    state = cluster_state(node.observed)
    name = f"{component}-{node.survey.node_name or node.survey.hostname.lower()}" if node.survey else ""
    return next((pod for pod in (state.pods if state else ()) if pod.name == name), None)


def widespread_conditions(state: ClusterState, control_plane: int) -> list[NodeCondition]:
    """Return the conditions that several workers have, and most of them."""
    return [each for each in state.conditions if each.count > 1 and 2 * each.count > state.nodes - control_plane]


def failed_workloads(state: ClusterState) -> list[IdleWorkload]:
    return [each for each in state.workloads if _has_failed(each, state)]


def pods_of(workload: IdleWorkload, state: ClusterState) -> list[TroubledPod]:
    suffix = "-[a-z0-9]+" * (2 if workload.kind == "deployment" else 1)
    return [pod for pod in state.pods if re.fullmatch(re.escape(workload.name) + suffix, pod.name)]


def _has_failed(workload: IdleWorkload, state: ClusterState) -> bool:
    pods = pods_of(workload, state)
    if any(_FAILING.search(pod.status) for pod in pods):
        return True
    if state.conditions or _RECENT.fullmatch(workload.age):  # its pods may be on their way to another Node
        return False
    return not any(pod.is_ready or pod.status == "Terminating" or _RECENT.fullmatch(pod.age) for pod in pods)


def describe_condition(condition: NodeCondition, state: ClusterState) -> str:
    names = ", ".join(condition.nodes) + (", ..." if condition.count > len(condition.nodes) else "")
    return f"Kubernetes reports {condition.type} for {condition.count} of {plural(state.nodes, 'Node')}: {names}"


def describe_pod(pod: TroubledPod) -> str:
    text = f"the pod {pod.name} is {'ready' if pod.is_ready else 'not ready'} ({pod.status})"
    if pod.restarts:
        text += f", after {plural(pod.restarts, 'restart')}"
    if pod.exit_code:
        text += f"; it last exited with code {pod.exit_code} ({pod.exit_reason})"
    if pod.warning:
        text += f"; its last warning: {pod.warning}"
    return text


def cluster_notes(state: ClusterState) -> Iterator[str]:
    yield from (describe_condition(each, state) for each in state.conditions)
    failed = failed_workloads(state)
    yield from (f"the {each.kind} {each.name} has no ready pod yet" for each in state.workloads if each not in failed)
    yield from map(describe_pod, sorted(state.pods, key=lambda pod: pod.is_ready)[:_MAX_NOTES])
