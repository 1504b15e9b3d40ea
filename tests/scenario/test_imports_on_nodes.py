"""A user's own snapshot is restored onto the test nodes, with the command that the diagnosis advises."""

import shlex
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from builders.k3s_restore_scene import server_scene
from builders.kubeadm_node import KubeadmNode, kubeadm_cluster
from builders.moving_cluster import InProcess
from builders.recorded_cluster import records_of
from builders.restore_scene import RestoreServices
from builders.s3_server import s3_server
from builders.started_backups import run_started_backup
from builders.stranger import Stranger
from builders.waiting import wait_for
from holdfast_emulator.machines.kubeadm_files import MANIFESTS, PKI

_TLS = f"--cacert {PKI}/etcd/ca.crt --cert {PKI}/etcd/healthcheck-client.crt --key {PKI}/etcd/healthcheck-client.key"


class Site:
    def __init__(self, folder: Path, node: KubeadmNode, holdfast: InProcess) -> None:
        self.folder, self.node, self.holdfast = folder, node, holdfast
        holdfast.register(node)

    def etcdctl(self, line: str, text: str = "") -> str:
        return self.node.run("sh", "-c", f"/opt/etcd/etcdctl --endpoints {self.node.endpoint} {_TLS} {line}", text=text)

    def save(self) -> str:
        """Make the test data describe this machine, and return the words that import a snapshot and the PKI."""
        for prefix in (
            "pods/kube-system/",
            "minions/n2",
            "minions/n3",
            "configmaps/kube-public/",
            "configmaps/kube-system/",
        ):
            self.etcdctl(f"del --prefix /registry/{prefix}")
        paths = [f"{PKI}/ca.crt", *(f"{MANIFESTS}/{each.name}" for each in self.node.path(MANIFESTS).iterdir())]
        for key, value in records_of(
            self.node.member, {each: self.node.path(each).read_text() for each in paths}
        ).items():
            self.etcdctl(f"put {key}", value.decode())
        self.etcdctl("snapshot save /root/own.db")
        shutil.move(self.node.path("/root/own.db"), self.folder)
        return f"{self.folder}/own.db --with {shutil.copytree(self.node.path(PKI), self.folder / 'pki')}"

    def import_files(self, words: str) -> None:
        assert "has started" in self.holdfast.output(f"backup import ID {words}")
        assert run_started_backup(self.holdfast.services).error is None


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with kubeadm_cluster(tmp_path / "nodes", 1, api=True) as cluster, s3_server() as url:
        holdfast = InProcess(RestoreServices().with_s3(url))
        yield Site(tmp_path, cluster.nodes[0], holdfast)
        holdfast.services.ssh_nodes.disconnect()


def test_a_reinstalled_machine_gets_its_cluster_back_from_the_pki(site: Site) -> None:
    files, authority = site.save(), site.node.path(f"{PKI}/ca.crt").read_text()
    site.node.stop()
    for path in ("/etc/kubernetes", "/var/lib/etcd", "/var/lib/kubelet"):
        shutil.rmtree(site.node.path(path))
    site.node.start()
    stranger = Stranger(site.folder / "laptop", [site.node])
    lines = [each.line for each in stranger.diagnose().commands]
    assert "backup import" in stranger.shell(" && ".join(("unset AWS_PROFILE", *lines[:2])))
    site.import_files(files)

    assert site.holdfast.output("member status ID").endswith("restore run nodes --new-hosts --wait\n")
    site.holdfast.succeed(mode="new-hosts")

    assert site.node.path(f"{PKI}/ca.crt").read_text() == authority
    assert site.etcdctl("get /registry/minions/n1 --keys-only").strip()


def test_an_import_does_not_change_the_diagnosis_of_a_damaged_database(site: Site) -> None:
    site.import_files(site.save())
    site.node.stop_etcd()
    site.node.run("dd", "if=/dev/zero", "of=/var/lib/etcd/member/snap/db", "bs=4096", "count=2", "conv=notrunc")
    site.node.start_etcd()

    wait_for(lambda: "data is damaged" in site.holdfast.output("member status ID").splitlines()[0], "the verdict", 60)


def test_the_timeline_replays_the_log_onto_an_import(site: Site) -> None:
    site.import_files(site.save())
    site.etcdctl("del /registry/configmaps/kube-system/kubeadm-config")

    assert "configmap/kubeadm-config in kube-system" in site.holdfast.output("timeline ID")


@pytest.mark.exhaustive
def test_blank_k3s_servers_are_told_what_they_need_first(tmp_path: Path) -> None:
    with server_scene(tmp_path, 1) as scene:
        scene.cluster.destroy()
        scene.cluster.replace()
        verdict = Stranger(tmp_path / "laptop", scene.cluster.nodes).diagnose()

    assert "start the new servers with the old token" in verdict.advice
    assert "TOKEN_FILE" in shlex.split(verdict.commands[-1].line)
