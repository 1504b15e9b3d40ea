"""Backups through OpenShift hosts: a real sshd, a real etcd, doubles of the vendor's scripts and an S3 server."""

import re
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from builders.node_services import NodeServices, Scene, spec_over_ssh
from builders.openshift_node import RELEASES, OpenShiftCluster, OpenShiftNode, oc, openshift_cluster
from builders.pod_services import services_by_pod
from builders.s3_server import s3_server
from builders.waiting import wait_for
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec

LEFTOVER_PATH = re.compile(r"snapshot_|snapshot\.db|static_kuberesources|/kept|/work|/secrets$|private\.pem")
STEP_PROCESS = re.compile(r"holdfast-step|cluster-backup")


def openshift_spec(cluster: OpenShiftCluster) -> ClusterSpec:
    return spec_over_ssh("openshift", cluster.nodes)


@dataclass
class OpenShiftScene(Scene):
    cluster: OpenShiftCluster  # type: ignore[assignment]
    version: str = ""

    def services(self, *, node_url: str = "", **changes: Any) -> NodeServices:
        services = NodeServices().with_s3(self.url, node_url)
        services.clusters.put(openshift_spec(self.cluster).model_copy(update=changes), replace=True)
        return services

    def services_by_pod(self) -> AbstractContextManager[NodeServices]:
        """Return services that reach the hosts through a privileged pod, like `oc debug node` with chroot."""
        return services_by_pod(self.url, self.cluster.nodes, "openshift")

    def leftovers(self) -> list[str]:
        """Return backup leftovers on any host: the vendor's files, step files, secrets and processes."""
        leftovers = []
        for node in self.cluster.nodes:
            files = [*node.path("/var/lib/holdfast").rglob("*"), *node.path("/home/core").rglob("*")]
            leftovers += [f"{node.name}: {path}" for path in files if LEFTOVER_PATH.search(str(path))]
            leftovers += [f"{node.name}: {line}" for line in node.command_lines() if STEP_PROCESS.search(line)]
        return leftovers


@contextmanager
def openshift_scene(folder: Path, generation: str, members: int = 1, **options: Any) -> Iterator[OpenShiftScene]:
    version = RELEASES[generation]
    with s3_server() as url, openshift_cluster(folder, version, members, encryption=bytes(32), **options) as cluster:
        for node in cluster.nodes:
            wait_for(lambda node=node: _api_responds(node), f"an API server on {node.name}")  # type: ignore[misc]
        yield OpenShiftScene(cluster, url, version)


def _api_responds(node: OpenShiftNode) -> bool:
    try:
        return bool(oc(node, "get", "co", "etcd", "-o", "name"))
    except HoldfastError:
        return False
