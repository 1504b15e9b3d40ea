"""A cluster that Rancher provisioned, registered as prod-1, whose nodes are the in-memory ones of the gate's tests."""

import gzip
import json
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from builders.gated_cluster import GatedCluster, gated_cluster
from builders.rancher_scene import SETTINGS, RancherScene, rancher_scene
from doubles.rancher.clusters import PROVISIONED, SNAPSHOTS
from doubles.rancher.planner import Planner, add_snapshot
from holdfast.adapters.transports.kubernetes.transport import KubernetesNodes
from holdfast.models.cluster import KubernetesTransport

PLACE = "fleet-default/prod-1"
OLD, NEW = "prod-1-snapshot-s1-1", "prod-1-snapshot-s1-2"


@dataclass
class RancherCluster:
    scene: RancherScene
    planner: Planner
    gated: GatedCluster

    @property
    def requested(self) -> Any:
        """The restore in the cluster's configuration, or None."""
        return self.scene.rancher.objects[PROVISIONED][PLACE]["spec"]["rkeConfig"].get("etcdSnapshotRestore")

    def disconnect(self) -> None:
        """Take the cluster's API down. Holdfast then tries to reach the nodes through Rancher's proxy."""
        services = self.scene.services
        transport = services.clusters.get("prod-1").transport
        assert isinstance(transport, KubernetesTransport)
        self.scene.rancher.disconnected["c-m-1"] = 503
        services.transport = KubernetesNodes(transport, services.credentials.kubernetes(transport.api_secret))


def with_memory_nodes(scene: RancherScene, cluster_id: str = "prod-1") -> GatedCluster:
    """Discover the scene's clusters, and give one of them nodes that imitate kubeadm's."""
    assert scene.discover("--yes").code == 0
    gated = gated_cluster()
    gated.services.credentials = scene.services.credentials
    spec = scene.services.clusters.get(cluster_id).model_copy(update={"id": "prod-1", "driver": "kubeadm"})
    gated.services.clusters.put(spec, replace=True)
    scene.services = gated.services
    return gated


@contextmanager
def rancher_cluster(folder: Path) -> Iterator[RancherCluster]:
    with rancher_scene(folder) as scene:
        scene.add("c-m-1", "prod-1", settings=SETTINGS)
        scene.rancher.objects[SNAPSHOTS] = {}
        for day, version in ((1, "v1.32.9+rke2r1"), (2, "v1.33.4+rke2r1")):
            spec = b64encode(gzip.compress(json.dumps({"kubernetesVersion": version}).encode())).decode()
            metadata = b64encode(json.dumps({"provisioning-cluster-spec": spec}).encode()).decode()
            created_at = f"2026-11-0{day}T00:00:00Z"
            add_snapshot(scene.rancher, PLACE, f"snapshot-s1-{day}", created_at=created_at, metadata=metadata)
        planner = Planner(scene.rancher)
        planner.add_control_plane(PLACE)
        yield RancherCluster(scene, planner, with_memory_nodes(scene))
