"""The diagnosis on the test nodes of each distribution, where its commands have to work with that node's programs."""

import time
from itertools import repeat
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.k3s_restore_scene import server_scene
from builders.node import why_no_nodes
from builders.node_services import CLUSTER
from builders.openshift_scene import openshift_scene
from builders.restore_scene import restore_scene
from builders.rke1_restore_scene import rke_scene
from builders.systemd_node import systemd_scene
from holdfast.models.health import Diagnosis
from holdfast_emulator.machines.kubeadm_files import MANIFESTS
from holdfast_emulator.machines.waiting import wait_for

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(600)]


@pytest.fixture(autouse=True)
def _nodes() -> None:
    if why := why_no_nodes():
        pytest.skip(why)


def verdict(scene: Any, cause: str) -> Diagnosis:
    """Wait for a cause: a restart may still be under way."""
    end, pauses = time.monotonic() + 45, repeat(lambda: time.sleep(0.2))
    while True:
        shown = holdfast("member", "status", CLUSTER, "-o", "json", services=scene.services, while_waiting=pauses)
        found = Diagnosis.model_validate(shown.value["members"]["verdict"])
        if found.cause == cause:
            return found
        assert time.monotonic() < end, "\n".join((found.summary, *found.evidence))
        time.sleep(2)  # a diagnosis keeps the cores busy


def assert_cured(scene: Any, cause: str) -> None:
    found = verdict(scene, cause)
    for node, row in zip(scene.cluster.nodes, found.nodes, strict=True):
        node.run("sh", "-ec", "\n".join(each.line for each in found.commands if row.node in each.nodes))
    verdict(scene, "healthy")


def test_k3s_reclaims_space_without_etcdctl(tmp_path: Path) -> None:
    with server_scene(tmp_path, 1, form="file") as scene:
        command = "echo 'quota-backend-bytes: 8000000' >>/etc/k3s-stand-in/etcd; systemctl restart k3s"
        scene.cluster.nodes[0].run("sh", "-c", command)
        scene.cluster.wait_until_healthy()
        with pytest.raises(Exception, match="space exceeded"):  # noqa: PT012 - etcd ends the loop
            for _ in range(200):
                scene.cluster.writer().put_many([(b"/churn", b"x" * 300_000)])
        assert_cured(scene, "quota_exceeded")


def test_a_stopped_rke2_server_is_started(tmp_path: Path) -> None:
    with server_scene(tmp_path, 1, product="rke2", form="file") as scene:
        scene.cluster.nodes[0].run("sh", "-c", "systemctl stop rke2-server; rke2-killall.sh")
        assert_cured(scene, "service_down")


def test_a_stopped_container_of_rke1_is_started(tmp_path: Path) -> None:
    with rke_scene(tmp_path, 1) as scene:
        scene.cluster.nodes[0].run("docker", "stop", "kube-apiserver")
        assert_cured(scene, "api_down")
        scene.cluster.nodes[0].run("docker", "stop", "etcd")
        assert_cured(scene, "service_down")


def test_a_stopped_etcd_unit_beside_kubelet_is_started(tmp_path: Path) -> None:
    with systemd_scene(tmp_path, "kubespray") as scene:
        for node in scene.cluster.nodes:
            node.run("systemctl", "stop", "etcd")
        assert_cured(scene, "service_down")


def test_openshift_takes_a_lost_manifest_from_its_revision(tmp_path: Path) -> None:
    with openshift_scene(tmp_path, members=1) as scene:
        scene.cluster.nodes[0].run("rm", f"{MANIFESTS}/kube-apiserver-pod.yaml")
        assert_cured(scene, "files_missing")


def test_a_backup_during_an_outage_does_not_hide_what_has_changed(tmp_path: Path) -> None:
    with restore_scene(tmp_path) as scene:
        node = scene.cluster.nodes[0]
        node.run("sed", "-i", "s/kube-scheduler:v/kube-scheduler:typo-v/", f"{MANIFESTS}/kube-scheduler.yaml")
        wait_for(lambda: not node.runs("kube-scheduler"), "the scheduler to stop", 30)
        scene.back_up()
        assert "typo" in verdict(scene, "image_missing").notes[0]
        assert_cured(scene, "image_missing")


@pytest.mark.parametrize("driver", ["kubeadm", "k3s"])
def test_a_deleted_namespace_is_noted_and_is_no_outage(tmp_path: Path, driver: str) -> None:
    scenes: Any = restore_scene(tmp_path) if driver == "kubeadm" else server_scene(tmp_path, 1, form="file")
    with scenes as scene:
        writer = scene.cluster.writer()
        writer.put_many([(b"/registry/namespaces/" + name, b"{}") for name in (b"a", b"shop", b"zz")])
        scene.back_up()
        writer.delete_prefix(b"/registry/namespaces/shop")
        assert "since the last backup: ns/shop. " in verdict(scene, "healthy").notes[-1]
