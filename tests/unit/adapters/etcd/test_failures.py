"""Every gRPC error maps to one family and one code, with a message that names the endpoint."""

import grpc
import pytest

from holdfast.adapters.etcd.failures import failure_of, stalled_error
from holdfast.errors import HoldfastError, PermanentError, TransientError

ENDPOINT = "https://10.0.0.1:2379"


class FakeRpcError(grpc.RpcError):
    """An error like those that a gRPC call raises."""

    def __init__(self, code: grpc.StatusCode, details: str | None) -> None:
        super().__init__()
        self._code = code
        self._details = details

    def code(self) -> grpc.StatusCode:
        return self._code

    def details(self) -> str | None:
        return self._details


Status = grpc.StatusCode
CASES: list[tuple[grpc.StatusCode, str | None, type[HoldfastError], str]] = [
    (Status.UNAVAILABLE, "etcdserver: no leader", TransientError, "etcd_no_leader"),
    (
        Status.UNAVAILABLE,
        "etcdserver: request timed out, possibly due to connection lost",
        TransientError,
        "etcd_timeout",
    ),
    (Status.UNAVAILABLE, "etcdserver: rpc not supported for learner", PermanentError, "etcd_learner_refuses"),
    (Status.UNAVAILABLE, "failed to connect to all addresses", TransientError, "etcd_unreachable"),
    (Status.DEADLINE_EXCEEDED, "Deadline Exceeded", TransientError, "etcd_timeout"),
    (Status.UNKNOWN, "context deadline exceeded", TransientError, "etcd_timeout"),
    (Status.PERMISSION_DENIED, "etcdserver: permission denied", PermanentError, "etcd_permission_denied"),
    (Status.INVALID_ARGUMENT, "etcdserver: user name is empty", PermanentError, "etcd_permission_denied"),
    (Status.UNAUTHENTICATED, "etcdserver: invalid auth token", PermanentError, "etcd_permission_denied"),
    (Status.UNKNOWN, "auth: user not found", PermanentError, "etcd_permission_denied"),
    (Status.RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded", PermanentError, "etcd_space_exceeded"),
    (Status.RESOURCE_EXHAUSTED, "etcdserver: too many requests", TransientError, "etcd_overloaded"),
    (
        Status.RESOURCE_EXHAUSTED,
        "CLIENT: Received message larger than max (70000000 vs. 67108864)",
        PermanentError,
        "etcd_message_too_large",
    ),
    (Status.RESOURCE_EXHAUSTED, "", TransientError, "etcd_overloaded"),
    (Status.DATA_LOSS, "etcdserver: corrupt cluster", PermanentError, "etcd_corrupt"),
    (Status.UNIMPLEMENTED, "unknown service etcdserverpb.Maintenance", PermanentError, "etcd_unimplemented"),
    (Status.CANCELLED, "CANCELLED", TransientError, "etcd_stream_broken"),
    (Status.UNKNOWN, "something new", PermanentError, "etcd_error"),
    (Status.INTERNAL, None, PermanentError, "etcd_error"),
]


@pytest.mark.parametrize(("status", "details", "family", "code"), CASES)
def test_each_error_has_a_family_and_a_code(
    status: grpc.StatusCode, details: str | None, family: type[HoldfastError], code: str
) -> None:
    error = failure_of(ENDPOINT, FakeRpcError(status, details))
    assert (type(error), error.code) == (family, code)
    assert error.hint


def test_message_includes_the_endpoint_and_etcds_text() -> None:
    error = failure_of(ENDPOINT, FakeRpcError(Status.UNKNOWN, "something new"))
    assert error.message == f"{ENDPOINT}: something new"


def test_message_falls_back_to_the_status_name() -> None:
    assert failure_of(ENDPOINT, FakeRpcError(Status.INTERNAL, None)).message == f"{ENDPOINT}: INTERNAL"


@pytest.mark.parametrize("status", [Status.UNAVAILABLE, Status.INTERNAL, Status.UNKNOWN, Status.CANCELLED])
def test_transport_error_in_mid_stream_means_a_broken_stream(status: grpc.StatusCode) -> None:
    error = failure_of(ENDPOINT, FakeRpcError(status, "Received RST_STREAM with error code 2"), mid_stream=True)
    assert (type(error), error.code) == (TransientError, "etcd_stream_broken")


def test_etcds_message_takes_precedence_in_mid_stream() -> None:
    error = failure_of(ENDPOINT, FakeRpcError(Status.UNKNOWN, "etcdserver: permission denied"), mid_stream=True)
    assert error.code == "etcd_permission_denied"


def test_stream_that_exceeds_its_deadline_is_not_retried() -> None:
    error = failure_of(ENDPOINT, FakeRpcError(Status.DEADLINE_EXCEEDED, "Deadline Exceeded"), mid_stream=True)
    assert (type(error), error.code) == (PermanentError, "etcd_stream_too_slow")


def test_stalled_stream_reports_the_wait_and_the_bytes_received() -> None:
    error = stalled_error(ENDPOINT, 30.0, 4096)
    assert (type(error), error.code) == (TransientError, "etcd_stream_stalled")
    assert "no data for 30 s after 4096 bytes" in error.message
