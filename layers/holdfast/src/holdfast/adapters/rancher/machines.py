"""Parse the objects that describe a cluster's machines."""

from collections.abc import Iterable
from typing import Literal

from holdfast.adapters.rancher.base import Object
from holdfast.adapters.rancher.models import ManagedCluster
from holdfast.adapters.rancher.parsing import list_at, section_at, text_at, value_at
from holdfast.models.base import Model

MACHINES = "cluster.x-k8s.io.machines"
NODES = "management.cattle.io.nodes"
ROLES = ("etcd", "control-plane", "worker")


class Machine(Model):
    """A machine. `name` is its node's name, if it has one.

    A machine is "new" until Rancher has configured it. Rancher learns whether it is "ready" from the cluster's API, so
    all machines are "not ready" while that API is down.
    """

    name: str
    roles: frozenset[str]
    state: Literal["ready", "not ready", "new"]
    is_windows: bool = False
    is_deleting: bool = False


def machine_kind(cluster: ManagedCluster) -> str:
    return MACHINES if cluster.asked_by == "counter" else NODES


def machines_of(cluster: ManagedCluster, objects: Iterable[Object]) -> tuple[Machine, ...]:
    """Return the cluster's machines, sorted by name. `objects` are of the kind `machine_kind(cluster)`."""
    if machine_kind(cluster) == MACHINES:
        found = [_machine(each) for each in objects if _owner(each) == cluster.place]
    else:
        found = [_node(each) for each in objects if text_at(each, "metadata", "namespace") == cluster.id]
    return tuple(sorted(found, key=lambda each: each.name))


def _owner(machine: Object) -> str:
    return f"{text_at(machine, 'metadata', 'namespace')}/{text_at(machine, 'spec', 'clusterName')}"


def _machine(resource: Object) -> Machine:
    labels, node = section_at(resource, "metadata", "labels"), text_at(resource, "status", "nodeRef", "name")
    conditions = _conditions(resource, "status")
    # Cluster API's v1beta2 has NodeReady; v1beta1 has only NodeHealthy.
    is_ready = conditions.get("NodeReady", conditions.get("NodeHealthy")) == "True"
    return Machine(
        name=node or text_at(resource, "metadata", "name"),
        roles=frozenset(role for role in ROLES if labels.get(f"rke.cattle.io/{role}-role") == "true"),
        state=_state(is_ready=is_ready, is_configured=bool(node) or conditions.get("PlanApplied") == "True"),
        is_windows=labels.get("cattle.io/os") == "windows",
        is_deleting=bool(value_at(resource, "metadata", "deletionTimestamp")),
    )


def _node(resource: Object) -> Machine:
    node, fields = text_at(resource, "status", "nodeName"), zip(ROLES, ("etcd", "controlPlane", "worker"), strict=True)
    is_ready = _conditions(resource, "status", "internalNodeStatus").get("Ready") == "True"
    return Machine(
        name=node or text_at(resource, "metadata", "name"),
        roles=frozenset(role for role, field in fields if value_at(resource, "spec", field) is True),
        state=_state(is_ready=is_ready, is_configured=bool(node)),
        is_windows=text_at(resource, "status", "nodeLabels", "kubernetes.io/os") == "windows",
        is_deleting=bool(value_at(resource, "metadata", "deletionTimestamp")),
    )


def _conditions(resource: Object, *path: str) -> dict[str, str]:
    return {text_at(each, "type"): text_at(each, "status") for each in list_at(resource, *path, "conditions")}


def _state(*, is_ready: bool, is_configured: bool) -> Literal["ready", "not ready", "new"]:
    if is_ready:
        return "ready"
    return "not ready" if is_configured else "new"
