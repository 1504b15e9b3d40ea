"""Backup and restore of a GKE on-prem admin cluster, on a real node with GKE's file layout."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from builders.kubeadm_node import DATA, KubeadmNode, kubeadm_cluster
from builders.node_services import spec_over_ssh
from builders.restore_scene import ADDED_PREFIX, BACKED_UP_PREFIX, RestoreScene, scene_with_backup, shorten_sleeps
from builders.s3_server import s3_server

pytestmark = pytest.mark.exhaustive
DISK = "/opt/data"
OWNER = 2001  # etcd's uid on these nodes


def move_data(node: KubeadmNode) -> None:
    """Move etcd's data to GKE's location: on the data disk, behind a symlink, and owned by etcd's user."""
    node.stop_etcd()
    node.run("mkdir", "-p", f"{DISK}/var/lib")
    node.run("mv", DATA, f"{DISK}{DATA}")
    node.run("ln", "-s", f"{DISK}{DATA}", DATA)
    node.run("chown", "-R", f"{OWNER}:{OWNER}", f"{DISK}{DATA}")
    node.start_etcd()


@pytest.fixture
def scene(tmp_path: Path) -> Iterator[RestoreScene]:
    with s3_server() as url, kubeadm_cluster(tmp_path, 1, api=True) as cluster:
        (node,) = cluster.nodes
        shorten_sleeps(cluster.nodes)
        move_data(node)
        cluster.wait_until_healthy()
        with scene_with_backup(RestoreScene, cluster, spec_over_ssh("gke-onprem-admin", cluster.nodes), url) as made:
            yield made


def test_restore_keeps_the_location_and_owner_of_the_data(scene: RestoreScene) -> None:
    scene.change()
    outcome = scene.restore()
    assert outcome.status == "succeeded", outcome.error
    assert (scene.counts(BACKED_UP_PREFIX), scene.counts(ADDED_PREFIX)) == ({3}, {0})
    (node,) = scene.cluster.nodes
    assert node.path(DATA).is_symlink()
    member = node.path(f"{DISK}{DATA}/member")
    assert (member.stat().st_uid, member.stat().st_gid) == (OWNER, OWNER)
