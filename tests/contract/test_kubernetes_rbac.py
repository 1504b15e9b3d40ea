"""The RBAC manifests in docs/examples/kubernetes-roles.yaml grant exactly the permissions that are needed."""

from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from builders import kubernetes_checks as proof
from builders.etcd_tls import tls_of
from builders.kubernetes_api import kubernetes_api
from builders.kubernetes_state import KubernetesApiServer, Permission
from builders.node import Node
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.adapters.transports.kubernetes.etcd import kubernetes_etcd
from holdfast.adapters.transports.kubernetes.transport import KubernetesNodes
from holdfast.models.cluster import KubernetesTransport
from holdfast.models.command import Command
from holdfast_emulator.pki import issue_ca

DOCUMENT = Path(__file__).parents[2] / "docs/examples/kubernetes-roles.yaml"
FORWARD_PERMISSIONS = {("list", "pods"), ("get", "pods/portforward")}


def documented_permissions() -> dict[str, set[Permission]]:
    objects = yaml.safe_load_all(DOCUMENT.read_text())
    return {
        item["metadata"]["name"]: {
            (verb, resource) for rule in item["rules"] for resource in rule["resources"] for verb in rule["verbs"]
        }
        for item in objects
    }


POD_PERMISSIONS = documented_permissions()["holdfast-pod"] | documented_permissions()["holdfast-nodes"]
# WebSocket requests are GETs. Like Kubernetes before 1.35, the fake server checks only the verb `get` for them.
NOT_CHECKED = {("create", "pods/exec"), ("create", "pods/portforward")}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubernetesApiServer]:
    with (
        Node(tmp_path_factory.mktemp("node"), "n1") as node,
        kubernetes_api(KubernetesApiServer(enter={"n1": node.enter()})) as running,
    ):
        running.add_etcd_pod("n1", "https://127.0.0.1:1")
        yield running


def run_all_pod_operations(server: KubernetesApiServer, key: str) -> None:
    spec = KubernetesTransport(kind="kubernetes", credentials="holdfast/prod-1/kubernetes", via="exec")
    nodes = KubernetesNodes(spec, server.access)
    try:
        with KubernetesApi(server.access) as api:
            proof.a_step_runs_as_root_and_its_pod_is_deleted(nodes, api, "n1", key)
        nodes.cancel("n1", key)
        nodes.upload_file("n1", "/tmp/x", b"x")
        with nodes.stream("n1", ("true",)) as blobs:
            assert list(blobs) == []
        assert nodes.exec("n1", ("etcdctl", "version")).exit_code == 0
    finally:
        nodes.close()


def test_pod_permissions_are_sufficient(server: KubernetesApiServer) -> None:
    server.permissions = POD_PERMISSIONS

    run_all_pod_operations(server, "all")


@pytest.mark.parametrize("permission", sorted(POD_PERMISSIONS - NOT_CHECKED), ids=" ".join)
def test_each_pod_permission_is_needed_and_named_if_missing(
    server: KubernetesApiServer, permission: Permission
) -> None:
    server.permissions = POD_PERMISSIONS - {permission}

    error = proof.error_of(lambda: run_all_pod_operations(server, "-".join(permission).replace("/", "-")))

    assert error.code == "kubernetes_forbidden"
    assert error.hint.startswith(f"Grant the permission to {' '.join(permission)} in ")


@pytest.mark.parametrize("permission", sorted(FORWARD_PERMISSIONS), ids=" ".join)
def test_each_port_forward_permission_is_needed(server: KubernetesApiServer, permission: Permission) -> None:
    authority = issue_ca()
    tls = tls_of(authority, authority.issue_client())
    spec = KubernetesTransport(
        kind="kubernetes", credentials="holdfast/prod-1/kubernetes", etcd_credentials="holdfast/prod-1/etcd"
    )

    def read() -> None:
        kubernetes_etcd(spec, server.access, tls).facts()

    assert documented_permissions()["holdfast-port-forward"] - NOT_CHECKED == FORWARD_PERMISSIONS
    server.permissions = FORWARD_PERMISSIONS
    assert proof.error_of(read).code == "kubernetes_forward_failed"
    server.permissions = FORWARD_PERMISSIONS - {permission}
    assert proof.error_of(read).code == "kubernetes_forbidden"


def test_step_is_not_started_without_permission_to_read_its_pod(server: KubernetesApiServer) -> None:
    server.permissions = POD_PERMISSIONS - {("get", "pods")}
    nodes = KubernetesNodes(
        KubernetesTransport(kind="kubernetes", credentials="holdfast/prod-1/kubernetes", via="pod"), server.access
    )

    server.requests.clear()
    assert proof.error_of(lambda: nodes.run("n1", "unseen", Command("true"))).code == "kubernetes_forbidden"
    assert [item for item in server.requests if item.startswith("POST")] == []
