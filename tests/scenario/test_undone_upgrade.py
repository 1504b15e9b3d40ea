"""A real `kubeadm upgrade` of three members with encrypted Secrets, undone as docs/how-to/undo-an-upgrade.md says."""

import json
from pathlib import Path

import pytest

from builders.moving_cluster import MovingCluster, moving_cluster
from builders.waiting import wait_for
from holdfast.errors import HoldfastError
from lab.cluster import why_no_kubernetes
from lab.node import KubernetesNode
from lab.release import PREVIOUS, RELEASE, Release

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.timeout(3600),
    pytest.mark.skipif(bool(why_no_kubernetes()), reason=why_no_kubernetes()),
    pytest.mark.skipif(not PREVIOUS.kubernetes.exists(), reason="`make test-release` fetches an earlier Kubernetes"),
]
_TIMEOUT_S = 900


def install(node: KubernetesNode, release: Release) -> None:
    node.install(*release.node_programs)
    node.run("systemctl", "restart", "kubelet")


def wait_for_versions(cluster: MovingCluster, expected: list[tuple[str, str]]) -> None:
    wait_for(lambda: versions(cluster) == expected, f"the versions {expected}", _TIMEOUT_S)


def upgrade(cluster: MovingCluster, node: KubernetesNode) -> None:
    """Upgrade as kubeadm's guide does. The lab has no add-ons, and names etcd's image itself."""
    for image in RELEASE.images():
        node.load(image)
    node.install(RELEASE.kubernetes / "kubeadm")
    if node is cluster.nodes[0]:
        config = ("configmap", "kubeadm-config", "-n=kube-system")
        settings = json.loads(cluster.kubectl("get", *config, "-o=jsonpath={.data}"))
        newer = {name: text.replace(PREVIOUS.etcd_tag, RELEASE.etcd_tag) for name, text in settings.items()}
        cluster.kubectl("patch", *config, "-p", json.dumps({"data": newer}))
        words = ["apply", RELEASE.version, "--yes"]
    else:
        words = ["node"]
    node.run("kubeadm", "upgrade", *words, "--skip-phases=preflight,addon", timeout_s=_TIMEOUT_S)
    install(node, RELEASE)


def versions(cluster: MovingCluster) -> list[tuple[str, str]]:
    """Return the versions that each node's API server and etcd report, or [] while one is down."""
    found = []
    try:
        for node in cluster.nodes:
            own = ("--kubeconfig=/etc/kubernetes/admin.conf", f"--server=https://{node.ip}:6443")
            node.run("kubectl", *own, "get", "--raw=/readyz")
            api = json.loads(node.run("kubectl", *own, "get", "--raw=/version"))["gitVersion"]
            (member,) = cluster.lab.etcdctl("endpoint", "status", node=node)
            found.append((api, f"{member['Status']['version']}-0"))
    except HoldfastError:
        return []
    return found


def lacks_newer_secret(cluster: MovingCluster) -> bool:
    """Another release of the kubelet may restart an API server, which at first refuses its administrator."""
    try:
        return cluster.kubectl("get", "secret", "since", "--ignore-not-found") == ""
    except HoldfastError:
        return False


def test_an_upgrade_is_undone_when_it_is_half_done_and_when_it_has_finished(tmp_path: Path) -> None:
    old, new = ((release.version, release.etcd_tag) for release in (PREVIOUS, RELEASE))
    with moving_cluster(tmp_path) as (cluster, holdfast):
        cluster.site.release = PREVIOUS
        cluster.create(*cluster.site.machines("n1", "n2", "n3"))
        holdfast.register(*cluster.nodes)
        before = holdfast.back_up()

        for count in (1, 3):
            upgraded = cluster.nodes[:count]
            for node in upgraded:
                upgrade(cluster, node)
            wait_for_versions(cluster, [new] * count + [old] * (3 - count))
            cluster.kubectl("create", "secret", "generic", "since", "--from-literal=password=newer")

            holdfast.succeed(backup=before, mode="full", allow=("cluster_healthy", "kubernetes_downgrade"))
            for node in upgraded:
                install(node, PREVIOUS)

            wait_for_versions(cluster, [old] * 3)
            cluster.wait_for_members()
            wait_for(lambda: lacks_newer_secret(cluster), "the backup's Secrets", 120)
            cluster.assert_works()
