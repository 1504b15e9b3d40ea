"""A real single-node kubeadm cluster (tests/lab): backup, restore, and restore onto a new machine."""

import json
import time
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

from builders.command_line import holdfast
from builders.machine import BackupMachine
from builders.node_services import CLUSTER, spec_over_ssh
from builders.object_restores import outcomes, sample_scene
from builders.restore_machine import ChangeMachine
from builders.restore_scene import RestoreServices
from builders.s3_server import s3_server
from holdfast.credentials.formats import parse_kubernetes_access
from holdfast.engine.backups.verification import load_report
from holdfast.engine.catalogue.catalog import load_manifest
from holdfast.local.machines.waiting import wait_for
from holdfast.models.cluster import SshTransport
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import Outcome
from holdfast.planning.naming import RUNBOOK, backup_key
from holdfast.transports.kubernetes.client import KubernetesApi
from lab.cluster import SHELL, KubernetesCluster, kubernetes_cluster, why_no_kubernetes
from lab.node import REGISTRY, KubernetesNode

pytestmark = pytest.mark.timeout(900)
# The files in a step's directory that hold secrets.
SECRET_FILES = ("secrets", "private.pem", "sealed", "pass")
SHOP = Path(__file__).parents[1] / "lab" / "shop.yaml"
DROP_INS = "/etc/kubernetes/kubelet.conf.d"
# To use drop-ins, an administrator adds the kubelet flag through kubeadm and creates the folder on each node.
WITH_DROP_INS = f"""mkdir -p {DROP_INS}
printf '%s\\n' 'apiVersion: kubelet.config.k8s.io/v1beta1' 'kind: KubeletConfiguration' 'maxPods: 99' >{DROP_INS}/a.conf
sed -i 's|ARGS="|&--config-dir={DROP_INS} |' /var/lib/kubelet/kubeadm-flags.env
systemctl restart kubelet
"""
# Every file that makes the machine a control plane: contents, modes, owners and times.
LIST_FILES = """cd /var/lib/kubelet
find /etc/kubernetes pki/kubelet-client-* *.yaml *.env ! -type d | sort |
	while read -r path; do stat -c '%A %U %Y %N' "$path"; sha256sum <"$path"; done
"""
# Leaves only the container runtime, its images and the kubelet.
WIPE_NODE = """systemctl stop kubelet
ctr -n k8s.io tasks list -q | while read -r task; do ctr -n k8s.io tasks kill -s KILL "$task"; done
rm -rf /etc/kubernetes /var/lib/etcd /var/lib/kubelet/pki /var/lib/kubelet/*.yaml /var/lib/kubelet/*.env
"""


@dataclass
class Scene:
    cluster: KubernetesCluster
    services: RestoreServices

    @property
    def node(self) -> KubernetesNode:
        return self.cluster.nodes[0]

    def files(self) -> list[str]:
        return self.node.run("sh", text=LIST_FILES).splitlines()

    def backup(self) -> str:
        """Take a verified backup and return its id."""
        outcome = BackupMachine(self.services, on_wait=self.wait).execute(CLUSTER, datetime.now(UTC))
        assert outcome.status == "succeeded", outcome.error
        assert outcome.backup_id
        return outcome.backup_id

    def restore(self, backup: str, **more: Any) -> Outcome:
        request = ChangeRequest.model_validate({"cluster": CLUSTER, "backup": backup, **more})
        name = f"restore-{datetime.now(UTC):%H%M%S%f}"
        return ChangeMachine(self.services, on_wait=self.wait).execute(name, request)

    def wait(self, seconds: int) -> None:
        """Stand in for a Wait state of Step Functions, taking at most a second."""
        time.sleep(min(seconds, 1))

    def config_maps(self) -> set[str]:
        names = self.cluster.kubectl("get", "configmaps", "-n", "default", "-o", "name").split()
        return {name.rpartition("/")[2] for name in names} & {"kept", "made-since"}


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    if why := why_no_kubernetes():
        pytest.skip(why)
    with s3_server() as url, _cluster(tmp_path_factory.mktemp("kubernetes"), url) as cluster:
        services = RestoreServices().with_s3(url)
        spec = spec_over_ssh("kubeadm", cluster.nodes)
        assert isinstance(spec.transport, SshTransport)
        services.connect(spec.transport)
        services.clusters.put(spec, replace=True)
        yield Scene(cluster, services)
        services.ssh_nodes.disconnect()


def _cluster(folder: Path, url: str) -> Any:
    return kubernetes_cluster(folder, ports=(urlsplit(url).port or 80,))


@pytest.fixture(scope="module")
def files(scene: Scene) -> list[str]:
    """Enable kubelet drop-ins and list the node's control-plane files."""
    scene.node.run("sh", "-eu", text=WITH_DROP_INS)
    return scene.files()


@pytest.fixture(scope="module")
def backup(scene: Scene, files: list[str]) -> str:
    """Take a backup that contains the ConfigMap "kept"."""
    scene.cluster.kubectl("create", "configmap", "kept", "-n", "default")
    return scene.backup()


@pytest.fixture
def changed(scene: Scene, backup: str) -> None:
    """Make changes that a restore will undo."""
    scene.cluster.kubectl("delete", "configmap", "kept", "-n", "default")
    scene.cluster.kubectl("create", "configmap", "made-since", "-n", "default")
    assert scene.config_maps() == {"made-since"}


def test_backup_matches_the_member_is_restorable_and_leaves_nothing_behind(
    scene: Scene, backup: str, files: list[str]
) -> None:
    services, node = scene.services, scene.node
    report = load_report(services.reader, CLUSTER, backup)
    assert report.database.hash_kv
    assert scene.cluster.hashes(report.database.hash_kv.revision) == {report.database.hash_kv.hash}
    manifest = load_manifest(services.reader, CLUSTER, backup)[0]
    assert (manifest.source.transport, manifest.source.node) == ("ssh", node.name)
    (bundle,) = manifest.bundles
    assert {Path(each.path).name for each in bundle.certificates} >= {"ca.crt", "apiserver.crt", "server.crt"}
    page = services.reader.read(backup_key(CLUSTER, backup, RUNBOOK)).decode()
    assert "SNAPSHOTS=snapshots" in page
    assert "SECRETS=secrets" in page
    assert "## Nodes that lost their files" in page
    assert scene.files() == files
    assert services.unfinished_uploads() == []
    assert [path for path in node.path("/var/lib/holdfast").rglob("*") if path.name in SECRET_FILES] == []
    assert [line for line in node.command_lines() if "holdfast-step" in line] == []


@pytest.mark.usefixtures("backup")
def test_a_deleted_namespace_is_restored_over_ssh_and_its_pod_runs_with_its_data(scene: Scene) -> None:
    def kubectl(*words: str) -> str:
        return scene.cluster.kubectl("-n", "shop", *words, timeout_s=300)

    def wait_for_pod() -> None:
        wait_for(lambda: kubectl("get", "deploy/web", "-o=jsonpath={.status.readyReplicas}") == "1", "the pod", 240)

    *first, resource = SHOP.read_text().replace("IMAGE", f"{REGISTRY}/{SHELL}").split("---\n")
    for text in ("---\n".join(first), resource):
        scene.node.write("/root/shop.yaml", text)
        kubectl("apply", "-f", "/root/shop.yaml")
        kubectl("wait", "--for=condition=Established", "crd/coupons.shop.example")
    wait_for_pod()
    backup = scene.backup()
    kubectl("delete", "namespace", "shop", "--wait=false")
    wait_for(lambda: not kubectl("get", "namespace", "shop", "--ignore-not-found"), "the deletion", 240)
    # Authorize the key as `holdfast cluster init` does: without port forwarding.
    scene.node.run("sh", "-c", "sed -i 's/^/restrict /' ~core/.ssh/authorized_keys")
    scene.services.ssh_nodes.disconnect()
    diff = holdfast("object", "diff", CLUSTER, backup, "live", "-o", "json", services=scene.services)
    assert diff.value["unreadable"] == []
    assert {each["change"] for each in diff.value["changes"] if each["namespace"] == "shop"} == {"removed"}

    outcome = scene.restore(backup, objects={"namespace": "shop"})

    assert (outcome.status, outcome.warnings) == ("succeeded", ()), outcome.error
    results = outcomes(scene.services, outcome)
    written = {
        label: result
        for label, result in results.items()
        if result not in ("skipped", "unchanged") and not label.startswith("ReplicaSet/")
    }
    assert kubectl("get", "deploy/web", "-o=jsonpath={.status.readyReplicas}") == "1", "the run waits for the pod"
    created = ("Namespace/shop", "Deployment/web", "Service/web", "ConfigMap/settings", "Secret/login", "Coupon/spring")
    assert written == dict.fromkeys((*created, "PersistentVolumeClaim/orders"), "created") | {
        "PersistentVolume/orders": "rebound"
    }
    starts = scene.node.path("/var/lib/orders/starts")
    wait_for(lambda: starts.read_text().splitlines() == ["EUR swordfish"] * 2, "a second start on the volume", 30)
    assert scene.node.run("find", "/run", "-maxdepth", "1", "-name", "holdfast-api.*") == ""

    address = kubectl("get", "service/web", "-o=jsonpath={.spec.clusterIP}")
    kubectl("patch", "service/web", "-p", json.dumps({"spec": {"selector": {"track": "canary"}}}))
    outcome = scene.restore(backup, objects={"namespace": "shop", "overwrite": True})
    results = outcomes(scene.services, outcome)
    assert [label for label, result in results.items() if result not in ("skipped", "unchanged")] == ["Service/web"]
    spec = json.loads(kubectl("get", "service/web", "-o=json"))["spec"]
    assert (spec["selector"], spec["clusterIP"]) == ({"app": "web"}, address)
    kubectl("delete", "namespace", "shop", "--wait=false")


@pytest.mark.usefixtures("backup")
def test_api_server_accepts_the_sample_kinds_and_a_quota_blocks_only_affected_objects(scene: Scene) -> None:
    kubectl, sample = scene.cluster.kubectl, sample_scene()
    admin = parse_kubernetes_access("admin.conf", scene.node.run("cat", "/etc/kubernetes/admin.conf"))
    with KubernetesApi(admin.model_copy(update={"server": f"https://127.0.0.1:{scene.cluster.api_port}"})) as api:
        sample.services.api_server, sample.on_wait = api, lambda: time.sleep(1)
        sample.allow = ("cluster_mismatch",)  # the sample comes from another cluster
        outcome = sample.restore(names=("crd/moorings.quay.example.com", "mooring/slip"))
        assert outcome.status == "succeeded", outcome.error

        outcome = sample.restore(namespace="harbour", ready_timeout_s=0)  # its images are not here
        assert outcome.status == "succeeded", outcome.error
        assert "field managers" not in str(outcome.warnings)
        owner = kubectl("get", "-n", "harbour", "secret/east-1-rope-lock", "-o=jsonpath={..ownerReferences[0].uid}")
        assert owner == kubectl("get", "-n", "harbour", "mooring/east-1", "-o=jsonpath={.metadata.uid}")
        template = json.loads(kubectl("get", "-n", "harbour", "resourceclaimtemplate/sonar", "-o=json"))
        assert template["spec"] == sample.api.objects["ResourceClaimTemplate", "harbour", "sonar"]["spec"]

        kubectl("create", "quota", "no-secrets", "-n", "ferry", "--hard=secrets=0,services=0")
        kubectl("wait", "quota/no-secrets", "-n", "ferry", "--for=jsonpath={.status.used.secrets}=0")
        assert sample.plan(namespace="ferry")["Service/ticket-office"].dry_run == "rejected"
        results = sample.results(sample.restore(namespace="ferry", ready_timeout_s=0))
        assert (results["Secret/till"].result, results["Secret/till"].reason) == (
            "failed",
            "exceeded quota: no-secrets",
        )
        assert results["Deployment/ticket-office"].result == "created"


@pytest.mark.usefixtures("changed")
def test_restore_reverts_the_cluster_and_backups_still_work(scene: Scene, backup: str) -> None:
    outcome = scene.restore(backup, allow=["cluster_healthy"])
    assert outcome.status == "succeeded", outcome.error
    assert scene.config_maps() == {"kept"}
    scene.cluster.wait_until_ready()
    assert scene.backup() != backup


@pytest.mark.usefixtures("changed")
def test_new_machine_becomes_the_same_control_plane_and_kubeadm_can_upgrade_it(
    scene: Scene, backup: str, files: list[str]
) -> None:
    scene.node.run("sh", "-eu", text=WIPE_NODE)
    outcome = scene.restore(backup, mode="new-hosts")
    assert outcome.status == "succeeded", outcome.error
    assert scene.config_maps() == {"kept"}
    scene.cluster.wait_until_ready()
    assert scene.files() == files
    scene.node.run("kubeadm", "upgrade", "node", "--dry-run", timeout_s=300)
