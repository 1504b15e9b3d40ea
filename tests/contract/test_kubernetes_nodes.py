"""Steps in privileged pods, on the fake API server, backed by a test node with a real root user."""

import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from builders import kubernetes_checks as proof
from builders.kubernetes_api import kubernetes_api
from builders.kubernetes_state import KubernetesApiServer
from builders.node import Node
from builders.waiting import wait_for
from holdfast.adapters.transports.base import Running
from holdfast.adapters.transports.etcd_tunnel import tunneled_etcd
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.adapters.transports.kubernetes.standing_pod import StandingPodNodes
from holdfast.adapters.transports.kubernetes.transport import KubernetesNodes
from holdfast.errors import HoldfastError, InvalidInputError
from holdfast.models.cluster import KubernetesTransport
from holdfast.models.command import Command
from holdfast.models.node import EtcdLayout
from holdfast_emulator.etcd_cluster import LocalEtcd

KEY = "20261120T154300Z-m-1a2b3c-step"
COMMAND = Command("echo hello")
SPEC = KubernetesTransport(kind="kubernetes", credentials="holdfast/prod-1/kubernetes", via="exec", image="busybox:1")


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with Node(tmp_path_factory.mktemp("node"), "n1") as running:
        yield running


@pytest.fixture
def server(node: Node) -> Iterator[KubernetesApiServer]:
    with kubernetes_api(KubernetesApiServer(enter={"n1": node.enter()})) as running:
        yield running
    node.run("sh", "-c", "rm -rf /var/lib/holdfast /tmp/2026*")


@pytest.fixture
def api(server: KubernetesApiServer) -> Iterator[KubernetesApi]:
    with KubernetesApi(server.access) as client:
        yield client


@pytest.fixture
def nodes(server: KubernetesApiServer) -> Iterator[KubernetesNodes]:
    client = KubernetesNodes(SPEC, server.access)
    yield client
    client.close()


def step_error(nodes: KubernetesNodes) -> HoldfastError:
    return proof.error_of(lambda: proof.run_to_completion(nodes, "n1", KEY, COMMAND))


def test_step_runs_as_root_and_its_pod_is_removed(nodes: KubernetesNodes, api: KubernetesApi) -> None:
    proof.a_step_runs_as_root_and_its_pod_is_deleted(nodes, api, "n1", KEY)


def test_via_pod_never_runs_commands_in_etcd_containers(server: KubernetesApiServer) -> None:
    nodes = KubernetesNodes(SPEC.model_copy(update={"via": "pod"}), server.access)
    try:
        assert "exec" not in nodes.capabilities
        assert proof.run_to_completion(nodes, "n1", KEY, COMMAND).stdout == "hello\n"
        assert proof.error_of(lambda: nodes.exec("n1", ("true",))).code == "transport_cannot"
    finally:
        nodes.close()


def test_a_cancelled_step_leaves_neither_process_nor_pod(nodes: KubernetesNodes, api: KubernetesApi) -> None:
    proof.a_cancelled_step_leaves_neither_process_nor_pod(nodes, api, "n1", KEY)


def test_a_step_whose_pod_died_is_lost(nodes: KubernetesNodes, api: KubernetesApi) -> None:
    proof.a_step_whose_pod_died_is_lost(nodes, api, "n1", KEY)


def test_files_round_trip_byte_for_byte(nodes: KubernetesNodes) -> None:
    proof.files_come_back_byte_for_byte(nodes, "n1", KEY)


def test_stream_reports_how_its_program_exited(nodes: KubernetesNodes) -> None:
    proof.a_stream_reports_its_exit_code(nodes, "n1")


def test_closing_removes_the_pods_used_for_file_transfers(nodes: KubernetesNodes, api: KubernetesApi) -> None:
    nodes.upload_file("n1", f"/tmp/{KEY}", b"x")
    assert len(proof.holdfast_pods(api)) == 1
    nodes.close()
    nodes.close()

    wait_for(lambda: not proof.holdfast_pods(api), "the pods to be removed")


def test_two_starts_of_a_step_share_one_pod_and_run_it_once(
    nodes: KubernetesNodes, server: KubernetesApiServer, node: Node
) -> None:
    command = Command(f"echo once >>/tmp/{KEY}")
    other = KubernetesNodes(SPEC, server.access)
    assert isinstance(nodes.run("n1", KEY, command), Running)
    assert isinstance(other.run("n1", KEY, command), Running)

    assert proof.run_to_completion(other, "n1", KEY, command).exit_code == 0
    assert len([request for request in server.requests if request.startswith("POST")]) == 1
    assert node.run("cat", f"/tmp/{KEY}") == "once\n"


def test_result_that_outlived_its_pod_is_read_by_a_new_pod(
    nodes: KubernetesNodes, server: KubernetesApiServer, node: Node
) -> None:
    command = Command(f"echo once >>/tmp/{KEY}; echo 1 2 >progress; sleep 1; echo done")
    proof.start_step(nodes, "n1", KEY, command)
    wait_for(lambda: node.path(f"/var/lib/holdfast/steps/{KEY}/code").exists(), "the step to finish")
    (name,) = server.pod_names()
    server.end_pod(name, reason="DeadlineExceeded")

    assert proof.run_to_completion(nodes, "n1", KEY, command).stdout == "done\n"
    assert node.run("cat", f"/tmp/{KEY}") == "once\n"


def test_removing_the_pod_stops_the_step(nodes: KubernetesNodes, server: KubernetesApiServer, node: Node) -> None:
    proof.start_step(nodes, "n1", KEY, Command("echo 1 2 >progress; sleep 600"))
    (name,) = server.pod_names()
    server.remove_pod(name)

    assert [line for line in node.command_lines() if "sleep 600" in line] == []


def test_secret_does_not_leak_into_pods_urls_or_arguments(
    nodes: KubernetesNodes, server: KubernetesApiServer, node: Node, api: KubernetesApi
) -> None:
    proof.a_step_runs_as_root_and_its_pod_is_deleted(nodes, api, "n1", KEY)

    assert server.bodies
    assert not [text for text in server.requests + server.bodies + node.command_lines() if proof.SECRET_VALUE in text]
    assert not [text for text in server.requests if "nobody+may" in text or "nobody%20may" in text]


def test_pod_has_a_deadline_and_no_service_account_token(nodes: KubernetesNodes, server: KubernetesApiServer) -> None:
    nodes.run("n1", KEY, Command("true", timeout_s=300))
    (name,) = server.pod_names()
    pod = server.read_pod(name)

    assert pod["spec"]["activeDeadlineSeconds"] > 300
    assert pod["spec"]["automountServiceAccountToken"] is False
    assert pod["spec"]["nodeName"] == "n1"


def test_cancelling_while_the_api_server_is_down_is_not_an_error() -> None:
    with kubernetes_api(KubernetesApiServer()) as server:
        access = server.access
    nodes = KubernetesNodes(SPEC, access)

    nodes.cancel("n1", KEY)

    assert proof.error_of(lambda: nodes.run("n1", KEY, COMMAND)).code == "kubernetes_unreachable"


def test_an_unknown_node_is_refused(nodes: KubernetesNodes) -> None:
    with pytest.raises(InvalidInputError, match="n9") as caught:
        nodes.run("n9", KEY, COMMAND)
    assert caught.value.code == "node_unknown"
    assert "n1" in caught.value.hint


def test_a_node_that_is_not_ready_gets_no_pod(nodes: KubernetesNodes, server: KubernetesApiServer) -> None:
    server.not_ready.add("n1")

    error = step_error(nodes)

    assert (error.family, error.code) == ("transient", "node_unreachable")
    assert server.pod_names() == []


@pytest.mark.parametrize(
    ("reason", "code"),
    [
        ("ImagePullBackOff", "kubernetes_pod_image"),
        ("InvalidImageName", "kubernetes_pod_image"),
        ("CreateContainerError", "kubernetes_pod_failed"),
    ],
)
def test_pod_that_cannot_start_is_reported_and_removed(
    nodes: KubernetesNodes, server: KubernetesApiServer, api: KubernetesApi, reason: str, code: str
) -> None:
    server.waiting["busybox:1"] = reason

    error = step_error(nodes)

    assert (error.family, error.code) == ("permanent", code)
    assert reason in error.message
    proof.wait_for_pod_deletion(api, "n1", KEY)


@pytest.mark.parametrize(
    "message",
    [
        'violates PodSecurity "restricted:latest": privileged (container "node" must not set privileged=true)',
        "unable to validate against any security context constraint: [provider restricted-v2: .spec.hostNetwork]",
    ],
)
def test_rejected_privileged_pod_is_reported_with_the_fix(
    nodes: KubernetesNodes, server: KubernetesApiServer, message: str
) -> None:
    server.refuse_pods = message

    error = step_error(nodes)

    assert error.code == "kubernetes_pod_refused"
    assert message[:40] in error.message
    assert "pod-security.kubernetes.io/enforce=privileged" in error.hint
    assert "SCC" in error.hint


def test_evicted_pod_is_a_transient_error_and_is_removed(
    nodes: KubernetesNodes, server: KubernetesApiServer, api: KubernetesApi
) -> None:
    nodes.run("n1", KEY, COMMAND)
    (name,) = server.pod_names()
    server.end_pod(name, reason="Evicted")

    error = step_error(nodes)

    assert (error.family, error.code) == ("transient", "kubernetes_pod_evicted")
    proof.wait_for_pod_deletion(api, "n1", KEY)


def test_pod_that_never_starts_times_out(server: KubernetesApiServer, api: KubernetesApi) -> None:
    server.waiting["busybox:1"] = "ContainerCreating"
    late = KubernetesNodes(SPEC, server.access, now=lambda: datetime.now(UTC) + timedelta(minutes=3))

    error = step_error(late)

    assert (error.family, error.code) == ("transient", "kubernetes_pod_pending")
    proof.wait_for_pod_deletion(api, "n1", KEY)


def test_overdue_pods_are_removed_and_those_of_other_live_runs_are_kept(server: KubernetesApiServer) -> None:
    long_ago = KubernetesNodes(SPEC, server.access, now=lambda: datetime.now(UTC) - timedelta(days=1))
    long_ago.run("n1", "20261119T154300Z-m-000000-old", COMMAND)
    (old,) = server.pod_names()
    KubernetesNodes(SPEC, server.access).run("n1", "20261120T154300Z-m-000001-other", COMMAND)
    KubernetesNodes(SPEC, server.access).run("n1", KEY, COMMAND)

    deleted = [request for request in server.requests if request.startswith("DELETE")]

    assert [re.sub(".*/", "", request) for request in deleted] == [old] * len(deleted)
    assert deleted


def test_missing_permission_is_named_with_its_rbac_rule(nodes: KubernetesNodes, server: KubernetesApiServer) -> None:
    server.permissions = {("get", "nodes"), ("list", "nodes"), ("list", "pods"), ("get", "pods"), ("create", "pods")}

    error = step_error(nodes)

    assert error.code == "kubernetes_forbidden"
    assert "permission to get pods/exec in kube-system" in error.hint
    assert 'resources: ["pods/exec"], verbs: ["get", "create"]' in error.hint


def test_cancelling_on_an_unready_node_removes_the_pod_without_an_error(
    nodes: KubernetesNodes, server: KubernetesApiServer
) -> None:
    nodes.run("n1", KEY, Command("sleep 60"))
    server.not_ready.add("n1")

    nodes.cancel("n1", KEY)

    assert any(request.startswith("DELETE") for request in server.requests)


def test_cancelling_a_run_removes_only_the_pods_of_its_steps(
    nodes: KubernetesNodes, server: KubernetesApiServer
) -> None:
    for key in ("run-1.snapshot.snapshot.1", "run-1.secrets.bundle.1", "run-11.secrets.bundle.1"):
        nodes.run("n1", key, Command("sleep 60"))

    nodes.cancel("n1", "run-1.")

    assert len([request for request in server.requests if request.startswith("DELETE")]) == 2


def test_standing_pod_tunnels_to_etcd_and_is_replaced_each_hour(
    server: KubernetesApiServer, node: Node, tmp_path: Path
) -> None:
    moment = datetime.now(UTC)
    nodes = StandingPodNodes(SPEC, server.access, now=lambda: moment)
    with LocalEtcd.start(tmp_path, members=1) as etcd:
        paths = {name: f"/etc/etcd-{name}.pem" for name in ("ca", "cert", "key")}
        for name, path in paths.items():
            node.write(path, getattr(etcd.tls, name).get_secret_value())
        data = {"data_dir": "/var/lib/etcd", "host_data_dir": "/var/lib/etcd"}
        layout = EtcdLayout.model_validate(
            {"name": "n1", "client_urls": etcd.endpoints, "container": False} | data | paths
        )
        tunnel = tunneled_etcd(nodes, "n1", layout)
        for value in (b"before close", b"after close"):
            revision = etcd.writer().put(b"key", value)
            with tunnel.watch(etcd.endpoints[0]) as watch:
                assert [each.value for each in watch.poll(revision, lambda: moment).events] == [value]
            nodes.close()
    assert len(server.pod_names()) == 1
    moment -= timedelta(hours=1)  # the double starts pods by the real clock, so a later hour would look like a timeout
    assert nodes.fetch_file("n1", paths["ca"])
    assert len(server.pod_names()) == 2
