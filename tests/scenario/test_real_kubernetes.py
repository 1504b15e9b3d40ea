"""A real single-node kubeadm cluster (tests/lab): backup, restore, and restore onto a new machine."""

import json
import time
from base64 import b64decode
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from itertools import repeat
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

from builders.command_line import holdfast
from builders.machine import BackupMachine
from builders.moving_cluster import InProcess
from builders.node_services import CLUSTER, spec_over_ssh
from builders.object_restores import outcomes, sample_scene
from builders.restore_machine import ChangeMachine, approve_plan
from builders.restore_scene import RestoreServices
from builders.s3_server import s3_server
from holdfast.adapters.credentials.formats import parse_kubernetes_access
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import load_manifest
from holdfast.common.naming import RUNBOOK, backup_key
from holdfast.continuous.capture import capture_once
from holdfast.errors import HoldfastError
from holdfast.models.cluster import SshTransport
from holdfast.models.continuous_spec import ContinuousSpec
from holdfast.models.restore import ChangeRequest, ChangeRun, RestorePlan
from holdfast.models.run import Outcome
from holdfast.restore.records.run_state import load_plan
from holdfast.runs.services import Services
from holdfast_emulator.machines.waiting import wait_for
from lab.cluster import KubernetesCluster, kubernetes_cluster, why_no_kubernetes
from lab.node import REGISTRY, KubernetesNode
from lab.release import SHELL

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

    def capture(self) -> None:
        capture_once(self.services, CLUSTER, start_backup=False)

    def restore(
        self, backup: str | None, review: Callable[[RestorePlan], None] = lambda _: None, **more: Any
    ) -> Outcome:
        def approve(services: Services, run: ChangeRun) -> None:
            review(load_plan(services, run))
            approve_plan(services, run)

        request = ChangeRequest.model_validate({"cluster": CLUSTER, "backup": backup, **more})
        name = f"restore-{datetime.now(UTC):%H%M%S%f}"
        return ChangeMachine(self.services, on_wait=self.wait, approve=approve).execute(name, request)

    def wait(self, seconds: int) -> None:
        """Stand in for a Wait state of Step Functions, taking at most a second."""
        time.sleep(min(seconds, 1))

    def records(self, revision: int) -> list[dict[str, Any]]:
        """Return every key at a revision, with its value, revisions, version and lease."""
        return list(self.cluster.etcdctl("get", "", "--prefix", f"--rev={revision}")["kvs"])

    def change(self) -> None:
        """Make changes that a restore will undo."""
        self.cluster.kubectl("delete", "configmap", "kept", "-n", "default")
        self.cluster.kubectl("create", "configmap", "made-since", "-n", "default")
        assert self.config_maps() == {"made-since"}

    def config_maps(self) -> set[str]:
        names = self.cluster.kubectl("get", "configmaps", "-n", "default", "-o", "name").split()
        return {name.rpartition("/")[2] for name in names} & {"kept", "made-since"}


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    if why := why_no_kubernetes():
        pytest.skip(why)
    with s3_server() as url, _cluster(tmp_path_factory.mktemp("kubernetes"), url) as cluster:
        services = RestoreServices().with_s3(url)
        # No schedule runs here: the tests capture, so a restore must not wait for the next capture.
        spec = spec_over_ssh("kubeadm", cluster.nodes).model_copy(update={"continuous": ContinuousSpec(paused=True)})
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
    scene.change()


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


def test_without_nsenter_etcd_is_queried_through_the_runtime(scene: Scene) -> None:
    scene.node.hide("nsenter")
    try:
        waits = repeat(partial(scene.wait, 1))
        result = holdfast("member", "status", CLUSTER, "-o", "json", services=scene.services, while_waiting=waits)
    finally:
        scene.node.run("umount", "/usr/bin/nsenter")
    (member,) = result.value["members"]["members"]
    assert member["health"] == "healthy"


@pytest.mark.exhaustive
@pytest.mark.usefixtures("backup")
def test_a_deleted_namespace_is_restored_over_ssh_and_its_pod_runs_with_its_data(scene: Scene) -> None:
    def kubectl(*words: str) -> str:
        return scene.cluster.kubectl("-n", "shop", *words, timeout_s=300)

    def wait_for_pod() -> None:
        wait_for(lambda: kubectl("get", "deploy/web", "-o=jsonpath={.status.readyReplicas}") == "1", "the pod", 240)

    scene.capture()
    scene.backup()  # the last one, which does not contain the namespace
    scene.capture()
    *first, resource = SHOP.read_text().replace("IMAGE", f"{REGISTRY}/{SHELL}").split("---\n")
    for text in ("---\n".join(first), resource):
        scene.node.write("/root/shop.yaml", text)
        kubectl("apply", "-f", "/root/shop.yaml")
        kubectl("wait", "--for=condition=Established", "crd/coupons.shop.example")
    wait_for_pod()
    scene.capture()
    kubectl("delete", "namespace", "shop", "--wait=false")
    wait_for(lambda: not kubectl("get", "namespace", "shop", "--ignore-not-found"), "the deletion", 240)
    scene.capture()
    # Authorize the key as `holdfast cluster init` does: without port forwarding.
    scene.node.run("sh", "-c", "sed -i 's/^/restrict /' ~core/.ssh/authorized_keys")
    scene.services.ssh_nodes.disconnect()
    diff = holdfast(
        "object", "diff", CLUSTER, "--before-deletion", "ns/shop", "live", "-o", "json", services=scene.services
    )
    assert diff.value["unreadable"] == []
    assert {each["change"] for each in diff.value["changes"] if each["namespace"] == "shop"} == {"removed"}

    outcome = scene.restore(None, target={"before_deletion": "ns/shop"}, objects={"namespace": "shop"})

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
    outcome = scene.restore(outcome.backup_id, objects={"namespace": "shop", "overwrite": True})
    results = outcomes(scene.services, outcome)
    assert [label for label, result in results.items() if result not in ("skipped", "unchanged")] == ["Service/web"]
    spec = json.loads(kubectl("get", "service/web", "-o=json"))["spec"]
    assert (spec["selector"], spec["clusterIP"]) == ({"app": "web"}, address)
    kubectl("delete", "namespace", "shop", "--wait=false")


@pytest.mark.exhaustive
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


def test_restore_to_a_time_gives_what_etcd_had_then_and_backups_still_work(scene: Scene, backup: str) -> None:
    scene.capture()
    scene.backup()
    scene.cluster.kubectl("create", "configmap", "in-no-backup", "-n", "default")
    scene.capture()
    moment = datetime.now(UTC)
    scene.capture()
    scene.change()
    scene.capture()
    plans: list[RestorePlan] = []
    live: list[dict[str, Any]] = []

    def review(plan: RestorePlan) -> None:
        plans.append(plan)
        live.extend(scene.records(plan.revision))

    outcome = scene.restore(None, review, target={"at": moment}, exact=True, allow=["cluster_healthy"])

    assert outcome.status == "succeeded", outcome.error
    (plan,) = plans
    assert plan.raised
    assert scene.records(plan.raised.revision) == live
    # The API server's own lease is shorter than the restore, but the Events' leases last for an hour.
    leases = {each["lease"] for each in live if b64decode(each["key"]).startswith(b"/registry/events/")}
    assert leases
    assert leases <= {each["id"] for each in scene.cluster.etcdctl("lease", "list")["leases"]}
    assert scene.cluster.kubectl("get", "configmap", "in-no-backup", "-n", "default", "-o", "name")
    assert scene.config_maps() == {"kept"}
    scene.cluster.wait_until_ready()
    assert scene.backup() != backup


@pytest.mark.exhaustive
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
    scene.node.rehearse_upgrade()


@pytest.mark.exhaustive
def test_after_expired_events_an_intended_deletion_and_a_wipe_the_advice_brings_all_work_back(scene: Scene) -> None:
    kubectl, etcdctl = scene.cluster.kubectl, scene.cluster.etcdctl

    def create(count: int, **fields: Any) -> None:
        items = [{"apiVersion": "v1", "metadata": {"name": f"item-{n}"}, **fields} for n in range(count)]
        scene.node.write("/root/items.json", json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
        kubectl("create", "-n", "large", "--validate=false", "-f", "/root/items.json", timeout_s=600)

    def status() -> dict[str, Any]:
        scene.capture()
        scene.backup()
        return dict(holdfast("status", CLUSTER, "-o", "json", services=scene.services).value["clusters"][0])

    kubectl("create", "namespace", "large")
    create(500, kind="ConfigMap")
    create(1200, kind="Event", involvedObject={"namespace": "large"})
    assert not status()["suspicious"]
    for lease in {each["lease"] for each in etcdctl("get", "/registry/events/", "--prefix")["kvs"]}:
        etcdctl("lease", "revoke", f"{lease:x}")  # as etcd does when their hour is over
    assert not status()["suspicious"]
    kubectl("delete", "namespace", "large", "--wait=false")
    wait_for(lambda: not kubectl("get", "namespace", "large", "--ignore-not-found"), "the deletion", 240)
    kubectl("create", "configmap", "in-a-backup", "-n", "default")
    assert status()["suspicious"]
    kubectl("create", "configmap", "in-the-log", "-n", "default")
    scene.capture()
    scene.node.run("sh", "-c", "pkill -KILL -x etcd; rm -r /var/lib/etcd/member; pkill -KILL -x kube-apiserver")

    def runs_empty() -> bool:
        try:
            return "kvs" in etcdctl("get", "/registry/namespaces/kube-system")
        except HoldfastError:
            return False

    wait_for(runs_empty, "the empty cluster", 240)
    assert status()["lost_data"]["command"] == f"holdfast restore run {CLUSTER} --wait"
    outcome = scene.restore(None, target={"newest": True})
    assert outcome.status == "succeeded", outcome.error
    assert len(kubectl("get", "configmap", "in-a-backup", "in-the-log", "-n", "default", "-o", "name").split()) == 2
    assert not kubectl("get", "namespace", "large", "--ignore-not-found")


@pytest.mark.usefixtures("backup")
def test_control_plane_moves_to_a_machine_with_another_name_and_address(scene: Scene) -> None:
    """tests/scenario/test_other_machines.py has the cases with workers and several machines."""
    site, operator = scene.cluster.site, InProcess(scene.services)
    assert site
    site.lose(scene.node)
    scene.cluster = KubernetesCluster(site.machines("m2"), site.api_port, site)
    operator.register(scene.node)

    operator.succeed(backup="latest", mode="new-hosts")

    assert scene.cluster.kubectl("get", "nodes", "--no-headers").split()[:-2] == ["m2", "Ready", "control-plane"]
    assert scene.config_maps() == {"kept"}
    scene.node.rehearse_upgrade()
