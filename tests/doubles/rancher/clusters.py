"""Create the objects that represent a cluster in Rancher."""

from typing import Any

from builders.kubernetes_state import KubernetesApiServer
from doubles.rancher.state import RancherServer

MANAGED = "management.cattle.io.clusters"
PROVISIONED = "provisioning.cattle.io.clusters"
CONTROL_PLANES = "rke.cattle.io.rkecontrolplanes"
SNAPSHOTS = "rke.cattle.io.etcdsnapshots"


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
