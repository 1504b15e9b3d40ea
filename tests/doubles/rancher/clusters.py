"""Create the objects that represent a cluster in Rancher."""

from typing import Any

from builders.kubernetes_state import KubernetesApiServer
from doubles.rancher.state import RancherServer

MANAGED = "management.cattle.io.clusters"
PROVISIONED = "provisioning.cattle.io.clusters"
CONTROL_PLANES = "rke.cattle.io.rkecontrolplanes"
SNAPSHOTS = "rke.cattle.io.etcdsnapshots"
MACHINES, NODES = "cluster.x-k8s.io.machines", "management.cattle.io.nodes"
ALL_ROLES = ("etcd", "control-plane", "worker")


def add_cluster(
    rancher: RancherServer,
    cluster_id: str,
    name: str,
    *,
    provider: str = "rke2",
    version: str = "v1.33.4+rke2r1",
    settings: dict[str, Any] | None = None,
    conditions: dict[str, tuple[str, str]] | None = None,
    downstream: KubernetesApiServer | None = None,
    **status: Any,
) -> None:
    """Add a cluster. `settings` is a provisioned cluster's rkeConfig; `conditions` maps types to (status, message)."""
    by_type = {"Connected": ("True", ""), "Ready": ("True", "")} | (conditions or {})
    condition_list = [
        {"type": each, "status": state, "message": message} for each, (state, message) in by_type.items() if state
    ]
    driver = provider if provider in ("k3s", "rke2") else "imported"
    body = {
        "spec": {"displayName": name, "internal": cluster_id == "local"},
        "status": {
            "provider": provider,
            "driver": driver,
            "version": {"gitVersion": version},
            "conditions": condition_list,
        }
        | status,
    }
    rancher.put(MANAGED, cluster_id, body)
    key = f"fleet-{'local' if cluster_id == 'local' else 'default'}/{name if settings is not None else cluster_id}"
    spec = {} if settings is None else {"rkeConfig": settings, "kubernetesVersion": version}
    rancher.put(PROVISIONED, key, {"spec": spec, "status": {"clusterName": cluster_id, "ready": True}})
    if downstream is not None:
        rancher.downstream[cluster_id] = downstream
    add_machine(rancher, key, "s1", roles=ALL_ROLES)
    add_machine(rancher, key, "never-booted", ready=False, joined=False)


def add_machine(
    rancher: RancherServer,
    cluster_key: str,
    name: str,
    *,
    roles: tuple[str, ...] = ("worker",),
    ready: bool = True,
    joined: bool = True,
    system: str = "linux",
    deleting: bool = False,
) -> None:
    """Add or replace a machine, both as Cluster API's object and as Rancher's own."""
    namespace, _, cluster = cluster_key.partition("/")
    conditions = [{"type": each, "status": "True" if ready else "Unknown"} for each in ("Ready", "NodeHealthy")]
    metadata: dict[str, Any] = {"deletionTimestamp": "2025-12-24T02:00:00Z"} if deleting else {}
    labels = {"cattle.io/os": system} | {f"rke.cattle.io/{each}-role": "true" for each in roles}
    status: dict[str, Any] = {"conditions": conditions} | ({"nodeRef": {"name": name}} if joined else {})
    machine = {"metadata": metadata | {"labels": labels}, "spec": {"clusterName": cluster}, "status": status}
    rancher.put(MACHINES, f"{namespace}/{cluster}-{name}", machine)
    spec = {"etcd": "etcd" in roles, "controlPlane": "control-plane" in roles, "worker": "worker" in roles}
    status = {"internalNodeStatus": {"conditions": conditions[:1]}, "nodeLabels": {"kubernetes.io/os": system}}
    node = {"metadata": metadata, "spec": spec, "status": status | ({"nodeName": name} if joined else {})}
    rancher.put(NODES, f"{rancher.objects[PROVISIONED][cluster_key]['status']['clusterName']}/m-{name}", node)
