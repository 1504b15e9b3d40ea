"""`EtcdCluster` over gRPC with mutual TLS. Each operation opens and closes its own channel."""

import socket
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException

import grpc
from google.protobuf.message import Message

from holdfast.adapters.etcd import methods
from holdfast.adapters.etcd import rpc_pb2 as rpc
from holdfast.adapters.etcd.base import EtcdDeadlines, Watch
from holdfast.adapters.etcd.connection import Dial, expected_server_name, open_channel, resolve_address
from holdfast.adapters.etcd.failures import failure_of
from holdfast.adapters.etcd.handshake import connection_failure, tls_context
from holdfast.adapters.etcd.messages import alarms_from, alarms_in_statuses, members_from, status_from
from holdfast.adapters.etcd.stream import snapshot_stream
from holdfast.adapters.etcd.watch import GrpcWatch
from holdfast.errors import (
    HoldfastError,
    InvalidInputError,
    PermanentError,
    RefusedError,
    TransientError,
    combine_errors,
)
from holdfast.models.credentials import EtcdTls
from holdfast.models.etcd import Alarm, EndpointFailure, EtcdFacts, HashKV, Member, MemberStatus

_MAX_METRICS_BYTES = 8 << 20


class GrpcEtcdCluster:
    """The gRPC client. `server_name` overrides the name expected in the members' certificates.

    `dial` maps an endpoint to another address, such as a port-forward, without changing the expected name. It is called
    for every operation, from several threads, and may raise Holdfast errors.
    """

    def __init__(
        self,
        endpoints: Sequence[str],
        tls: EtcdTls,
        *,
        server_name: str | None = None,
        dial: Dial | None = None,
        deadlines: EtcdDeadlines | None = None,
        now: Callable[[], datetime] = lambda: datetime.now(UTC),
    ) -> None:
        self._endpoints = tuple(endpoints)
        self._tls = tls
        self._server_name = server_name
        self._dial = dial
        self._deadlines = deadlines or EtcdDeadlines()
        self._now = now

    @property
    def endpoints(self) -> tuple[str, ...]:
        return self._endpoints

    def facts(self) -> EtcdFacts:
        self._refuse_expired_certificate()
        with ThreadPoolExecutor(len(self._endpoints)) as pool:
            responses = list(pool.map(self._status_or_error, self._endpoints))
        statuses = tuple(response[1] for response in responses if not isinstance(response, HoldfastError))
        failed = {
            endpoint: response
            for endpoint, response in zip(self._endpoints, responses, strict=True)
            if isinstance(response, HoldfastError)
        }
        if not statuses:
            raise _all_endpoints_failed(list(failed.values()))
        cluster_ids = {response[0] for response in responses if not isinstance(response, HoldfastError)}
        if len(cluster_ids) > 1:
            raise _clusters_differ(cluster_ids)
        failures = [EndpointFailure.of(endpoint, error) for endpoint, error in failed.items()]
        members = self._first_result(statuses, self._members, failures)
        with_leader = tuple(status for status in statuses if status.leader_id != "0")
        listed_alarms = self._first_result(with_leader, self._alarms, failures)
        alarms = alarms_in_statuses(statuses) | set(listed_alarms)
        return EtcdFacts(
            cluster_id=cluster_ids.pop(),
            statuses=statuses,
            failures=tuple(failures),
            members=tuple(members),
            alarms=tuple(sorted(alarms, key=lambda alarm: (alarm.member_id, alarm.kind))),
            client_certificate_left=self._tls.client_not_after - self._now(),
        )

    @contextmanager
    def snapshot(self, endpoint: str) -> Iterator[Iterator[bytes]]:
        self._require_endpoint(endpoint)
        self._refuse_expired_certificate()
        with (
            open_channel(endpoint, self._tls, self._server_name, self._dial, for_snapshot=True) as channel,
            snapshot_stream(
                channel,
                endpoint,
                stall_s=self._deadlines.stall_s,
                total_s=self._deadlines.snapshot_s,
                explain=lambda failure: self._with_diagnosis(endpoint, failure),
            ) as blobs,
        ):
            yield blobs

    def hash_kv(self, endpoint: str, revision: int) -> HashKV:
        request = rpc.HashKVRequest(revision=revision)
        response = self._call(endpoint, methods.HASH_KV, request, self._deadlines.hash_s)
        return HashKV(
            hash=response.hash,
            revision=revision or response.header.revision,
            compact_revision=response.compact_revision,
        )

    def metrics_twice(self, endpoint: str) -> str:
        self._require_endpoint(endpoint)
        fetch = partial(fetch_metrics, endpoint, self._tls, self._server_name, self._deadlines.call_s, self._dial)
        first = fetch()
        time.sleep(1)
        return f"{first}\n{fetch()}"

    def key_count(self, endpoint: str, prefix: str, *, revision: int = 0) -> int:
        key, range_end = methods.key_range(prefix.encode())
        request = rpc.RangeRequest(key=key, range_end=range_end, revision=revision, count_only=True, serializable=True)
        return self._call(endpoint, methods.RANGE, request, self._deadlines.hash_s).count

    @contextmanager
    def watch(self, endpoint: str) -> Iterator[Watch]:
        self._require_endpoint(endpoint)
        self._refuse_expired_certificate()
        with open_channel(endpoint, self._tls, self._server_name, self._dial) as channel:
            yield GrpcWatch(channel, endpoint, self._deadlines, lambda failure: self._with_diagnosis(endpoint, failure))

    def _call[Q: Message, R: Message](
        self, endpoint: str, method: methods.Unary[Q, R], request: Q, timeout_s: float
    ) -> R:
        self._require_endpoint(endpoint)
        self._refuse_expired_certificate()
        with open_channel(endpoint, self._tls, self._server_name, self._dial) as channel:
            try:
                return method.on(channel)(request, timeout=timeout_s)
            except grpc.RpcError as error:
                raise self._with_diagnosis(endpoint, failure_of(endpoint, error)) from error

    def _status_or_error(self, endpoint: str) -> tuple[str, MemberStatus] | HoldfastError:
        try:
            response = self._call(endpoint, methods.STATUS, rpc.StatusRequest(), self._deadlines.call_s)
        except HoldfastError as error:
            return error
        return f"{response.header.cluster_id:x}", status_from(endpoint, response)

    def _members(self, endpoint: str) -> tuple[Member, ...]:
        # Read the member's local copy of the list, which needs no quorum.
        request = rpc.MemberListRequest(linearizable=False)
        return members_from(self._call(endpoint, methods.MEMBER_LIST, request, self._deadlines.call_s))

    def _alarms(self, endpoint: str) -> tuple[Alarm, ...]:
        # This call needs consensus, so it goes only to members that have a leader.
        return tuple(alarms_from(self._call(endpoint, methods.ALARM, rpc.AlarmRequest(), self._deadlines.call_s)))

    def _first_result[T](
        self,
        statuses: tuple[MemberStatus, ...],
        query: Callable[[str], tuple[T, ...]],
        failures: list[EndpointFailure],
    ) -> tuple[T, ...]:
        """Return the first result, trying voters and the most up-to-date members first. Errors go into `failures`."""
        for status in sorted(statuses, key=lambda status: (status.is_learner, -status.raft_applied_index)):
            try:
                return query(status.endpoint)
            except HoldfastError as error:
                failures.append(EndpointFailure.of(status.endpoint, error))
        return ()

    def _with_diagnosis(self, endpoint: str, failure: HoldfastError) -> HoldfastError:
        if failure.code != "etcd_unreachable":
            return failure
        return self._diagnose(endpoint) or failure

    def _diagnose(self, endpoint: str) -> HoldfastError | None:
        return connection_failure(endpoint, self._tls, self._server_name, self._deadlines.call_s, self._dial)

    def _require_endpoint(self, endpoint: str) -> None:
        if endpoint not in self._endpoints:
            raise InvalidInputError(
                "etcd_endpoint_unknown",
                f"{endpoint} is not an endpoint of this cluster",
                hint=f"Choose one of: {', '.join(self._endpoints)}.",
            )

    def _refuse_expired_certificate(self) -> None:
        expiry = self._tls.client_not_after
        if expiry <= self._now():
            raise PermanentError(
                "etcd_client_certificate_expired",
                f"the client certificate for etcd expired at {expiry:%Y-%m-%dT%H:%M:%SZ}",
                hint="Issue a new one from etcd's CA and store it in the cluster's secret.",
            )


def _all_endpoints_failed(errors: list[HoldfastError]) -> HoldfastError:
    reasons = [(error.code, error.message) for error in errors]
    hint = "Fix the error shown for each endpoint, then run: holdfast cluster check ID"
    return combine_errors("etcd_no_endpoint_answers", reasons, errors, hint=hint)


def _clusters_differ(cluster_ids: set[str]) -> HoldfastError:
    return RefusedError(
        "etcd_clusters_differ",
        f"the endpoints belong to different etcd clusters: {', '.join(sorted(cluster_ids))}",
        hint="List the endpoints of one cluster only. A restored member may still use an old address.",
    )


def fetch_metrics(endpoint: str, tls: EtcdTls, server_name: str | None, timeout_s: float, dial: Dial | None) -> str:
    """Raises TransientError `etcd_unreachable`, as when the member serves HTTP on another port."""
    name = expected_server_name(endpoint, server_name)
    try:
        with (
            resolve_address(endpoint, dial) as address,
            socket.create_connection(address, timeout=timeout_s) as plain,
            tls_context(tls, "http/1.1").wrap_socket(plain, server_hostname=name) as secure,
        ):
            connection = HTTPConnection(*address)
            connection.sock = secure
            connection.request("GET", "/metrics")
            with connection.getresponse() as response:
                if response.status != HTTPStatus.OK:
                    raise HTTPException(f"HTTP status {response.status}")
                return response.read(_MAX_METRICS_BYTES).decode(errors="replace")
    except (OSError, HTTPException) as error:
        raise TransientError("etcd_unreachable", f"{endpoint}: cannot read its metrics: {error}") from error
