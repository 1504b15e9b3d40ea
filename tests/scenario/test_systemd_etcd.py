"""Backups, restores and replacements of an etcd that runs under systemd, on test nodes with real members."""

import json
import shutil
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
import zstandard

from builders.kubeadm_node import DATA, KubeadmNode
from builders.moving_cluster import InProcess
from builders.node_services import CLUSTER
from builders.restore_scene import ADDED_PREFIX, BACKED_UP_PREFIX, RestoreScene
from builders.runbook_reader import RunbookReader
from builders.systemd_node import EVENTS_PORT, KUBESPRAY_PKI, UNITS, SystemdCluster, systemd_scene
from holdfast.adapters.credentials.formats import parse_etcd_tls
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.catalogue.catalog import load_manifest
from holdfast.common.naming import RUNBOOK, RUNBOOK_FUNCTIONS, backup_key
from holdfast.fleet.registry.etcd_client import certificate_script
from holdfast.models.restore import ChangeRequest

pytestmark = pytest.mark.exhaustive
KUBESPRAY_FILES = (
    *(f"{KUBESPRAY_PKI}/{name}" for name in ("ca-key.pem", "member-n2.pem", "node-n2-key.pem")),
    *(f"{UNITS}/{name}.service" for name in ("etcd", "etcd-events", "kubelet")),
    *(f"/etc/kubernetes/{name}" for name in ("kubelet.env", "kubeadm-config.yaml", "kubescheduler-config.yaml")),
    "/etc/kubernetes/ssl/ca.key",
    "/etc/etcd.env",
)


@pytest.fixture(scope="module")
def kubespray(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RestoreScene]:
    with systemd_scene(tmp_path_factory.mktemp("kubespray"), "kubespray", events=True) as scene:
        yield scene


@pytest.fixture(scope="module", params=["etcdadm", "flags"])
def dedicated(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RestoreScene]:
    with systemd_scene(tmp_path_factory.mktemp(request.param), request.param) as made:
        yield made


def cluster_of(scene: RestoreScene) -> SystemdCluster:
    assert isinstance(scene.cluster, SystemdCluster)
    return scene.cluster


def run(scene: RestoreScene, request: ChangeRequest) -> None:
    scene.services.ssh_nodes.disconnect()  # machines may have rebooted
    outcome = scene.machine().execute(scene.next_run_name(), request)
    assert outcome.status == "succeeded", outcome.error


def assert_restored(scene: RestoreScene) -> None:
    scene.cluster.wait_until_healthy()
    assert (scene.counts(BACKED_UP_PREFIX), scene.counts(ADDED_PREFIX)) == ({3}, {0})


def destroy_data(node: KubeadmNode) -> None:
    node.run("systemctl", "stop", "etcd")
    shutil.rmtree(node.path(DATA))


def assert_third_member_is_replaced(scene: RestoreScene) -> None:
    cluster = cluster_of(scene)
    others = replace(cluster, nodes=cluster.nodes[:2])
    others.wait_until_healthy()
    before = {each.member_id for each in others.client().facts().members}
    run(scene, ChangeRequest(cluster=CLUSTER, replace=cluster.nodes[2].name))
    assert_restored(scene)
    members = cluster.client().facts().members
    assert [each.name for each in members if each.member_id not in before and not each.is_learner] == ["etcd3"]


def test_issued_certificate_is_accepted_by_etcd(kubespray: RestoreScene) -> None:
    output = kubespray.cluster.nodes[0].run("sh", "-s", text=certificate_script(30))
    assert json.loads(output)["source"] == "issued"
    with_issued = replace(kubespray.cluster, tls=parse_etcd_tls("holdfast/nodes/etcd", output))
    assert len(with_issued.client().facts().statuses) == 3


def test_kubespray_is_restored_onto_new_machines_with_an_empty_etcd_for_events(kubespray: RestoreScene) -> None:
    cluster = cluster_of(kubespray)
    node = cluster.node("n2")
    before = {path: node.path(path).read_text() for path in KUBESPRAY_FILES}
    kubespray.change()
    for each in cluster.machines:
        cluster.replace_machine(each)

    run(kubespray, kubespray.request(mode="new-hosts"))

    assert_restored(kubespray)
    assert {path: node.path(path).read_text() for path in KUBESPRAY_FILES} == before
    assert node.run("systemctl", "is-enabled", "etcd", "etcd-events") == "enabled\nenabled\n"
    events = f"https://{node.address}:{EVENTS_PORT}"
    client = f"{KUBESPRAY_PKI}/node-n2"
    tls = (f"--cacert={KUBESPRAY_PKI}/ca.pem", f"--cert={client}.pem", f"--key={client}-key.pem")
    assert node.run("etcdctl", f"--endpoints={events}", *tls, "get", "/", "--prefix", "--keys-only") == ""


def test_etcd_for_events_is_left_alone_while_the_dead_members_are_restored(kubespray: RestoreScene) -> None:
    def events_processes() -> list[str]:
        return [node.run("cat", "/run/units/etcd-events") for node in kubespray.cluster.nodes]

    before = events_processes()
    kubespray.change()
    for node in kubespray.cluster.nodes:
        destroy_data(node)
    run(kubespray, kubespray.request())
    assert_restored(kubespray)
    assert events_processes() == before


@pytest.mark.parametrize("mode", ["one-first", "full"])
def test_running_members_are_restored(kubespray: RestoreScene, mode: str) -> None:
    kubespray.change()
    run(kubespray, kubespray.request(mode=mode))
    assert_restored(kubespray)


def test_member_that_lost_its_data_is_replaced_and_keeps_its_files(kubespray: RestoreScene) -> None:
    node = kubespray.cluster.nodes[2]
    newer = node.write("/etc/kubernetes/kubelet.env", "CHANGED=since-the-backup\n")
    destroy_data(node)
    assert_third_member_is_replaced(kubespray)
    assert newer.read_text() == "CHANGED=since-the-backup\n"


@dataclass(frozen=True)
class NodeRunbookReader(RunbookReader):
    """Runs each block in a root shell on a node that already has everything that *Prepare* fetches."""

    machines: dict[str, KubeadmNode]

    def _paste(self, node: str, block: str) -> tuple[str, Any]:
        return node, json.loads(self.machines[node].run("sh", text=block, timeout_s=300).splitlines()[-1])


def test_stored_runbook_restores_dead_members(kubespray: RestoreScene, tmp_path: Path) -> None:
    cluster, reader = cluster_of(kubespray), kubespray.services.reader
    kubespray.change()
    page = reader.read(backup_key(CLUSTER, kubespray.backup, RUNBOOK)).decode()
    functions = reader.read(backup_key(CLUSTER, kubespray.backup, RUNBOOK_FUNCTIONS)).decode()
    packed = reader.read(load_manifest(reader, CLUSTER, kubespray.backup)[0].snapshot.key)
    snapshot = zstandard.ZstdDecompressor().stream_reader(packed, read_across_frames=True).read()
    for node in cluster.machines:
        node.write("/root/holdfast/functions.sh", functions)
    for node in cluster.nodes:
        node.path("/root/holdfast/snapshot.db").write_bytes(snapshot)
        destroy_data(node)
    NodeRunbookReader(page, tmp_path, tmp_path, {}, {node.name: node for node in cluster.machines}).steps()
    assert_restored(kubespray)


def test_new_etcd_hosts_start_etcd_again_after_a_reboot(dedicated: RestoreScene) -> None:
    cluster = cluster_of(dedicated)
    dedicated.change()
    for node in cluster.machines:
        cluster.replace_machine(node)
    run(dedicated, dedicated.request(mode="new-hosts"))
    cluster.nodes[0].reboot()
    assert_restored(dedicated)


def test_lost_etcd_host_is_replaced(dedicated: RestoreScene) -> None:
    cluster_of(dedicated).replace_machine(dedicated.cluster.nodes[2])
    assert_third_member_is_replaced(dedicated)


def test_kubespray_and_its_etcd_for_events_move_to_other_machines(tmp_path: Path) -> None:
    with systemd_scene(tmp_path, "kubespray", events=True) as scene, ExitStack() as stack:
        old, machines = cluster_of(scene), []
        for number, node in enumerate(old.machines, start=4):
            node.stop()
            machines.append(old.other_machine(tmp_path, number))
            stack.callback(machines[-1].stop)
        InProcess(scene.services).register(*machines)

        run(scene, scene.request(mode="new-hosts"))

        scene.cluster = replace(old, nodes=tuple(machines))
        assert_restored(scene)
        assert {each.name for each in scene.cluster.client().facts().members} == {"etcd1", "etcd2", "etcd3"}
        events = GrpcEtcdCluster(tuple(f"https://{each.address}:{EVENTS_PORT}" for each in machines), old.tls)
        assert {events.key_count(each, "/") for each in events.endpoints} == {0}
