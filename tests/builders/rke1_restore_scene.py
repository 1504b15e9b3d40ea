"""RKE1 hosts with a verified backup, restored by the in-process machine (builders/restore_machine.py)."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from builders.node import require_nodes
from builders.node_services import spec_over_ssh
from builders.real_etcd import small_snapshot
from builders.restore_scene import RestoreScene, scene_with_backup, shorten_sleeps
from builders.s3_server import s3_server
from builders.ssh_keys import CLIENT
from doubles.rke1.node import DATA, RkeCluster, rke_cluster


@dataclass
class RkeScene(RestoreScene):
    cluster: RkeCluster  # type: ignore[assignment]
    url: str = ""

    def destroy(self) -> None:
        """Corrupt every member's database and stop its container."""
        for node in self.cluster.nodes:
            node.run("dd", "if=/dev/zero", f"of={DATA}/member/snap/db", "bs=4096", "count=64", "conv=notrunc")
            node.run("docker", "stop", "-t", "1", "etcd")


@contextmanager
def rke_scene(folder: Path, members: int = 3, *, docker: Path | None = None) -> Iterator[RkeScene]:
    require_nodes()
    with (
        s3_server() as url,
        rke_cluster(folder, small_snapshot(), CLIENT.public, members, docker=docker) as cluster,
    ):
        shorten_sleeps(cluster.nodes)
        with scene_with_backup(RkeScene, cluster, spec_over_ssh("rke1", cluster.nodes), url) as scene:
            scene.url = url
            yield scene
