"""etcd through port-forwards of the fake API server, with real members and real TLS on both layers."""

import logging
import socket
import threading
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest

from builders import kubernetes_checks as proof
from builders.etcd_tls import tls_of
from builders.kubernetes_api import kubernetes_api
from builders.kubernetes_state import TOKEN, KubernetesApiServer
from holdfast.adapters.etcd.base import EtcdDeadlines
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.adapters.transports.kubernetes.etcd import kubernetes_etcd
from holdfast.adapters.transports.kubernetes.exec import Container, execute
from holdfast.adapters.transports.kubernetes.port_forward import port_forward
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.cluster import KubernetesTransport
from holdfast.models.credentials import EtcdTls, KubernetesAccess
from holdfast_emulator.etcd_cluster import LocalEtcd
from holdfast_emulator.etcd_member import free_port
from holdfast_emulator.pki import issue_ca

SPEC = KubernetesTransport(
    kind="kubernetes", credentials="holdfast/prod-1/kubernetes", etcd_credentials="holdfast/prod-1/etcd"
)
SHORT_DEADLINES = EtcdDeadlines(call_s=3.0)
ETCD = Container("kube-system", "etcd-n1", "etcd")


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalEtcd]:
    with LocalEtcd.start(tmp_path_factory.mktemp("etcd"), members=1) as cluster:
        writer = cluster.writer()
        for number in range(40):
            writer.put(f"/registry/configmaps/default/{number}".encode(), bytes([number]) * 500_000)
        yield cluster


@pytest.fixture
def server(etcd: LocalEtcd) -> Iterator[KubernetesApiServer]:
    with kubernetes_api() as running:
        running.add_etcd_pod("n1", etcd.endpoints[0])
        yield running


def cluster_of(server: KubernetesApiServer, tls: EtcdTls, *, access: KubernetesAccess | None = None) -> GrpcEtcdCluster:
    return kubernetes_etcd(SPEC, access or server.access, tls, deadlines=SHORT_DEADLINES)


def count_forwards(server: KubernetesApiServer) -> int:
    return len([request for request in server.requests if "/portforward?" in request])


def test_watch_keeps_one_port_forward_for_all_its_polls(server: KubernetesApiServer, etcd: LocalEtcd) -> None:
    with cluster_of(server, etcd.tls).watch(etcd.endpoints[0]) as watch:
        first, second = (watch.poll(0, lambda: datetime.now(UTC)) for _ in range(2))
    assert [event.revision for event in first.events] == [second.head.revision]
    assert count_forwards(server) == 1


def facts_error(server: KubernetesApiServer, etcd: LocalEtcd) -> HoldfastError:
    return proof.error_of(lambda: cluster_of(server, etcd.tls).facts())


def test_every_member_gives_a_complete_snapshot(server: KubernetesApiServer, etcd: LocalEtcd) -> None:
    proof.every_member_returns_a_complete_snapshot(cluster_of(server, etcd.tls))

    assert count_forwards(server) > 1


def test_leaving_a_snapshot_in_the_middle_closes_its_connection(server: KubernetesApiServer, etcd: LocalEtcd) -> None:
    cluster = cluster_of(server, etcd.tls)
    with cluster.snapshot(etcd.endpoints[0]) as blobs:
        next(iter(blobs))

    assert cluster.key_count(etcd.endpoints[0], "/registry/") == 40


def test_a_member_of_another_authority_is_not_trusted(server: KubernetesApiServer, etcd: LocalEtcd) -> None:
    other = tls_of(issue_ca(), etcd.authority.issue_client())

    assert proof.error_of(lambda: cluster_of(server, other).facts()).code == "etcd_untrusted"


def test_certificate_must_match_the_endpoint_and_not_the_local_listener(
    server: KubernetesApiServer, etcd: LocalEtcd
) -> None:
    port = etcd.endpoints[0].rpartition(":")[2]
    server.add_etcd_pod("n1", f"https://10.1.2.3:{port}")

    assert facts_error(server, etcd).code == "etcd_name_mismatch"


def test_server_name_overrides_the_endpoint_host(server: KubernetesApiServer, etcd: LocalEtcd) -> None:
    port = etcd.endpoints[0].rpartition(":")[2]
    server.add_etcd_pod("n1", f"https://10.1.2.3:{port}")
    spec = SPEC.model_copy(update={"server_name": "localhost"})

    facts = kubernetes_etcd(spec, server.access, etcd.tls, deadlines=SHORT_DEADLINES).facts()

    assert facts.statuses[0].endpoint == f"https://10.1.2.3:{port}"


def test_control_plane_hosted_in_another_cluster_is_found_by_its_namespace(
    server: KubernetesApiServer, etcd: LocalEtcd
) -> None:
    server.add_hosted_etcd(0, etcd.endpoints[0])
    server.remove_pod("etcd-n1")
    spec = SPEC.model_copy(update={"etcd_namespace": "user-1"})

    proof.every_member_returns_a_complete_snapshot(
        kubernetes_etcd(spec, server.access, etcd.tls, deadlines=SHORT_DEADLINES)
    )

    assert all("/namespaces/user-1/pods" in request for request in server.requests)
    server.remove_pod("kube-etcd-0")
    error = proof.error_of(lambda: kubernetes_etcd(spec, server.access, etcd.tls, deadlines=SHORT_DEADLINES))
    assert (error.code, "user-1" in error.message) == ("kubernetes_no_etcd_pods", True)


def test_moved_pod_is_reported_with_the_current_pod_locations(server: KubernetesApiServer, etcd: LocalEtcd) -> None:
    cluster = cluster_of(server, etcd.tls)
    server.remove_pod("etcd-n1")
    server.add_etcd_pod("n2", "https://10.1.2.3:2379")

    error = proof.error_of(lambda: cluster.hash_kv(etcd.endpoints[0], 0))

    assert (error.family, error.code) == ("permanent", "etcd_pod_moved")
    assert "n2" in error.message
    assert "https://10.1.2.3:2379" in error.message


def test_cluster_without_etcd_pods_is_reported(server: KubernetesApiServer, etcd: LocalEtcd) -> None:
    server.remove_pod("etcd-n1")

    assert facts_error(server, etcd).code == "kubernetes_no_etcd_pods"


def test_closed_port_is_reported_with_the_port_forward_error(server: KubernetesApiServer, etcd: LocalEtcd) -> None:
    server.add_etcd_pod("n1", f"https://127.0.0.1:{free_port()}")

    error = facts_error(server, etcd)

    assert (error.family, error.code) == ("transient", "kubernetes_forward_failed")
    assert "failed to connect" in error.message


@pytest.mark.parametrize(
    ("permissions", "missing"),
    [(set(), "list pods"), ({("list", "pods")}, "get pods/portforward")],
)
def test_missing_permission_is_named(
    server: KubernetesApiServer, etcd: LocalEtcd, permissions: set[tuple[str, str]], missing: str
) -> None:
    server.permissions = permissions

    error = facts_error(server, etcd)

    assert (error.family, error.code) == ("permanent", "kubernetes_forbidden")
    assert f"permission to {missing} in kube-system" in error.hint


def test_expired_token_is_reported_without_revealing_it(server: KubernetesApiServer, etcd: LocalEtcd) -> None:
    old = KubernetesAccess.model_validate(
        {"server": server.url, "ca": server.authority.certificate, "token": "k8s-aws-v1.expired"}
    )

    error = proof.error_of(lambda: cluster_of(server, etcd.tls, access=old))

    assert (error.family, error.code) == ("permanent", "kubernetes_unauthorized")
    assert "15 minutes" in error.hint
    assert "expired" not in f"{error.message}".replace("tokens expire", "")


def test_token_does_not_leak_into_logs_or_errors(
    server: KubernetesApiServer, etcd: LocalEtcd, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG)
    cluster_of(server, etcd.tls).facts()
    server.permissions = set()
    error: BaseException | None = facts_error(server, etcd)

    assert "/api/v1/namespaces/kube-system/pods" in caplog.text  # proves that the libraries' logs are captured
    assert TOKEN not in caplog.text
    while error is not None:
        assert TOKEN not in f"{error!r}{vars(error)}"
        error = error.__cause__ or error.__context__


def test_an_api_server_of_another_authority_is_not_trusted(server: KubernetesApiServer, etcd: LocalEtcd) -> None:
    foreign = server.access.model_copy(update={"ca": tls_of(issue_ca(), etcd.authority.issue_client()).ca})

    error = proof.error_of(lambda: cluster_of(server, etcd.tls, access=foreign))

    assert (error.family, error.code) == ("permanent", "kubernetes_untrusted")
    assert server.requests == []


def test_server_name_overrides_the_api_server_host(server: KubernetesApiServer) -> None:
    with KubernetesApi(server.access.model_copy(update={"server_name": "localhost"})) as api:
        assert api.pods("kube-system")
        assert execute(api, ETCD, ["etcdctl", "version"]).exit_code == 0
    with KubernetesApi(server.access.model_copy(update={"server_name": "other.example"})) as api:
        assert proof.error_of(lambda: api.pods("kube-system")).code == "kubernetes_untrusted"
        assert proof.error_of(lambda: execute(api, ETCD, ["etcdctl"])).code == "kubernetes_untrusted"


def test_unreachable_api_server_is_a_transient_error(etcd: LocalEtcd) -> None:
    access = KubernetesAccess.model_validate({"server": f"https://127.0.0.1:{free_port()}", "token": "t"})

    error = proof.error_of(lambda: kubernetes_etcd(SPEC, access, etcd.tls))

    assert (error.family, error.code) == ("transient", "kubernetes_unreachable")
    assert "Connection refused" in error.message


def test_data_still_arrives_after_one_side_half_closes(server: KubernetesApiServer) -> None:
    received = bytearray()
    response = bytearray()
    with (
        socket.create_server(("127.0.0.1", 0)) as pod,
        KubernetesApi(server.access) as api,
        port_forward(api, "kube-system", "etcd-n1", pod.getsockname()[1]) as address,
        socket.create_connection(address) as ours,
    ):
        ours.sendall(b"x" * 100_000)
        ours.shutdown(socket.SHUT_WR)
        theirs, _ = pod.accept()
        with theirs:
            while len(received) < 100_000:
                received += theirs.recv(1 << 16)
            sender = threading.Thread(target=theirs.sendall, args=(b"y" * 3_000_000,))
            sender.start()
            while len(response) < 3_000_000:
                response += ours.recv(1 << 16)
            sender.join()
        assert ours.recv(1) == b""
    assert bytes(received) == b"x" * 100_000
    assert bytes(response) == b"y" * 3_000_000


def test_closed_connection_does_not_wait_for_a_silent_pod(server: KubernetesApiServer) -> None:
    with (
        socket.create_server(("127.0.0.1", 0)) as pod,
        KubernetesApi(server.access) as api,
        port_forward(api, "kube-system", "etcd-n1", pod.getsockname()[1], idle_s=0.2) as address,
    ):
        socket.create_connection(address).close()
        theirs, _ = pod.accept()
        with theirs:
            theirs.settimeout(30)
            assert theirs.recv(1) == b""


def test_leaving_the_context_closes_open_connections(server: KubernetesApiServer) -> None:
    with socket.create_server(("127.0.0.1", 0)) as pod, KubernetesApi(server.access) as api:
        with port_forward(api, "kube-system", "etcd-n1", pod.getsockname()[1]) as address:
            ours = socket.create_connection(address)
            theirs, _ = pod.accept()
        with ours, theirs:
            assert ours.recv(1) == b""
            assert theirs.recv(1) == b""
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(address)


def test_error_raised_inside_the_context_propagates_unchanged(server: KubernetesApiServer) -> None:
    with (
        pytest.raises(PermanentError, match="own"),
        KubernetesApi(server.access) as api,
        port_forward(api, "kube-system", "etcd-n1", 1),
    ):
        raise PermanentError("unclassified", "own")


def test_exec_in_the_etcd_container_returns_output_and_exit_code(server: KubernetesApiServer) -> None:
    with KubernetesApi(server.access) as api:
        version = execute(api, ETCD, ["etcdctl", "version"])
        wrong = execute(api, ETCD, ["etcdctl", "nonsense", "a b", "$(id)"])

    assert version.stdout.startswith(b"etcdctl version: 3.")
    assert version.exit_code == 0
    assert wrong.exit_code != 0
    assert b"nonsense" in wrong.stderr + wrong.stdout


def test_output_beyond_the_limit_is_truncated_and_flagged(server: KubernetesApiServer) -> None:
    with KubernetesApi(server.access) as api:
        complete = execute(api, ETCD, ["/bin/echo", "abc"], limit=4)
        truncated = execute(api, ETCD, ["/bin/echo", "abcd"], limit=4)

    assert (complete.stdout, complete.truncated) == (b"abc\n", False)
    assert (truncated.stdout, truncated.truncated) == (b"abcd", True)


def test_bytes_of_every_value_come_through(server: KubernetesApiServer) -> None:
    data = bytes(range(256)) * 4000
    with KubernetesApi(server.access) as api:
        echoed = execute(api, ETCD, ["/usr/bin/head", "-c", str(len(data))], stdin=data, limit=len(data))

    assert echoed.stdout == data


def test_missing_program_is_distinguished_from_a_failing_one(server: KubernetesApiServer) -> None:
    with KubernetesApi(server.access) as api:
        error = proof.error_of(lambda: execute(api, ETCD, ["nosuch"]))

    assert (error.family, error.code) == ("permanent", "kubernetes_exec_failed")
    assert "nosuch" in error.message


def test_hanging_program_times_out(server: KubernetesApiServer) -> None:
    with KubernetesApi(server.access) as api:
        error = proof.error_of(lambda: execute(api, ETCD, ["/bin/sleep", "3"], timeout_s=0.3))

    assert (error.family, error.code) == ("transient", "kubernetes_exec_timeout")
