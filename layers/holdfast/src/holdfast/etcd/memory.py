"""An in-memory `EtcdCluster` that serves the given bytes and facts, and fails on demand."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from holdfast.errors import HoldfastError, InvalidInputError
from holdfast.models.etcd import EtcdFacts, HashKV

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
    """

    facts_result: EtcdFacts | HoldfastError
    snapshot_file: bytes = b""
    keys: Sequence[str] = ()
    hash: HashKV = field(default_factory=lambda: HashKV(hash=0, revision=1, compact_revision=-1))
    fault: SnapshotFault | None = None
    blob_bytes: int = BLOB_BYTES
    calls: list[str] = field(default_factory=list)
    open_streams: int = 0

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

    def key_count(self, endpoint: str, prefix: str, *, revision: int = 0) -> int:
        del revision  # there is only one revision
        self._record_call("key_count", endpoint)
        return sum(key.startswith(prefix) for key in self.keys)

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


def _endpoints(facts: EtcdFacts) -> set[str]:
    return {status.endpoint for status in facts.statuses} | {failure.endpoint for failure in facts.failures}
