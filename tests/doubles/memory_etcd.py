"""An in-memory `EtcdCluster` that serves the given bytes and facts, and fails on demand."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime

from holdfast.adapters.etcd.base import Changes, Watch, is_too_large
from holdfast.errors import HoldfastError, InvalidInputError, TransientError
from holdfast.formats.snapshot.events import Event, lease_of
from holdfast.models.etcd import EtcdFacts, EtcdHead, HashKV

TRAILER_BYTES = 32
# The size of one snapshot message from etcd 3.5.
BLOB_BYTES = 32 * 1024


@dataclass(frozen=True)
class FailsBefore:
    """The stream fails before its first byte, as with a refused connection, bad certificate or denied access."""

    error: HoldfastError


@dataclass(frozen=True)
class FailsAfter:
    """The stream breaks or stalls (`etcd_stream_stalled`) after `size` bytes."""

    size: int
    error: HoldfastError


@dataclass(frozen=True)
class EndsAfter:
    """The stream ends without an error after `size` bytes."""

    size: int


@dataclass(frozen=True)
class CutBeforeHash:
    """The stream ends without an error, but without its 32-byte hash."""


@dataclass(frozen=True)
class FlippedBit:
    """One bit of the byte at `offset` is wrong; a negative offset counts from the end."""

    offset: int


SnapshotFault = FailsBefore | FailsAfter | EndsAfter | CutBeforeHash | FlippedBit


@dataclass
class FakeEtcdCluster:
    """An in-memory EtcdCluster. `snapshot_file` is the database plus hash, as `etcdctl snapshot save` writes it.

    `facts` returns `facts_result`, or raises it if it is an error. `keys` are the live keys. `fault` applies to every
    snapshot until it is reset to None. `calls` records the calls.

    A watch serves `events`, oldest first. Like an old etcd, it drops the deletions at `compact_revision`. It
    reports a Raft index if `raft_offset` is set: the revision plus that offset, which a restore lowers.
    """

    facts_result: EtcdFacts | HoldfastError
    snapshot_file: bytes = b""
    keys: Sequence[str] = ()
    hash: HashKV = field(default_factory=lambda: HashKV(hash=0, revision=1, compact_revision=-1))
    fault: SnapshotFault | None = None
    blob_bytes: int = BLOB_BYTES
    calls: list[str] = field(default_factory=list)
    open_streams: int = 0
    events: list[Event] = field(default_factory=list)
    compact_revision: int = 0
    lease_ttls: dict[int, int] = field(default_factory=dict)
    raft_offset: int | None = None

    @property
    def endpoints(self) -> tuple[str, ...]:
        if isinstance(self.facts_result, HoldfastError):
            raise self.facts_result
        return tuple(sorted(_endpoints(self.facts_result)))

    def facts(self) -> EtcdFacts:
        self.calls.append("facts")
        if isinstance(self.facts_result, HoldfastError):
            raise self.facts_result
        return self.facts_result

    @contextmanager
    def snapshot(self, endpoint: str) -> Iterator[Iterator[bytes]]:
        self._record_call("snapshot", endpoint)
        self.open_streams += 1
        try:
            yield self._blobs()
        finally:
            self.open_streams -= 1

    def hash_kv(self, endpoint: str, revision: int) -> HashKV:
        self._record_call("hash_kv", endpoint)
        return self.hash.model_copy(update={"revision": revision or self.hash.revision})

    def metrics_twice(self, endpoint: str) -> str:
        self._record_call("metrics_twice", endpoint)
        return ""  # it has no metrics

    def key_count(self, endpoint: str, prefix: str, *, revision: int = 0) -> int:
        del revision  # there is only one revision
        self._record_call("key_count", endpoint)
        return sum(key.startswith(prefix) for key in self.keys)

    @contextmanager
    def watch(self, endpoint: str) -> Iterator[Watch]:
        self._record_call("watch", endpoint)
        self.open_streams += 1
        try:
            yield _FakeWatch(self, endpoint)
        finally:
            self.open_streams -= 1

    def _blobs(self) -> Iterator[bytes]:
        fault = self.fault
        data = self.snapshot_file
        if isinstance(fault, FailsBefore):
            raise fault.error
        if isinstance(fault, FlippedBit):
            offset = fault.offset % len(data)
            data = data[:offset] + bytes([data[offset] ^ 1]) + data[offset + 1 :]
        # Like a real server, send the hash in a separate message.
        body, trailer = data[:-TRAILER_BYTES], data[-TRAILER_BYTES:]
        if isinstance(fault, CutBeforeHash):
            trailer = b""
        if isinstance(fault, FailsAfter | EndsAfter):
            body, trailer = data[: fault.size], b""
        for start in range(0, len(body), self.blob_bytes):
            yield body[start : start + self.blob_bytes]
        if isinstance(fault, FailsAfter):
            raise fault.error
        if trailer:
            yield trailer

    def _record_call(self, call: str, endpoint: str) -> None:
        self.calls.append(f"{call} {endpoint}")
        facts = self.facts_result
        if isinstance(facts, EtcdFacts) and endpoint not in _endpoints(facts):
            raise InvalidInputError("etcd_endpoint_unknown", f"{endpoint} is not an endpoint of this cluster")


@dataclass(frozen=True)
class _FakeWatch:
    cluster: FakeEtcdCluster
    endpoint: str

    def poll(self, first: int, clock: Callable[[], datetime], previous_size: int = 0) -> Changes:
        etcd, head = self.cluster, self._head(clock)
        first = first or head.revision
        backlog, size = head.revision - first, 1 + sum(len(each.data) for each in etcd.events)
        if first < etcd.compact_revision or backlog < 0 or is_too_large(backlog, size, previous_size):
            return Changes(head, compacted=first < etcd.compact_revision, size=size)
        events = [each for each in etcd.events if each.revision >= first]
        events = [each for each in events if not each.deleted or each.revision != etcd.compact_revision]
        leases = {lease_of(each.data) for each in events} & etcd.lease_ttls.keys()
        ttls = {lease: etcd.lease_ttls[lease] for lease in leases}
        at_compaction = first in (1, etcd.compact_revision)
        return Changes(head, events, head.revision, at_compaction=at_compaction, lease_ttls=ttls, size=size)

    def _head(self, clock: Callable[[], datetime]) -> EtcdHead:
        etcd, facts = self.cluster, self.cluster.facts_result
        if isinstance(facts, HoldfastError):
            raise facts
        status = next((each for each in facts.statuses if each.endpoint == self.endpoint), None)
        if status is None:
            raise TransientError("etcd_unreachable", f"{self.endpoint}: Connection refused")
        revision = max(etcd.events[-1].revision if etcd.events else 1, etcd.compact_revision)
        raft_index = 0 if etcd.raft_offset is None else revision + etcd.raft_offset
        return EtcdHead(
            cluster_id=facts.cluster_id,
            member_id=status.member_id,
            version=status.version,
            revision=revision,
            started_at=clock(),
            finished_at=clock(),
            raft_index_before=raft_index,
            raft_index_after=raft_index,
        )


def _endpoints(facts: EtcdFacts) -> set[str]:
    return {status.endpoint for status in facts.statuses} | {failure.endpoint for failure in facts.failures}
