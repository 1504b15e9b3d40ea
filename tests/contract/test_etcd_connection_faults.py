"""Connection failures against a real etcd, and the error code of each."""

import re
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import pytest

from builders.etcd_tls import tls_of
from holdfast.adapters.etcd.base import EtcdDeadlines
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.errors import HoldfastError, PermanentError, RefusedError, TransientError
from holdfast.models.credentials import EtcdTls
from holdfast.runtime.workstation.etcd_binaries import etcd_version
from holdfast_emulator.etcd_cluster import LocalEtcd
from holdfast_emulator.pki import issue_ca

SHORT_DEADLINES = EtcdDeadlines(call_s=1.0, stall_s=1.0)
# With authentication on, these versions return the status only to root. Earlier and later ones return it to anyone.
ROOT_ONLY_STATUS_VERSIONS = re.compile(r"3\.5\.(28|29|30|31)|3\.6\.(9|10|11)")


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalEtcd]:
    with LocalEtcd.start(tmp_path_factory.mktemp("etcd")) as cluster:
        yield cluster


def facts_error(etcd: LocalEtcd, tls: EtcdTls, server_name: str | None = None) -> HoldfastError:
    with pytest.raises(HoldfastError) as caught:
        GrpcEtcdCluster(etcd.endpoints, tls, server_name=server_name).facts()
    return caught.value


def test_wrong_authority_is_reported_for_every_endpoint(etcd: LocalEtcd) -> None:
    error = facts_error(etcd, tls_of(issue_ca("another"), etcd.authority.issue_client()))
    assert type(error) is PermanentError
    assert error.code == "etcd_untrusted"
    assert all(endpoint in error.message for endpoint in etcd.endpoints)


def test_a_wrong_authority_stops_a_snapshot_with_the_same_code(etcd: LocalEtcd) -> None:
    client = GrpcEtcdCluster(etcd.endpoints, tls_of(issue_ca("another"), etcd.authority.issue_client()))
    with pytest.raises(PermanentError) as caught, client.snapshot(etcd.endpoints[0]) as blobs:
        next(blobs)
    assert caught.value.code == "etcd_untrusted"


def test_a_client_certificate_of_another_authority_is_rejected_by_the_member(etcd: LocalEtcd) -> None:
    error = facts_error(etcd, tls_of(etcd.authority, issue_ca("another").issue_client()))
    assert type(error) is PermanentError
    assert error.code == "etcd_client_certificate_rejected"


def test_expired_client_certificate_is_detected_before_connecting(etcd: LocalEtcd) -> None:
    expired = tls_of(etcd.authority, etcd.authority.issue_client(days=-1))
    unreachable = GrpcEtcdCluster(["https://127.0.0.1:1"], expired)
    with pytest.raises(PermanentError) as caught:
        unreachable.facts()
    assert caught.value.code == "etcd_client_certificate_expired"
    assert "expired at" in caught.value.message


def test_expired_client_certificate_is_rejected_by_etcd_if_our_clock_is_behind(etcd: LocalEtcd) -> None:
    expired = tls_of(etcd.authority, etcd.authority.issue_client(days=-1))
    slow_clock = GrpcEtcdCluster(etcd.endpoints, expired, now=lambda: datetime.now(UTC) - timedelta(days=2))
    with pytest.raises(PermanentError) as caught:
        slow_clock.facts()
    assert caught.value.code == "etcd_client_certificate_rejected"


def test_server_name_missing_from_the_certificate_is_reported(etcd: LocalEtcd) -> None:
    error = facts_error(etcd, etcd.tls, server_name="etcd.example")
    assert error.code == "etcd_name_mismatch"
    assert "etcd.example" in error.message


def test_server_name_overrides_the_endpoint_host(etcd: LocalEtcd) -> None:
    facts = GrpcEtcdCluster(etcd.endpoints, etcd.tls, server_name="localhost").facts()
    assert len(facts.statuses) == 3


def test_closed_port_is_a_transient_error(etcd: LocalEtcd) -> None:
    with pytest.raises(TransientError) as caught:
        GrpcEtcdCluster(["https://127.0.0.1:1"], etcd.tls).facts()
    assert caught.value.code == "etcd_unreachable"
    assert "refused" in caught.value.message


@contextmanager
def listener(response: bytes) -> Iterator[str]:
    """Listen on a TCP port and send `response` to every client. Stay silent if it is empty."""

    def serve() -> None:
        while True:
            try:
                connection, _ = server.accept()
            except OSError:
                return
            with connection:
                connection.recv(1)
                connection.sendall(response)

    with socket.create_server(("127.0.0.1", 0)) as server:
        if response:
            threading.Thread(target=serve, daemon=True).start()
        yield f"https://127.0.0.1:{server.getsockname()[1]}"
        server.shutdown(socket.SHUT_RDWR)


def test_a_port_that_accepts_and_stays_silent_is_a_timeout(etcd: LocalEtcd) -> None:
    with listener(b"") as endpoint, pytest.raises(TransientError) as caught:
        GrpcEtcdCluster([endpoint], etcd.tls, deadlines=SHORT_DEADLINES).facts()
    assert caught.value.code == "etcd_timeout"


def test_port_without_tls_is_distinguished_from_a_certificate_problem(etcd: LocalEtcd) -> None:
    with listener(b"HTTP/1.1 400 Bad Request\r\n\r\n") as endpoint, pytest.raises(PermanentError) as caught:
        GrpcEtcdCluster([endpoint], etcd.tls, deadlines=SHORT_DEADLINES).facts()
    assert caught.value.code == "etcd_not_tls"


def test_endpoints_that_fail_differently_are_all_named(etcd: LocalEtcd) -> None:
    with listener(b"HTTP/1.1 400 Bad Request\r\n\r\n") as plain, pytest.raises(TransientError) as caught:
        GrpcEtcdCluster([plain, "https://127.0.0.1:1"], etcd.tls, deadlines=SHORT_DEADLINES).facts()
    assert caught.value.code == "etcd_no_endpoint_answers"
    assert "etcd_not_tls" in caught.value.message
    assert "etcd_unreachable" in caught.value.message


def test_failed_endpoint_is_listed_next_to_the_working_ones(etcd: LocalEtcd) -> None:
    facts = GrpcEtcdCluster([*etcd.endpoints, "https://127.0.0.1:1"], etcd.tls).facts()
    assert len(facts.statuses) == 3
    assert [(row.endpoint, row.code) for row in facts.failures] == [("https://127.0.0.1:1", "etcd_unreachable")]
    assert facts.failures[0].hint


def test_endpoints_of_two_clusters_are_refused(etcd: LocalEtcd) -> None:
    with (
        LocalEtcd.start(etcd.folder / "twin", members=1, authority=etcd.authority) as other_cluster,
        pytest.raises(RefusedError) as caught,
    ):
        GrpcEtcdCluster([*etcd.endpoints, *other_cluster.endpoints], etcd.tls).facts()
    assert caught.value.code == "etcd_clusters_differ"


def test_with_authentication_on_only_a_root_user_may_take_a_snapshot(etcd: LocalEtcd) -> None:
    with LocalEtcd.start(etcd.folder / "auth", members=1) as with_auth:
        endpoint = with_auth.endpoints[0]
        with_auth.writer().put(b"/a", b"1")
        for command in ("user add root:secret", "user grant-role root root", "user add holdfast:secret", "auth enable"):
            with_auth.etcdctl(*command.split())

        with pytest.raises(PermanentError) as caught, with_auth.client().snapshot(endpoint) as blobs:
            list(blobs)
        assert caught.value.code == "etcd_permission_denied"
        with pytest.raises(PermanentError) as caught:
            with_auth.client().key_count(endpoint, "")
        assert caught.value.code == "etcd_permission_denied"
        if not ROOT_ONLY_STATUS_VERSIONS.fullmatch(etcd_version()):
            assert len(with_auth.client().facts().statuses) == 1

        root = GrpcEtcdCluster([endpoint], tls_of(with_auth.authority, with_auth.authority.issue_client("root")))
        assert len(root.facts().statuses) == 1
        with root.snapshot(endpoint) as blobs:
            assert len(list(blobs)[-1]) == 32
        assert root.key_count(endpoint, "") == 1
