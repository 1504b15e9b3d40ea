"""Make the restored cluster's Nodes match its machines, before the scheduler starts.

A running kubelet registers its Node only once, and may not give it the control plane's label. So a Node that the backup
lacks would stay away, or come back as a worker.

The step `update-nodes` needs kubeadm's restore steps; other plans name the kubelets to restart. What it does with each
Node:

- in an exact restore, it is live in the newest known state, and the backup lacks it: recreates it with its labels,
  taints and pod CIDR; up to 300 Nodes.
- a listed control-plane machine that no known state has: creates it with the role labels and taints of its peers.
- a control-plane machine that was replaced: removes it, with its mirror pods.
- a worker that has left: keeps it; the plan names it.

The newest known state is the one with which the plan compares the backup. If a worker joined after that, restart its
kubelet. If a restored Node has a live one's pod CIDR, the plan warns with `pod_cidr_conflict`.

If a replaced member's Node was deleted, or has registered again without its role, the run writes it before the member
rejoins. The labels and taints come from that machine's last backup. If that lacks the Node too, it gets only the role
of its peers. A dry run does not show this step.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from holdfast.common.text.name_lists import join_first
from holdfast.common.timeouts import TIMEOUT_MARGIN_S
from holdfast.formats.kubernetes.workers import CONTROL_PLANE_ROLES
from holdfast.models.hosts import HostPlan, PlannedHost
from holdfast.models.plan import Finding, warn
from holdfast.models.restore import NodeCommand, RestorePlan, RestoreStep
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.changes import is_terminating
from holdfast.restore.plan.rules.hosts.cluster_api import with_cluster_api

type Nodes = Mapping[str, Object]

_ROLE = CONTROL_PLANE_ROLES[0]
_ROLE_LABELS = (*CONTROL_PLANE_ROLES, "node.kubernetes.io/exclude-from-external-load-balancers")
# What kubeadm gives a control-plane Node.
_DEFAULT_NODE: Object = {
    "metadata": {"labels": {_ROLE: "", _ROLE_LABELS[-1]: ""}},
    "spec": {"taints": [{"key": _ROLE, "effect": "NoSchedule"}]},
}
# A starting kubelet kills the pods that do not fit its Node, even etcd, and a Node without a status has no room at all.
# kubelet replaces these figures when it reports the Node as Ready, so the scheduler never uses them.
_ROOM = {"cpu": "1k", "memory": "100Ti", "ephemeral-storage": "100Ti", "pods": "10k"}
_CLOUD_TAINT = {"key": "node.cloudprovider.kubernetes.io/uninitialized", "value": "true", "effect": "NoSchedule"}
# kubeadm up to 1.33 cannot upgrade a node without this annotation.
_CRI_SOCKET = "/cri-socket"
_CSI_DRIVERS = "csi.volume.kubernetes.io/nodeid"
_MACHINE_LABEL = re.compile(
    r"topology|failure-domain|instance|(zone|region|hostname|rack)$|^((beta|feature\.node)\.)?kubernetes\.io/"
)
# Controllers set and clear these according to the machine's state.
_TRANSIENT_TAINT = re.compile(r"node\.(cloudprovider\.)?kubernetes\.io/|node\.cilium\.io/|.*ClusterAutoscaler")
# People who may not read objects can read a plan.
_PRIVATE_ANNOTATION = re.compile(r"last-applied|secret|token|passw|credential|private|args|env$", re.IGNORECASE)
_MAX_ANNOTATION_CHARS = 1000
# Systems Manager limits the size of a command, and the controllers are down meanwhile.
_MAX_STEP_BYTES, _MAX_RECREATED, _LIMIT_S = 20_000, 300, 60
_NAMES_SHOWN = 5


@dataclass(frozen=True)
class KnownNodes:
    """The Nodes by name: in the `restored` data, and in the `newest` known state. Empty if they were not read."""

    restored: Nodes = field(default_factory=dict)
    newest: Nodes = field(default_factory=dict)
    earlier: Nodes = field(default_factory=dict)  # for a replacement: in the last backup of the member's machine


@dataclass(frozen=True)
class _NodeChanges:
    removed: tuple[str, ...]
    recreated: Nodes  # as they were in the newest state
    created: Nodes  # from their role
    ensured: Nodes = field(default_factory=dict)  # written only if the cluster has no such Node with the role


def with_nodes(plan: RestorePlan, known: KnownNodes) -> tuple[RestorePlan, set[str]]:
    """Add the steps and findings. Also return the Nodes that leave nothing for the operator to do."""
    if plan.replaced and plan.hosts and not plan.hosts.moved:
        return _with_own_node(plan, plan.hosts.machines[0], known), set()
    plan = with_cluster_api(plan, (*known.newest.values(), *known.restored.values()))
    place = _place(plan)
    if place is None:
        return plan, set()
    index, writer = place
    changes = _changes(plan.hosts or HostPlan(machines=()), known)
    steps = (*plan.steps[:index], *_steps(changes, writer), *plan.steps[index:])
    # Only a restart of kubelet registers its CSI drivers again.
    settled = {name for name, node in changes.recreated.items() if _CSI_DRIVERS not in node["metadata"]["annotations"]}
    findings = (*plan.findings, *(() if plan.keeps_nodes else _check_pod_ranges(changes, known)))
    return plan.model_copy(update={"steps": steps, "findings": findings}), {
        *settled,
        *changes.created,
        *changes.removed,
    }


def may_lack_node(plan: RestorePlan, known: KnownNodes) -> bool:
    """Return whether the Node of a member that is replaced in place may be deleted, or registered as a worker."""
    machines = plan.hosts.machines if plan.hosts and not plan.hosts.moved else ()
    return any(not _has_role(known.restored.get(each.name, {})) for each in machines)


def _with_own_node(plan: RestorePlan, machine: PlannedHost, known: KnownNodes) -> RestorePlan:
    """The usual recipes for a lost member delete its Node. Its pod CIDR may belong to another Node by now."""
    writer, former = plan.step("add-learner").commands[0], known.earlier.get(machine.name, {})
    has_model = any(map(_has_role, (former, *known.restored.values())))
    if not (may_lack_node(plan, known) and has_model and writer.values.get("api_url")):
        return plan
    node: Object = {**_as_it_was(machine.name, former), "spec": {"taints": _taints(former)}}
    if not (_has_role(former) and _fits(node)):
        node = _from_role(machine, known)
    index = plan.steps.index(plan.steps_of("RestartCluster")[0])
    added = _steps(_NodeChanges((), {}, {}, ensured={machine.name: node}), writer)
    return plan.model_copy(update={"steps": (*plan.steps[:index], *added, *plan.steps[index:])})


def _place(plan: RestorePlan) -> tuple[int, NodeCommand] | None:
    """Return where the steps go, and a command that reaches an API server by then."""
    names = [step.name for step in plan.steps]
    # In a replacement, the scheduler keeps running, so the Node needs its taint before kubelet registers it.
    before, writer = ("start-kubelet", "publish-address") if plan.replaced else ("start-controllers", "write-watch")
    if "point-to-api" in names and not plan.replaced:  # a kubelet that restarts would register its Node without labels
        before = "point-to-api"
    if before not in names or writer not in names:
        return None
    return names.index(before), plan.step(writer).commands[0]


def _changes(hosts: HostPlan, known: KnownNodes) -> _NodeChanges:
    machines = {each.name: each for each in hosts.machines if each.has_api_server}
    new = {name for name, each in machines.items() if each.is_new}
    removed = [name for name in hosts.retired if _is_replaced(name, hosts, known)]
    # A Node's provider id and pod CIDR cannot be changed, so a new machine cannot take over its namesake's.
    removed += sorted(name for name in new if machines[name].is_in_backup or _has_role(known.restored.get(name, {})))
    recreated: dict[str, Any] = {}
    for name, node in sorted(known.newest.items(), key=lambda each: (each[0] not in machines, each[0])):
        is_left_behind = bool(hosts.moved) and _has_role(node)
        is_wanted = name in machines or (_is_live(node) and not is_left_behind)
        if is_wanted and name not in known.restored and name not in new and len(recreated) < _MAX_RECREATED:
            recreated[name] = _as_it_was(name, node)
    created = {
        name: _from_role(each, known)
        for name, each in machines.items()
        if each.is_new or not (each.is_in_backup or name in recreated or _has_role(known.restored.get(name, {})))
    }
    return _NodeChanges(tuple(removed), {name: node for name, node in recreated.items() if _fits(node)}, created)


def _is_replaced(name: str, hosts: HostPlan, known: KnownNodes) -> bool:
    """The step checks the role again on the node, in case the Nodes could not be read here."""
    if known.restored and not _has_role(known.restored.get(name, {})):
        return False
    newest = known.newest.get(name)
    if newest is None:
        return True
    return _has_role(newest) and (bool(hosts.moved) or not _is_live(newest))


def _has_role(node: Object) -> bool:
    return not _metadata(node, "labels").keys().isdisjoint(CONTROL_PLANE_ROLES)


def _is_live(node: Object) -> bool:
    ready = (each.get("status") for each in entries(node, "status", "conditions") if each.get("type") == "Ready")
    return not is_terminating(node) and "Unknown" not in ready


def _metadata(node: Object, name: str) -> dict[str, str]:
    return dict(dig(node, "metadata", name) or {})


def _taints(node: Object) -> list[Object]:
    return [each for each in entries(node, "spec", "taints") if not is_transient_taint(each)]


def is_transient_taint(taint: Object) -> bool:
    return bool(_TRANSIENT_TAINT.match(str(taint.get("key"))))


def chosen_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return a Node's labels without those that describe its machine."""
    return {key: value for key, value in labels.items() if not _MACHINE_LABEL.search(key)}


def is_lost_machine(hosts: HostPlan | None, name: str, node: Object) -> bool:
    """Return whether a run replaces the machine of a Node that is in the newest known state."""
    if hosts is None:
        return False
    machine = next((each for each in hosts.machines if each.name == name), None)
    return machine.is_new if machine else bool(hosts.moved) and _has_role(node)


def _as_it_was(name: str, node: Object) -> Object:
    annotations = {
        key: value
        for key, value in _metadata(node, "annotations").items()
        if len(value) <= _MAX_ANNOTATION_CHARS and not _PRIVATE_ANNOTATION.search(key)
    }
    kept = {
        key: value
        for key in ("podCIDR", "podCIDRs", "providerID", "unschedulable")
        if (value := dig(node, "spec", key))
    }
    metadata = {"name": name, "labels": _metadata(node, "labels"), "annotations": annotations}
    status = {"allocatable": dig(node, "status", "allocatable") or _ROOM}
    return {"metadata": metadata, "spec": {**kept, "taints": _taints(node)}, "status": status}


def _from_role(machine: PlannedHost, known: KnownNodes) -> Object:
    """A successor inherits whatever does not describe the old machine. Any other gets only the role of its peers."""
    peers = {name: node for name, node in {**known.restored, **known.newest}.items() if _has_role(node)}
    model = peers.get(machine.replaces) or peers.get(machine.files_of) or next(iter(peers.values()), _DEFAULT_NODE)
    labels = chosen_labels(_metadata(model, "labels"))
    taints = _taints(model)
    if machine.replaces not in peers:
        labels = {key: value for key, value in labels.items() if key in _ROLE_LABELS}
        taints = [each for each in taints if each.get("key") in CONTROL_PLANE_ROLES]
    annotations = {key: value for key, value in _metadata(model, "annotations").items() if key.endswith(_CRI_SOCKET)}
    return {
        "metadata": {"name": machine.name, "labels": labels, "annotations": annotations},
        "spec": {"taints": taints},
        "status": {"allocatable": _ROOM},
    }


def _compact(node: Object) -> str:
    return json.dumps(node, separators=(",", ":"))


def _fits(node: Object) -> bool:
    return len(_compact(node)) < _MAX_STEP_BYTES


def _steps(changes: _NodeChanges, writer: NodeCommand) -> Iterator[RestoreStep]:
    lines = [("remove", name, "") for name in changes.removed]
    lines += [("create", name, _compact(node)) for name, node in changes.created.items()]
    lines += [("recreate", name, _compact(node)) for name, node in changes.recreated.items()]
    lines += [("ensure", name, _compact(node)) for name, node in changes.ensured.items()]
    access = {name: writer.values[name] for name in ("api_url", "api_ca", "api_cert", "api_key")}
    for number, batch in enumerate(_batches(lines), start=1):
        values = access | {"nodes": "\n".join(" ".join(line).rstrip() for line in batch), "limit_s": str(_LIMIT_S)}
        new = [(name, body) for verb, name, body in batch if verb in ("create", "ensure")]
        values["cloud_nodes"] = "\n".join(f"{name} {_with_cloud_taint(body)}" for name, body in new)
        names = {verb: [name for each, name, _ in batch if each == verb] for verb, _, _ in batch}
        summary = "; ".join(f"{verb} {join_first(each, _NAMES_SHOWN)}" for verb, each in names.items())
        yield RestoreStep(
            name="update-nodes" if number == 1 else f"update-nodes-{number}",
            phase="RestartCluster",
            title=f"Update the Nodes: {summary}",
            script="update_nodes",
            commands=(NodeCommand(node=writer.node, values=values),),
            timeout_s=_LIMIT_S + TIMEOUT_MARGIN_S,
            done_when="each Node is removed, or has its labels and taints, or is named for the outcome",
        )


def _with_cloud_taint(body: str) -> str:
    node = json.loads(body)
    node["spec"]["taints"].insert(0, _CLOUD_TAINT)
    return _compact(node)


def _batches(lines: Sequence[tuple[str, str, str]]) -> list[list[tuple[str, str, str]]]:
    batches: list[list[tuple[str, str, str]]] = []
    for line in lines:
        if not batches or sum(len(body) for _, _, body in (*batches[-1], line)) > _MAX_STEP_BYTES:
            batches.append([])
        batches[-1].append(line)
    return batches


def _check_pod_ranges(changes: _NodeChanges, known: KnownNodes) -> Iterator[Finding]:
    staying = {name: _ranges(node) for name, node in known.restored.items() if name not in changes.removed}
    owners = {each: name for name, ranges in staying.items() for each in ranges}
    shared = [
        f"{name} keeps {each}, which the backup gives to {owners[each]}"
        for name, node in changes.recreated.items()
        for each in _ranges(node)
        if each in owners
    ]
    if shared:
        yield warn(
            "pod_cidr_conflict",
            f"pod CIDRs conflict: {join_first(shared, _NAMES_SHOWN)}. Delete the Node whose machine is gone, then "
            "restart the controller managers, which would otherwise hand the range out again",
        )
    rejoined = [
        f"{name} uses {', '.join(_ranges(node))}, but has {', '.join(staying[name])} in the backup"
        for name, node in known.newest.items()
        if _is_live(node) and _ranges(node) and staying.get(name) not in (None, [], _ranges(node))
    ]
    if rejoined:
        yield warn(
            "pod_cidr_conflict",
            f"pod CIDRs have changed: {join_first(rejoined, _NAMES_SHOWN)}. Drain and reboot each such machine",
        )


def _ranges(node: Object) -> list[str]:
    return list(dig(node, "spec", "podCIDRs") or filter(None, [dig(node, "spec", "podCIDR")]))
