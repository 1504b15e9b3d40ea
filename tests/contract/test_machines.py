"""The simulated control-plane nodes (holdfast_emulator.machines): the behaviour that scripts and tests rely on."""

import json
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from builders.disasters import DISASTERS
from builders.k3s_services import k3s_scene
from builders.kubeadm_node import KubeadmCluster, KubeadmNode, kubeadm_cluster
from builders.node import why_no_nodes
from builders.waiting import wait_for
from holdfast.errors import PermanentError
from holdfast.runtime.workstation.etcd_binaries import etcd_version
from holdfast_emulator.machines.kubeadm_files import MANIFESTS, OPERATOR_CLIENT, PKI, images
from holdfast_emulator.machines.machine import Machine

NAMES = ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"]
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
CONFIG_MAPS = "/api/v1/namespaces/kube-system/configmaps"
KUBE_SYSTEM = 'labels."io.kubernetes.pod.namespace"==kube-system'
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeadmCluster]:
    with kubeadm_cluster(tmp_path_factory.mktemp("machines"), 1, api=True) as started:
        wait_for(lambda: is_ready(started.nodes[0]), "the API server")
        yield started


@pytest.fixture
def node(cluster: KubeadmCluster) -> KubeadmNode:
    return cluster.nodes[0]


def curl(node: KubeadmNode, path: str, *options: str, client: str = "") -> str:
    """Request the path with curl on the node, by default as an administrator, and return the output."""
    cert, key = (f"{PKI}/{client}.crt", f"{PKI}/{client}.key") if client else (OPERATOR_CLIENT, OPERATOR_CLIENT)
    tls = ("--cacert", f"{PKI}/ca.crt", "--cert", cert, "--key", key)
    return node.run("curl", "-sS", "--max-time", "10", *tls, *options, f"{node.api_url}{path}")


def status(node: KubeadmNode, path: str, *options: str, client: str = "") -> int:
    return int(curl(node, path, "-o", "/dev/null", "-w", "%{http_code}", *options, client=client))


def is_ready(node: KubeadmNode) -> bool:
    try:
        return status(node, "/readyz") == 200
    except PermanentError:
        return False


def container_ids(node: KubeadmNode, name: str) -> list[str]:
    return node.run("crictl", "ps", "--name", f"^{name}$", "-q").split()


def test_runtime_clients_list_a_container_for_every_manifest(node: KubeadmNode) -> None:
    for name in NAMES:
        (container_id,) = container_ids(node, name)
        by_label = f'labels."io.kubernetes.container.name"=={name}'
        for labels in (by_label, f"{by_label},{KUBE_SYSTEM}"):
            assert node.run("ctr", "-n", "k8s.io", "containers", "list", "-q", labels).split() == [container_id]
        assert container_id in node.run("ctr", "-n", "k8s.io", "tasks", "list")
        label = ("--label", "io.kubernetes.pod.namespace=kube-system")
        assert node.run("crictl", "ps", "--name", f"^{name}$", *label, "-q").split() == [container_id]
    assert container_ids(node, "etc") == []
    assert node.run("crictl", "ps", "--label", "io.kubernetes.pod.namespace=default", "-q") == ""
    assert "--label" in node.run("crictl", "ps", "--help")
    with pytest.raises(PermanentError, match="not defined"):
        node.run("crictl", "ps", "--namespaces", "kube-system")
    pod = node.run("crictl", "pods", "-q", "--state", "ready", "--namespace", "kube-system", "--name", "^etcd-n1$")
    assert len(pod.split()) == 1


def test_container_stops_when_its_manifest_is_removed_and_restarts_when_it_returns(node: KubeadmNode) -> None:
    path, aside = f"{MANIFESTS}/kube-scheduler.yaml", "/etc/kubernetes/aside.yaml"
    before = container_ids(node, "kube-scheduler")
    for source, target, expected_count in ((path, aside, 0), (aside, path, 1)):
        node.run("mv", source, target)
        wait_for(
            lambda count=expected_count: len(container_ids(node, "kube-scheduler")) == count,  # type: ignore[misc]
            "the kubelet",
            60,
        )
    assert container_ids(node, "kube-scheduler") != before


def test_killed_container_is_restarted(node: KubeadmNode) -> None:
    before = container_ids(node, "kube-controller-manager")
    pid = node.path("/run/containers/kube-controller-manager").read_text().split()[0]
    node.run("kill", "-KILL", pid)
    wait_for(lambda: container_ids(node, "kube-controller-manager") not in ([], before), "the new container")


def test_containers_survive_a_kubelet_restart(node: KubeadmNode) -> None:
    before = [container_ids(node, name) for name in NAMES]
    node.run("systemctl", "restart", "kubelet")
    assert node.run("systemctl", "is-active", "kubelet") == "active\n"
    time.sleep(0.5)
    assert [container_ids(node, name) for name in NAMES] == before


def test_unit_can_be_started_after_systemctl_stop_was_killed(node: KubeadmNode) -> None:
    node.write("/etc/boot.d/slow", "#!/bin/sh\ntrap 'sleep 0.5; exit' TERM\nwhile :; do sleep 0.1; done\n", mode=0o755)
    node.run("systemctl", "start", "slow")
    before = node.run("cat", "/run/units/slow")
    node.run("sh", "-c", "timeout -s KILL 0.3 systemctl stop slow || true")
    node.run("systemctl", "start", "slow")
    assert node.run("systemctl", "is-active", "slow") == "active\n"
    assert node.run("cat", "/run/units/slow") != before
    node.run("systemctl", "stop", "slow")


def test_etcd_image_can_be_mounted_read_only_with_its_tools(node: KubeadmNode) -> None:
    node.path("/mnt/image").mkdir()
    node.run("ctr", "-n", "k8s.io", "images", "mount", images()["etcd"], "/mnt/image")
    assert etcd_version() in node.run("/mnt/image/usr/local/bin/etcdctl", "version")
    with pytest.raises(PermanentError, match="Read-only"):
        node.run("touch", "/mnt/image/x")
    node.run("ctr", "-n", "k8s.io", "images", "unmount", "--rm", "--snapshotter", "native", "/mnt/image")
    node.run("rmdir", "/mnt/image")
    with pytest.raises(PermanentError, match="not found"):
        node.run("ctr", "-n", "k8s.io", "images", "mount", "k8s.gcr.io/etcd:3.4.13-0", "/srv")


def test_api_server_is_ready_only_while_etcd_is_reachable(node: KubeadmNode, cluster: KubeadmCluster) -> None:
    assert curl(node, "/readyz") == "ok"
    node.stop_etcd()
    assert status(node, "/readyz") == 500
    node.start_etcd()
    cluster.wait_until_healthy()
    wait_for(lambda: is_ready(node), "the API server")


def test_the_certificate_for_kubelets_is_no_administrator(node: KubeadmNode) -> None:
    leases = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
    assert (status(node, leases), status(node, leases, client="apiserver-kubelet-client")) == (200, 403)


def test_a_node_is_ready_and_renews_its_lease(node: KubeadmNode) -> None:
    def renewed() -> str:
        return str(json.loads(curl(node, f"{LEASES}/n1"))["spec"]["renewTime"])

    wait_for(lambda: "renewTime" in curl(node, f"{LEASES}/n1"), "the lease")
    first = renewed()
    wait_for(lambda: renewed() > first, "the next renewal")
    conditions = json.loads(curl(node, "/api/v1/nodes/n1"))["status"]["conditions"]
    assert [(item["type"], item["status"]) for item in conditions] == [("Ready", "True")]
    table = json.loads(curl(node, "/api/v1/nodes/n1?includeObject=None", "-H", f"Accept: {TABLE}"))
    shown = [item["name"] for item in table["columnDefinitions"] if item["priority"] == 0]
    assert shown == ["Name", "Status", "Roles", "Age", "Version"]
    assert table["rows"][0]["cells"][:3] == ["n1", "Ready", "control-plane"]


def test_config_map_can_be_created_watched_and_deleted(node: KubeadmNode, cluster: KubeadmCluster) -> None:
    since = json.loads(curl(node, CONFIG_MAPS))["metadata"]["resourceVersion"]
    body = json.dumps({"metadata": {"name": "probe"}, "data": {"a": "b"}})
    post = ("-X", "POST", "-H", "Content-Type: application/json", "-d", body)
    assert status(node, CONFIG_MAPS, *post) == 201
    assert status(node, CONFIG_MAPS, *post) == 409
    assert json.loads(curl(node, f"{CONFIG_MAPS}/probe"))["data"] == {"a": "b"}
    assert status(node, f"{CONFIG_MAPS}/probe", "-X", "DELETE") == 200
    assert status(node, f"{CONFIG_MAPS}/probe") == 404
    watch_path = f"{CONFIG_MAPS}?watch=1&fieldSelector=metadata.name%3Dprobe&resourceVersion={since}&timeoutSeconds=1"
    events = [json.loads(line) for line in curl(node, watch_path).splitlines()]
    assert [item["type"] for item in events] == ["ADDED", "DELETED"]
    assert events[0]["object"]["data"] == {"a": "b"}


def test_only_system_masters_have_full_access(node: KubeadmNode) -> None:
    anonymous_curl = ("curl", "-s", "--cacert", f"{PKI}/ca.crt", "-o", "/dev/null", "-w", "%{http_code}")
    kubelet = ("--cert", "/var/lib/kubelet/pki/kubelet-client-current.pem")
    assert node.run(*anonymous_curl, f"{node.api_url}{CONFIG_MAPS}") == "403"
    assert node.run(*anonymous_curl, *kubelet, f"{node.api_url}{CONFIG_MAPS}") == "403"
    assert node.run(*anonymous_curl, *kubelet, f"{node.api_url}{LEASES}/n1") == "200"
    assert node.run(*anonymous_curl, f"{node.api_url}/readyz") == "200"


def test_a_machine_boots_with_the_path_of_an_ordinary_user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if why := why_no_nodes():
        pytest.skip(why)
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    with Machine(tmp_path, "n1") as machine:
        assert machine.run("hostname") == "n1\n"


def test_a_k3s_server_that_crashes_leaves_no_process_behind(tmp_path: Path) -> None:
    with k3s_scene(tmp_path) as scene, ExitStack() as stack:
        (server,) = scene.cluster.nodes
        DISASTERS["power cut"](scene, stack)
        wait_for(lambda: "panic" in server.path("/var/log/k3s.log").read_text(), "the crash")

        assert wait_for(lambda: not server.processes("k3s"), "the server's processes to end", within_s=30)
