"""Destroy and restore a user cluster whose control plane runs as pods of a real cluster.

Its etcd members are a StatefulSet behind a real kube-apiserver. The tests create the namespace `user-1` and volumes on
one node, and remove both afterwards.
"""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from builders.hosted_objects import CERTIFICATES, FOLDER, MEMBERS, NAMESPACE, OWNER, member_names, objects
from builders.node_services import CLUSTER
from builders.pods_restore_scene import KUBECONFIG, PodsScene, pods_scene
from builders.real_cluster import RealCluster
from builders.real_restore import skip_unless_allowed
from builders.waiting import wait_for
from holdfast.catalogue.catalog import load_manifest
from holdfast_emulator.etcd_member import free_port
from holdfast_emulator.pki import issue_ca

ETCD_IMAGE, API_IMAGE = "HOLDFAST_E2E_ETCD_IMAGE", "HOLDFAST_E2E_API_IMAGE"


@dataclass
class Hosted:
    """The hosted user cluster. `node` is the node that holds its volumes."""

    scene: PodsScene
    cluster: RealCluster
    node: str

    def user_kubectl(self, *arguments: str) -> str:
        """Run `kubectl` against the user cluster itself."""
        port = str(free_port())
        kubectl = (*self.scene.workstation.enter(), "kubectl", "--kubeconfig", KUBECONFIG, "--namespace", NAMESPACE)
        tunnel = subprocess.Popen(
            [*kubectl, "port-forward", "pod/kube-apiserver-0", f"{port}:6443"], stdout=subprocess.PIPE
        )
        try:
            assert tunnel.stdout
            tunnel.stdout.readline()
            client = ("--client-certificate", f"{CERTIFICATES}/admin.crt", "--client-key", f"{CERTIFICATES}/admin.key")
            server = ("--server", f"https://127.0.0.1:{port}", "--insecure-skip-tls-verify")
            return self.scene.workstation.run("kubectl", "--kubeconfig", "/dev/null", *server, *client, *arguments)
        finally:
            tunnel.kill()
            tunnel.wait()

    def configmaps(self) -> set[str]:
        return set(self.user_kubectl("get", "configmaps", "-n", "default", "-o", "name").split())

    def on_node(self, arguments: str) -> str:
        """Run a command in a root shell on the node with the volumes, and return its output."""
        return self.cluster.ssh(self.node, arguments + "\n")

    def wait_until_down(self) -> None:
        """Wait until no etcd container runs. The pods may still exist and keep restarting them."""
        ready = '{.items[*].status.containerStatuses[?(@.name=="kube-etcd")].state.running}'
        wait_for(lambda: not self.scene.kubectl("get", "pods", "-o", f"jsonpath={ready}"), "etcd to stop", 60)

    def our_pods(self) -> list[str]:
        return [item for item in self.scene.kubectl("get", "pods", "-o", "name").split() if "holdfast-" in item]

    def workloads(self) -> str:
        line = "{range .items[*]}{.metadata.name}={.spec.replicas} {end}"
        return self.scene.kubectl("get", "statefulsets,deployments", "-o", f"jsonpath={line}")


@pytest.fixture(scope="module")
def hosted(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hosted]:
    skip_unless_allowed()
    etcd, api = os.environ.get(ETCD_IMAGE, ""), os.environ.get(API_IMAGE, "")
    if not (etcd and api):
        pytest.skip(f"needs {ETCD_IMAGE} (etcd with a shell) and {API_IMAGE} (kube-apiserver) (README.md)")
    cluster = RealCluster.from_environment()  # pods have no network in a cluster created for the tests
    kubectl = os.environ.get("HOLDFAST_E2E_KUBECTL") or shutil.which("kubectl")
    assert kubectl, "kubectl is not on PATH, and HOLDFAST_E2E_KUBECTL is not set"
    node = cluster.nodes[0]
    manifests = objects(node, etcd, api, cluster.image, issue_ca("a user cluster"))
    programs = {"kubectl": Path(kubectl).read_bytes()}
    with pods_scene(tmp_path_factory.mktemp("pods"), programs, cluster.kubeconfig.read_text()) as scene:
        user_cluster = Hosted(scene, cluster, node)
        folders = " ".join(f"{FOLDER}/{number}" for number in range(MEMBERS))
        user_cluster.on_node(f"rm -rf {FOLDER}; install -d -m 755 -o {OWNER} -g {OWNER} {folders}")
        for name, text in manifests["items"][0]["stringData"].items():
            scene.workstation.write(f"{CERTIFICATES}/{name}", text)
        scene.kubectl("create", "namespace", NAMESPACE)
        try:
            scene.kubectl("apply", "-f", "-", text=json.dumps(manifests))
            scene.kubectl("rollout", "status", "statefulset/kube-apiserver", "--timeout=200s", timeout_s=240)
            yield user_cluster
        finally:
            scene.kubectl("delete", "namespace", NAMESPACE, timeout_s=200)
            scene.kubectl("delete", "persistentvolume", *(f"{NAMESPACE}-{name}" for name in member_names()))
            user_cluster.on_node(f"rm -rf {FOLDER}")


@pytest.fixture(scope="module")
def backup(hosted: Hosted) -> str:
    hosted.user_kubectl("create", "configmap", "kept", "-n", "default")
    outcome = hosted.scene.back_up()
    assert outcome.status == "succeeded", outcome.error
    (bundle,) = load_manifest(hosted.scene.services.reader, CLUSTER, str(outcome.backup_id))[0].bundles
    assert {item.path for item in bundle.certificates} >= {"secrets/etcd.crt", "secrets/etcdCA.crt"}
    hosted.user_kubectl("create", "configmap", "since", "-n", "default")
    return str(outcome.backup_id)


def test_members_with_destroyed_data_are_restored(hosted: Hosted, backup: str) -> None:
    """The first attempt uses an image that no node can pull, and must be rolled back completely."""
    scene, before = hosted.scene, hosted.workloads()
    hosted.on_node(f"for each in {FOLDER}/*/member/snap/db; do echo nothing >$each; done")
    scene.kubectl("delete", "pod", "--grace-period=0", "--force", *member_names())
    hosted.wait_until_down()
    scene.services.clusters.put(scene.spec(etcd_image="registry.invalid/etcd-util:none"), replace=True)
    failed = scene.change(backup=backup)
    assert failed.error
    assert (failed.error.code, hosted.workloads(), hosted.our_pods()) == ("volume_not_opened", before, [])
    scene.services.clusters.put(scene.spec(), replace=True)
    restored = scene.change(backup=backup)
    assert restored.status == "succeeded", restored.error
    assert "configmap/kept" in hosted.configmaps()
    assert "configmap/since" not in hosted.configmaps()
    assert (hosted.workloads(), hosted.our_pods()) == (before, [])
    owners = hosted.on_node(f"stat -c '%u:%g %a' {FOLDER}/*/member")
    assert owners.splitlines() == [f"{OWNER}:{OWNER} 700"] * MEMBERS
    assert hosted.on_node(f"cat {FOLDER}/*/.holdfast-*/old/member/snap/db").split() == ["nothing"] * MEMBERS


def test_healthy_cluster_is_restored_only_with_an_override(hosted: Hosted, backup: str) -> None:
    hosted.user_kubectl("create", "configmap", "later", "-n", "default")
    refused = hosted.scene.change(backup=backup)
    assert refused.error
    assert refused.error.code == "cluster_healthy"
    restored = hosted.scene.change(backup=backup, allow=["cluster_healthy"])
    assert restored.status == "succeeded", restored.error
    assert "configmap/later" not in hosted.configmaps()
