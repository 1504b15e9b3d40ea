"""The vendors' disasters of lost hosts and failed upgrades, until the cluster has all its members again."""

import re
import shutil
import time
from collections.abc import Sequence
from pathlib import Path

import pytest

from builders.k3s_restore_scene import server_scene
from builders.node_services import CLUSTER, spec_over_ssh
from builders.openshift_node import RELEASES
from builders.openshift_scene import (
    ADDED_PREFIX,
    BACKED_UP_PREFIX,
    OpenShiftScene,
    openshift_scene,
    with_short_waits,
)
from builders.restore_faults import Fault
from builders.restore_scene import RestoreScene, restore_scene
from builders.systemd_node import SystemdCluster, systemd_scene
from builders.waiting import wait_for
from holdfast.catalogue.catalog import load_manifest
from holdfast.errors import HoldfastError
from holdfast.models.cluster import SshTransport
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.restore.started import preview
from holdfast_emulator.machines.k3s import ConfigStyle, Product, Server
from holdfast_emulator.machines.kubeadm_files import MANIFESTS
from holdfast_emulator.machines.machine import Machine

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(1200)]
REPLACE = re.compile(rf"holdfast member replace {CLUSTER} (\S+) --allow (\w+) --allow (\w+)$")


def list_hosts(scene: RestoreScene, hosts: Sequence[Machine], without: Sequence[str]) -> None:
    """Update the cluster file, as the operator would."""
    driver = scene.services.clusters.get(CLUSTER).driver
    spec = spec_over_ssh(driver, [node for node in hosts if node.name not in without])
    assert isinstance(spec.transport, SshTransport)
    scene.services.ssh_nodes.disconnect()
    scene.services.connect(spec.transport)
    scene.services.clusters.put(spec, replace=True)


def dry_run(scene: OpenShiftScene) -> RestorePlan:
    spec = scene.services.clusters.get(CLUSTER)
    return preview(scene.services, spec, scene.request(), scene.next_run_name(), wait=lambda _poll: time.sleep(0.2))


def is_possible(scene: OpenShiftScene) -> bool:
    try:
        return all(each.level != "refuse" for each in dry_run(scene).findings)
    except HoldfastError:
        return False


@pytest.mark.parametrize(("release", "lost_count"), [("4.4", 2), ("4.11", 1), ("4.18", 2)])
def test_openshift_is_restored_without_the_backup_host_and_regrown(
    tmp_path: Path, release: str, lost_count: int
) -> None:
    with openshift_scene(tmp_path, RELEASES[release]) as scene:
        scene.change()
        backup_host = scene.host(load_manifest(scene.services.reader, CLUSTER, scene.backup)[0].bundles[0].node)
        lost = sorted(scene.cluster.nodes, key=lambda node: node != backup_host)[:lost_count]
        names = [node.name for node in lost]
        for node in lost:
            node.stop()
        list_hosts(scene, scene.cluster.nodes, names)
        scene.request_fields = {"backup": scene.backup, "allow": ("cluster_healthy", "quorum_restore_instead")}
        scene.cached_plan = with_short_waits(dry_run(scene))
        assert [each for each in scene.cached_plan.findings if each.level == "refuse"] == []
        outcome = scene.restore_as_planned(Fault("fails", "none"))
        assert outcome.status == "succeeded", outcome.error

        commands = [match.groups() for text in outcome.warnings if (match := REPLACE.search(text))]
        assert sorted(name for name, *_ in commands) == sorted(names)
        for name, *allowed in commands:
            scene.request_fields = {"replace": name, "allow": allowed}
            wait_for(lambda: is_possible(scene), f"the API to report {name} as lost", 120)
            replaced = scene.machine().execute(scene.next_run_name(), scene.request())
            assert replaced.status == "succeeded", replaced.error
            list_hosts(scene, scene.cluster.nodes, names)

        scene.settle()
        members = {each.name for each in scene.cluster.client().facts().members}
        assert len(members) == 3
        assert members.isdisjoint(names)
        assert (scene.counts(ADDED_PREFIX), scene.counts(BACKED_UP_PREFIX)) == ({0}, {3})


@pytest.mark.parametrize(("product", "form", "lost_count"), [("k3s", "unit", 3), ("rke2", "environment", 2)])
def test_servers_are_restored_onto_other_names_and_addresses(
    tmp_path: Path, product: Product, form: ConfigStyle, lost_count: int
) -> None:
    with server_scene(tmp_path, product=product, form=form) as scene:
        scene.change()
        cluster, lost = scene.cluster, scene.cluster.nodes[:lost_count]
        survivors = cluster.nodes[lost_count:]
        for node in lost:
            node.stop()
            shutil.rmtree(node.folder)
        # The new addresses begin with the old ones.
        cluster.nodes = tuple(
            Server(tmp_path / "new", f"new-{node.name}", f"{node.address}0", product, node.data, cluster.public_key)
            for node in lost
        )
        cluster.replace()
        cluster.nodes += survivors
        scene.connect()
        request = scene.request(mode="new-hosts", allow=("no_emergency_snapshot",))  # it needs a quorum
        outcome = scene.machine().execute(scene.next_run_name(), request)
        assert outcome.status == "succeeded", outcome.error
        scene.assert_restored()
        assert f"kubectl delete node {' '.join(node.name for node in lost)}" in "\n".join(outcome.warnings)
        for node in cluster.nodes:
            settings = node.run("sh", "-c", f"cat /etc/default/{node.unit} {node.service_file} || true")
            addresses = set(re.findall(r"127[\d.]+", settings)) - {"127.0.0.0", "127.0.0.1"}  # those of NO_PROXY
            assert addresses <= {node.address, cluster.nodes[0].address}
        cluster.nodes[1].reboot()
        scene.assert_restored()


def test_kubeadm_is_restored_on_the_survivor_and_regrown(tmp_path: Path) -> None:
    with systemd_scene(tmp_path, "kubespray") as scene:
        cluster = scene.cluster
        assert isinstance(cluster, SystemdCluster)
        scene.change()
        lost = [node.name for node in cluster.nodes[1:]]
        for name in lost:
            cluster.replace_machine(cluster.node(name))
        list_hosts(scene, cluster.machines, lost)
        outcome = scene.machine().execute(scene.next_run_name(), scene.request())
        assert outcome.status == "succeeded", outcome.error
        while lost:
            name = lost.pop()
            assert f"holdfast member replace {CLUSTER} {name}" in "\n".join(outcome.warnings)
            list_hosts(scene, cluster.machines, lost)
            replaced = scene.machine().execute(scene.next_run_name(), ChangeRequest(cluster=CLUSTER, replace=name))
            assert replaced.status == "succeeded", replaced.error
        cluster.wait_until_healthy()
        assert len(cluster.client().facts().members) == 3
        assert scene.counts("/registry/configmaps/kept/") == {3}


def test_kubeadm_upgrade_is_undone_only_on_request(tmp_path: Path) -> None:
    old, new = "v1.20.2", "v1.21.14"
    with restore_scene(tmp_path) as scene:
        manifests = [path for node in scene.cluster.nodes for path in node.path(MANIFESTS).glob("kube-*")]
        before = [path.read_text() for path in manifests]
        for path in manifests:
            path.write_text(path.read_text().replace(old, new))
        refused = scene.machine().execute(scene.next_run_name(), scene.request(mode="full"))
        assert refused.error
        assert refused.error.code == "kubernetes_downgrade"
        request = scene.request(mode="full", allow=("cluster_healthy", "kubernetes_downgrade"))
        outcome = scene.machine().execute(scene.next_run_name(), request)
        assert outcome.status == "succeeded", outcome.error
        assert f"from Kubernetes {new} to {old}; kubelet must follow" in "\n".join(outcome.warnings)
        assert [path.read_text() for path in manifests] == before
        scene.cluster.wait_until_healthy()
