"""What a real etcd's own metrics say about the work that it was given, and a compaction as an API server makes it."""

import re
from typing import Protocol

from builders.waiting import wait_for
from holdfast.adapters.etcd import methods
from holdfast.adapters.etcd.client import GrpcEtcdCluster, fetch_metrics
from holdfast.adapters.etcd.connection import open_channel
from holdfast.adapters.etcd.rpc_pb2 import CompactionRequest
from holdfast.models.credentials import EtcdTls
from holdfast_emulator.etcd_writer import EtcdWriter

_FINISHED = "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count"


class RunningEtcd(Protocol):
    @property
    def endpoints(self) -> tuple[str, ...]: ...

    @property
    def tls(self) -> EtcdTls: ...

    def client(self) -> GrpcEtcdCluster: ...

    def writer(self) -> EtcdWriter: ...


def metric(etcd: RunningEtcd, name: str) -> list[float]:
    """Return each member's value."""
    pages = (fetch_metrics(endpoint, etcd.tls, None, 30, None) for endpoint in etcd.endpoints)
    return [float(re.findall(rf"^{name} (\S+)$", page, re.MULTILINE)[0]) for page in pages]


def full_scans(etcd: RunningEtcd) -> list[float]:
    """Return how often each member has read its whole database for a hash since it started."""
    return metric(etcd, "etcd_mvcc_hash_rev_duration_seconds_count")


class Compactor:
    """Like an API server, it announces each revision in `compact_rev_key`, and compacts it the next time."""

    def __init__(self, etcd: RunningEtcd) -> None:
        self._etcd = etcd
        self._next = etcd.writer().put(b"compact_rev_key", b"0")
        self._finished: list[float] = []

    def begin(self) -> int:
        """Start a compaction, and return its revision."""
        revision, self._finished = self._next, metric(self._etcd, _FINISHED)
        self._next = self._etcd.writer().put(b"compact_rev_key", b"%d" % revision)
        with open_channel(self._etcd.endpoints[0], self._etcd.tls, None) as channel:
            methods.COMPACT.on(channel)(CompactionRequest(revision=revision), timeout=60)
        return revision

    def wait(self) -> None:
        def has_finished() -> bool:
            return all(now > before for now, before in zip(metric(self._etcd, _FINISHED), self._finished, strict=True))

        wait_for(has_finished, "every member's compaction", 600)

    def compact(self) -> int:
        revision = self.begin()
        self.wait()
        return revision
