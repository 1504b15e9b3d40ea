"""Read the Maintenance.Snapshot stream to its end, with stall detection."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import grpc

from holdfast.adapters.etcd import rpc_pb2 as rpc
from holdfast.adapters.etcd.failures import failure_of, stalled_error
from holdfast.adapters.etcd.methods import SNAPSHOT_PATH
from holdfast.errors import HoldfastError


@contextmanager
def snapshot_stream(
    channel: grpc.Channel,
    endpoint: str,
    *,
    stall_s: float,
    total_s: float,
    explain: Callable[[HoldfastError], HoldfastError],
) -> Iterator[Iterator[bytes]]:
    """Yield the snapshot's blobs. `explain` may refine an error that occurs before the first blob arrives."""
    call = channel.unary_stream(
        SNAPSHOT_PATH,
        request_serializer=rpc.SnapshotRequest.SerializeToString,
        response_deserializer=rpc.SnapshotResponse.FromString,
    )(rpc.SnapshotRequest(), timeout=total_s)
    guard = _StallGuard(stall_s, call.cancel)
    try:
        yield _blobs(iter(call), endpoint, guard, explain)
    finally:
        guard.stop()
        call.cancel()  # type: ignore[no-untyped-call]  # the stubs omit its return type


def _blobs(
    call: Iterator[rpc.SnapshotResponse],
    endpoint: str,
    guard: "_StallGuard",
    explain: Callable[[HoldfastError], HoldfastError],
) -> Iterator[bytes]:
    # Do not stop at remaining_bytes = 0: the last data message already has that value, and the hash message follows it.
    received = 0
    while True:
        guard.waiting()
        try:
            message = next(call, None)
        except grpc.RpcError as error:
            if guard.fired:
                raise stalled_error(endpoint, guard.limit_s, received) from error
            failure = failure_of(endpoint, error, mid_stream=received > 0)
            raise (failure if received else explain(failure)) from error
        guard.received()
        if message is None:
            return
        received += len(message.blob)
        yield message.blob


class _StallGuard:
    """Cancels a stream whose next message is overdue.

    Only time spent waiting for etcd counts, so a slow upload downstream is not a stall. gRPC cannot detect a stall
    itself: its deadline covers the whole call, and its keepalive detects a dead connection but not a hung member on a
    live host.
    """

    def __init__(self, limit_s: float, cancel: Callable[[], object]) -> None:
        self.limit_s = limit_s
        self.fired = False
        self._cancel = cancel
        self._waiting_since: float | None = None
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="snapshot-stall-guard", daemon=True)
        self._thread.start()

    def waiting(self) -> None:
        self._waiting_since = time.monotonic()

    def received(self) -> None:
        self._waiting_since = None

    def stop(self) -> None:
        self._stopped.set()
        self._thread.join()

    def _watch(self) -> None:
        tick = min(0.5, self.limit_s / 20)
        while not self._stopped.wait(tick):
            since = self._waiting_since
            if since is not None and time.monotonic() - since + tick >= self.limit_s:
                self.fired = True
                self._cancel()
                return
