"""Backups through K3s and RKE2 servers: a real sshd, a real etcd, a server double and an S3 server."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from builders.node import require_nodes
from builders.node_services import NodeServices, Scene, spec_over_ssh
from builders.real_etcd import small_snapshot
from builders.s3_server import s3_server
from builders.ssh_keys import CLIENT
from holdfast.models.cluster import ClusterSpec
from holdfast_emulator.machines.k3s import ConfigStyle, Product, ServerCluster, server_cluster


@dataclass
class K3sScene(Scene):
    cluster: ServerCluster  # type: ignore[assignment]
    product: Product = "k3s"

    def spec(self) -> ClusterSpec:
        return spec_over_ssh(self.product, self.cluster.nodes)

    def services(self, *, node_url: str = "", **changes: Any) -> NodeServices:
        services = NodeServices().with_s3(self.url, node_url)
        services.clusters.put(self.spec().model_copy(update=changes), replace=True)
        return services


@contextmanager
def k3s_scene(
    folder: Path,
    members: int = 1,
    *,
    product: Product = "k3s",
    data: str = "",
    form: ConfigStyle = "file",
    release: str = "",
) -> Iterator[K3sScene]:
    require_nodes()
    database = small_snapshot()
    with (
        s3_server() as url,
        server_cluster(
            folder, database, CLIENT.public, members, product=product, data=data, form=form, release=release
        ) as cluster,
    ):
        yield K3sScene(cluster, url, product)
