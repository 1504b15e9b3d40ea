"""`holdfast restore run ID` on three nodes with a real etcd: the nodes' own data is restored where it is sound."""

import time
from collections.abc import Iterator
from itertools import repeat
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.k3s_restore_scene import server_scene
from builders.kubeadm_node import DATA, kubeadm_cluster
from builders.messages import mentions
from builders.node import why_no_nodes
from builders.node_services import CLUSTER, ssh_spec
from builders.restore_scene import ADDED_PREFIX, RestoreScene, scene_with_backup, shorten_sleeps
from builders.rke1_restore_scene import rke_scene
from builders.s3_server import s3_server
from holdfast.models.restore import RestorePlan
from holdfast.models.run import Outcome
from holdfast.restore.approvals.impact import estimate_impact
from holdfast.restore.records.run_state import load_plan, run_of
from holdfast_emulator.machines.waiting import wait_for

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(600)]
DATABASE = f"{DATA}/member/snap/db"


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RestoreScene]:
    if why := why_no_nodes():
        pytest.skip(why)
    with s3_server() as url, kubeadm_cluster(tmp_path_factory.mktemp("own-data"), 3, api=True) as cluster:
        shorten_sleeps(cluster.nodes)
        with scene_with_backup(RestoreScene, cluster, ssh_spec(cluster), url) as made:
            yield made


def restore(scene: RestoreScene, **fields: Any) -> tuple[Outcome, RestorePlan]:
    outcome = scene.machine().execute(scene.next_run_name(), scene.request(backup=None, allow=(), **fields))
    assert outcome.status == "succeeded", outcome.error
    return outcome, load_plan(scene.services, run_of(scene.services.runs.get(CLUSTER, outcome.run_id)))


def preview(scene: RestoreScene, *words: str) -> str:
    result = holdfast(
        "restore", "plan", CLUSTER, *words, services=scene.services, while_waiting=repeat(lambda: time.sleep(0.2))
    )
    return " ".join(result.stdout.split())


def test_lost_files_come_from_the_bundle_and_the_data_from_the_only_sound_database_file(scene: RestoreScene) -> None:
    n1, n2, _ = nodes = scene.cluster.nodes
    n2.run("cp", DATABASE, "/root/stale.db")
    scene.change()
    wait_for(lambda: scene.counts(ADDED_PREFIX) == {3}, "the writes", 30)
    time.sleep(1)  # etcd commits to its file every 100 ms
    for node in nodes:
        node.run("sh", "-c", "rm /etc/kubernetes/manifests/*")
    wait_for(lambda: not any(node.runs("etcd") or node.runs("kube-apiserver") for node in nodes), "the pods", 60)
    for node in nodes:
        node.run("rm", "-r", "/etc/kubernetes", DATABASE.replace("snap/db", "wal"))  # a log would be replayed instead
    n1.run("sh", "-c", f"yes | head -c 65536 >{DATABASE}")
    n2.run("cp", "/root/stale.db", DATABASE)
    assert mentions(preview(scene), "possible", "database file", "mode full")

    _, plan = restore(scene)

    summary = dict(estimate_impact(plan))
    assert mentions(summary["source"], "database file", "n3")
    assert mentions(summary["not used"], "n1", "damaged", DATABASE)
    assert (scene.backup in summary["files"], scene.counts(ADDED_PREFIX)) == (True, {3})


def test_a_survivor_is_restored_without_the_lost_machines(scene: RestoreScene) -> None:
    cluster, prefix = scene.cluster, "/registry/configmaps/last/"
    cluster.writer().put_many([(f"{prefix}write".encode(), b"x")])
    wait_for(lambda: scene.counts(prefix) == {1}, "the write", 30)
    for node in cluster.nodes[1:]:
        node.stop()
    wait_for(lambda: cluster.client().facts().statuses[0].leader_id == "0", "the loss of the quorum", 60)
    assert "discards newer data on n1" in preview(scene, scene.backup)
    assert mentions(preview(scene), "possible", "surviving member on n1", "n2, n3", "stay off")

    outcome, _ = restore(scene, quorum=True)

    assert cluster.client().key_count(cluster.endpoints[0], prefix) == 1
    assert mentions(str(outcome.warnings), "stay off", f"member replace {CLUSTER} n2", f"member replace {CLUSTER} n3")


@pytest.mark.parametrize("make_scene", [server_scene, rke_scene], ids=["k3s", "rke1"])
def test_other_distributions_restore_their_survivor(tmp_path: Path, make_scene: Any) -> None:
    with make_scene(tmp_path) as scene:
        cluster = scene.cluster
        scene.change()
        wait_for(lambda: scene.counts(ADDED_PREFIX) == {3}, "the writes", 30)
        for node in cluster.nodes[1:]:
            node.stop()
        wait_for(lambda: cluster.client().facts().statuses[0].leader_id == "0", "the loss of the quorum", 60)

        outcome, _ = restore(scene, quorum=True)

        assert cluster.client().key_count(cluster.endpoints[0], ADDED_PREFIX) == 3
        assert mentions(str(outcome.warnings), "stay off", "to replace")
