"""Keep the Nodes of the machines that run, with the labels and taints that people gave them in the backup."""

from collections.abc import Callable
from dataclasses import dataclass

from holdfast.formats.kubernetes.editing import Edits
from holdfast.formats.kubernetes.etcd_key import SYSTEM_NAMESPACE, ParsedKey
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.changes import is_terminating
from holdfast.restore.plan.rules.hosts.node_objects import chosen_labels, is_transient_taint
from holdfast.restore.workloads.rules.kinds import NODE_PASSWORD, Role, kinds_with
from holdfast.restore.workloads.rules.records import (
    METADATA,
    Records,
    SnapshotMerge,
    condition_of,
    effective_edits,
    labels_of,
    uid_of,
)

_WANTED = {**METADATA, "NodeStatus": {"conditions", "nodeInfo", "addresses", "volumesInUse", "volumesAttached"}}
_SERVER_ROLES = frozenset(f"node-role.kubernetes.io/{role}" for role in ("control-plane", "etcd"))
# What the node controller gives a silent Node. It removes the taint when kubelet has replaced the condition.
_UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}
_UNKNOWN = {"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown"}
_UNKNOWN["message"] = "Restored from a backup. Kubelet has not posted the node's status since."


@dataclass(frozen=True)
class NodeNames:
    """`present` are in the newest state, and include the `silent` ones. Only the backup has those that have `left`."""

    present: frozenset[str]
    silent: frozenset[str]
    left: frozenset[str]


def read_nodes(records: Records) -> dict[str, Object]:
    return {key.name: records.read(key, _WANTED) for key in records.keys_of("nodes")}


def select_nodes(merge: SnapshotMerge, is_lost: Callable[[str, Object], bool]) -> NodeNames:
    """Select the Nodes, and the records that belong to a Node."""
    before = read_nodes(merge.backup)
    now = {
        name: node
        for name, node in read_nodes(merge.newest).items()
        if not (is_terminating(node) or is_lost(name, node))
    }
    names = NodeNames(
        present=frozenset(now),
        silent=frozenset(name for name, node in now.items() if condition_of(node, "Ready") == "Unknown"),
        left=frozenset(before.keys() - now.keys()),
    )
    for name, node in now.items():
        key = ParsedKey("nodes", "", name)
        if name not in before:
            merge.keep(key)
        elif _machine_state(node) != _machine_state(before[name]):
            merge.keep(key, effective_edits(node, _settings(before[name], node)))
    used = {each for node in now.values() for each in _pod_ranges(node)}
    for name in names.left:
        merge.restore(ParsedKey("nodes", "", name), _as_silent(before[name], used))
    for resource in kinds_with(Role.OF_NODE):
        _select_companions(merge, resource, names)
    _select_attachments(merge)
    _keep_passwords(merge, now)
    return names


def _machine_state(node: Object) -> tuple[object, ...]:
    """Return what the restored cluster must know at once. kubelet soon reports the rest of the status again."""
    status = (dig(node, "status", name) for name in ("addresses", "volumesInUse", "volumesAttached"))
    return uid_of(node), condition_of(node, "Ready"), _pod_ranges(node), *status


def _settings(before: Object, now: Object) -> Edits:
    taints = [each for each in entries(before, "spec", "taints") if not is_transient_taint(each)]
    cordon = "node.kubernetes.io/unschedulable"  # the controller derives it from spec.unschedulable
    taints += [each for each in entries(now, "spec", "taints") if is_transient_taint(each) and each["key"] != cordon]
    annotations = dig(before, "metadata", "annotations") or {}
    labels = labels_of(before)
    if uid_of(before) != uid_of(now):  # it has registered again, perhaps from another machine
        annotations = annotations | (dig(now, "metadata", "annotations") or {})
        labels = labels_of(now) | chosen_labels(labels)
    return {
        "metadata.labels": labels,
        "metadata.annotations": annotations,
        "spec.taints": taints,
        "spec.unschedulable": dig(before, "spec", "unschedulable"),
    }


def _as_silent(node: Object, used_ranges: set[str]) -> Edits:
    """A Node that has left still comes back: if it was deleted by accident, its kubelet does not register again."""
    taints = [each for each in entries(node, "spec", "taints") if each.get("key") != _UNREACHABLE["key"]]
    conditions = [each for each in entries(node, "status", "conditions") if each.get("type") != "Ready"]
    edits: dict[str, object] = {"spec.taints": [*taints, _UNREACHABLE], "status.conditions": [*conditions, _UNKNOWN]}
    edits |= dict.fromkeys(("status.volumesInUse", "status.volumesAttached"))
    if _pod_ranges(node) & used_ranges:
        edits |= dict.fromkeys(("spec.podCIDR", "spec.podCIDRs"))
    return edits


def _pod_ranges(obj: Object) -> set[str]:
    """Return those of a Node or a CiliumNode."""
    spec = obj.get("spec")
    pooled = (each for pool in entries(spec, "ipam", "pools", "allocated") for each in pool.get("cidrs") or ())
    listed = dig(spec, "podCIDRs") or dig(spec, "ipam", "podCIDRs") or [dig(spec, "podCIDR")]
    return set(filter(None, (*listed, *pooled)))


def _select_companions(merge: SnapshotMerge, resource: str, names: NodeNames) -> None:
    kept = [key for key in merge.newest.keys_of(resource) if key.name in names.present]
    for key in kept:
        merge.keep(key)
    if left := [key for key in merge.backup.keys_of(resource) if key.name in names.left]:
        used = {each for key in kept for each in _pod_ranges(merge.newest.read(key))}
        for key in left:
            if _pod_ranges(merge.backup.read(key)) & used:
                merge.drop(key)


def _keep_passwords(merge: SnapshotMerge, nodes: dict[str, Object]) -> None:
    """An agent that was reinstalled has a new password. A server's may come back with the backup's files."""
    for key in merge.newest.keys_of("secrets"):
        node = nodes.get(key.name.rpartition(NODE_PASSWORD)[0])
        if key.namespace == SYSTEM_NAMESPACE and node and _SERVER_ROLES.isdisjoint(labels_of(node)):
            merge.keep(key)


def _select_attachments(merge: SnapshotMerge) -> None:
    """Only the newest state says where a disk is attached. Without its volume, an attachment could never be ended."""
    for resource in kinds_with(Role.ATTACHMENT):
        for key in filter(merge.differs, merge.keys_of(resource)):
            volume = dig(merge.newest.read(key), "spec", "source", "persistentVolumeName")
            if not volume or any(
                ParsedKey("persistentvolumes", "", volume) in each for each in (merge.backup, merge.newest)
            ):
                merge.keep(key)
