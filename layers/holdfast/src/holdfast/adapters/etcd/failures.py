"""Translate gRPC errors into Holdfast errors.

etcd's fixed messages (api/v3rpc/rpctypes/error.go) are more specific than the status code, so they are matched first.
UNAVAILABLE without such a message is a transport failure, which handshake.py diagnoses.
"""

from typing import NamedTuple

import grpc

from holdfast.errors import HoldfastError, PermanentError, TransientError

_RAISE_QUOTA = "Compact and defragment the cluster, or raise its quota, then disarm the alarm."
_NEED_ROOT = "Use a client certificate whose common name is an etcd user with the root role: authentication is enabled."


class _Translation(NamedTuple):
    family: type[TransientError] | type[PermanentError]
    code: str
    hint: str


_MESSAGES: tuple[tuple[str, _Translation], ...] = (
    (
        "no leader",
        _Translation(TransientError, "etcd_no_leader", "Wait for the election to finish, or recover the quorum."),
    ),
    (
        "request timed out",
        _Translation(TransientError, "etcd_timeout", "Check whether the cluster is overloaded or has lost quorum."),
    ),
    (
        "not supported for learner",
        _Translation(PermanentError, "etcd_learner_refuses", "Add a voting member's endpoint to the cluster file."),
    ),
    ("permission denied", _Translation(PermanentError, "etcd_permission_denied", _NEED_ROOT)),
    ("user name is empty", _Translation(PermanentError, "etcd_permission_denied", _NEED_ROOT)),
    ("user not found", _Translation(PermanentError, "etcd_permission_denied", _NEED_ROOT)),
    ("invalid auth token", _Translation(PermanentError, "etcd_permission_denied", _NEED_ROOT)),
    (
        "revision has been compacted",
        _Translation(PermanentError, "etcd_revision_compacted", "Request a revision after the last compaction."),
    ),
    (
        "is a future revision",
        _Translation(
            TransientError, "etcd_revision_not_reached", "Retry when this member has caught up with the others."
        ),
    ),
    ("database space exceeded", _Translation(PermanentError, "etcd_space_exceeded", _RAISE_QUOTA)),
    (
        "too many requests",
        _Translation(TransientError, "etcd_overloaded", "Try again later: the member is throttling requests."),
    ),
    (
        "corrupt cluster",
        _Translation(PermanentError, "etcd_corrupt", "Replace the member: its data differs from the others'."),
    ),
    (
        "message larger than max",
        _Translation(
            PermanentError, "etcd_message_too_large", "Report this as a bug, and include the call that failed."
        ),
    ),
)

_STATUS_CODES: dict[grpc.StatusCode, _Translation] = {
    grpc.StatusCode.UNAVAILABLE: _Translation(
        TransientError, "etcd_unreachable", "Check the endpoint, the route and the security groups to port 2379."
    ),
    grpc.StatusCode.DEADLINE_EXCEEDED: _Translation(
        TransientError, "etcd_timeout", "Check whether the member is hanging or packets are being dropped."
    ),
    grpc.StatusCode.PERMISSION_DENIED: _Translation(PermanentError, "etcd_permission_denied", _NEED_ROOT),
    grpc.StatusCode.UNAUTHENTICATED: _Translation(PermanentError, "etcd_permission_denied", _NEED_ROOT),
    grpc.StatusCode.UNIMPLEMENTED: _Translation(
        PermanentError,
        "etcd_unimplemented",
        "Check that the port is etcd's client port, and that the etcd version is supported.",
    ),
    grpc.StatusCode.RESOURCE_EXHAUSTED: _Translation(
        TransientError, "etcd_overloaded", "Try again later: the member is throttling requests."
    ),
    grpc.StatusCode.CANCELLED: _Translation(
        TransientError, "etcd_stream_broken", "Try again: the connection was interrupted."
    ),
}

_UNKNOWN = _Translation(PermanentError, "etcd_error", "Check the member's log.")
_BROKEN_STREAM = _Translation(
    TransientError,
    "etcd_stream_broken",
    "Try again: the connection or the member failed during the transfer.",
)
_TOO_SLOW = _Translation(
    PermanentError,
    "etcd_stream_too_slow",
    "The whole database must be transferred within 15 minutes. Check the member's disk and the network, then "
    "compact and defragment.",
)
# Statuses that gRPC reports when a stream's connection fails.
_TRANSPORT = {grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.CANCELLED, grpc.StatusCode.INTERNAL, grpc.StatusCode.UNKNOWN}


def failure_of(endpoint: str, error: grpc.RpcError, *, mid_stream: bool = False) -> HoldfastError:
    """Translate an error. After the first message (`mid_stream`), a transport error means a broken stream."""
    status = status_of(error)
    details = (error.details() or "").strip()
    translation = _translate(status, details, mid_stream=mid_stream)
    return translation.family(translation.code, f"{endpoint}: {details or status.name}", hint=translation.hint)


def status_of(error: grpc.RpcError) -> grpc.StatusCode:
    """Return the call's status. If etcd notices the deadline before the client does, it reports that as UNKNOWN."""
    if error.code() is grpc.StatusCode.UNKNOWN and (error.details() or "").strip() == "context deadline exceeded":
        return grpc.StatusCode.DEADLINE_EXCEEDED
    return error.code()


def _translate(status: grpc.StatusCode, details: str, *, mid_stream: bool) -> _Translation:
    for message, translation in _MESSAGES:
        if message in details:
            return translation
    if mid_stream and status in _TRANSPORT:
        return _BROKEN_STREAM
    if mid_stream and status is grpc.StatusCode.DEADLINE_EXCEEDED:
        return _TOO_SLOW
    return _STATUS_CODES.get(status, _UNKNOWN)


def stalled_error(endpoint: str, limit_s: float, received: int) -> HoldfastError:
    return TransientError(
        "etcd_stream_stalled",
        f"{endpoint}: no data for {limit_s:g} s after {received} bytes of the snapshot",
        hint="Check the member and the network. The next run will choose a responsive member.",
    )
