"""`Watch` over gRPC. Each poll opens a watch on all keys, and cancels it at the cluster's current revision."""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from itertools import batched

import grpc

from holdfast.adapters.etcd import methods
from holdfast.adapters.etcd import rpc_pb2 as rpc
from holdfast.adapters.etcd.base import Changes, EtcdDeadlines, is_too_large
from holdfast.adapters.etcd.failures import failure_of
from holdfast.adapters.etcd.revisions import Revisions
from holdfast.adapters.etcd.watch_messages import granted_ttl, lease_request, watch_request, watch_response
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.etcd import EtcdHead

_CONCURRENT_CALLS = 100


class GrpcWatch:
    """`explain` may refine the error of a failed connection."""

    def __init__(
        self,
        channel: grpc.Channel,
        endpoint: str,
        deadlines: EtcdDeadlines,
        explain: Callable[[HoldfastError], HoldfastError],
    ) -> None:
        self._channel = channel
        self._endpoint = endpoint
        self._deadlines = deadlines
        self._explain = explain

    def poll(self, first: int, clock: Callable[[], datetime], previous_size: int = 0) -> Changes:
        try:
            status = self._status()
            head, size = self._head(status, clock), status.db_size_in_use
            first = first or head.revision
            if is_too_large(head.revision - first, size, previous_size):
                return Changes(head, compacted=self._is_compacted(first), size=size)
            return replace(self._changes(head, first), size=size)
        except grpc.RpcError as error:
            raise self._explain(failure_of(self._endpoint, error)) from error

    def _head(self, status: rpc.StatusResponse, clock: Callable[[], datetime]) -> EtcdHead:
        started_at, header = clock(), self._range(0).header
        return EtcdHead(
            cluster_id=f"{header.cluster_id:x}",
            member_id=f"{header.member_id:x}",
            version=status.version,
            revision=header.revision,
            started_at=started_at,
            finished_at=clock(),
            raft_index_before=status.raft_index,
            raft_index_after=self._status().raft_index,
        )

    def _status(self) -> rpc.StatusResponse:
        return methods.STATUS.on(self._channel)(rpc.StatusRequest(), timeout=self._deadlines.call_s)

    def _changes(self, head: EtcdHead, first: int) -> Changes:
        if first > head.revision:
            return Changes(head)  # a watch would wait silently
        revisions = Revisions(first, head.revision)
        if first == head.revision and self._is_compacted(first - 1):
            revisions.last = first  # this revision may have no event left to wait for
        else:
            self._read(revisions, first)
        # Checked afterwards, because a compaction that overtakes the watch can drop deletions without an error.
        at_compaction = self._is_compacted(first - 1)
        if at_compaction and self._is_compacted(first):
            return Changes(head, compacted=True)
        if revisions.last < min(first + 1, head.revision):
            raise PermanentError(
                "etcd_error",
                f"{self._endpoint}: etcd ended the watch before revision {head.revision}",
                hint="Check the member's log. If etcd has authentication enabled, the user needs the root role.",
            )
        ttls = self._lease_ttls(revisions.leases)
        return Changes(head, revisions.events, revisions.last, at_compaction=at_compaction, lease_ttls=ttls)

    def _read(self, revisions: Revisions, first: int) -> None:
        method = self._channel.unary_stream(methods.WATCH_PATH, watch_request, watch_response)
        call = method(first, timeout=self._deadlines.stall_s)
        try:
            revisions.read(call)
        except grpc.RpcError as error:
            # Over a slow link, keep what has arrived. The next poll continues from there.
            if error.code() is not grpc.StatusCode.DEADLINE_EXCEEDED or revisions.last <= first:
                raise
        finally:
            call.cancel()  # type: ignore[no-untyped-call]  # the stubs omit its return type

    def _lease_ttls(self, leases: set[int]) -> dict[int, int]:
        method = self._channel.unary_unary(methods.LEASE_TTL_PATH, lease_request, granted_ttl)
        ttls: dict[int, int] = {}
        for batch in batched(sorted(leases), _CONCURRENT_CALLS, strict=False):
            calls = {lease: method.future(lease, timeout=self._deadlines.call_s) for lease in batch}
            ttls |= {lease: ttl for lease, call in calls.items() if (ttl := call.result())}
        return ttls

    def _is_compacted(self, revision: int) -> bool:
        if revision < 1:
            return True
        try:
            self._range(revision)
        except grpc.RpcError as error:
            if failure_of(self._endpoint, error).code != "etcd_revision_compacted":
                raise
            return True
        return False

    def _range(self, revision: int) -> rpc.RangeResponse:
        """Count one key: in the member's own copy at a revision, or with consensus at the current one (0)."""
        request = rpc.RangeRequest(key=b"\0", revision=revision, count_only=True, serializable=revision > 0)
        return methods.RANGE.on(self._channel)(request, timeout=self._deadlines.call_s)
