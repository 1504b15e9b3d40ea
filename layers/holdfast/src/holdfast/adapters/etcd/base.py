"""The read-only contract for an etcd cluster, as needed by backups."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from datetime import datetime
from typing import Protocol

from holdfast.formats.snapshot.events import Event
from holdfast.models.etcd import EtcdFacts, EtcdHead, HashKV

# For each batch of 1,000 revisions, etcd rereads a watcher's whole backlog under a lock that blocks writes. A backlog
# of 40,000 stalls them for about a second, so a larger one is never read.
MAX_BACKLOG = 50_000
# It also holds all of it in memory, about twice. Only the growth of its database shows that size in advance.
MAX_BACKLOG_BYTES = 128 << 20


@dataclass(frozen=True)
class EtcdDeadlines:
    """etcd timeouts, in seconds.

    `stall_s` limits the wait for one snapshot message; time that the reader spends on other work does not count.
    `snapshot_s` limits the whole stream, and stays below Lambda's limit of 15 minutes.
    """

    call_s: float = 5.0
    hash_s: float = 120.0
    stall_s: float = 30.0
    snapshot_s: float = 840.0


@dataclass(frozen=True)
class Changes:
    """The events of whole revisions, from the requested one up to `last`.

    `last` is below the head if the events are too large or too slow for one poll. There are no events if the requested
    revision is `compacted`, in the future, or if the backlog `is_too_large`.

    If `at_compaction`, etcd has compacted up to the requested revision. Releases before 3.4.36 and 3.5.18 then omit
    that revision's deletions, and its events may be missing altogether.
    """

    head: EtcdHead
    events: Sequence[Event] = ()
    last: int = 0
    compacted: bool = False
    at_compaction: bool = False
    lease_ttls: Mapping[int, int] = field(default_factory=dict)  # in seconds, by unsigned id; omits expired leases
    size: int = field(default=0, compare=False)  # the bytes in use in the member's database; 0 if unknown


def is_too_large(revisions: int, size: int, previous_size: int) -> bool:
    """Return whether a backlog must not be read. The sizes are the database's, now and before it; 0 if unknown."""
    return revisions > MAX_BACKLOG or (revisions > 0 and 0 < previous_size < size - MAX_BACKLOG_BYTES)


class Watch(Protocol):
    """An open connection to one member."""

    def poll(self, first: int, clock: Callable[[], datetime], previous_size: int = 0) -> Changes:
        """Read the cluster's current revision, and the events from revision `first` (0: the current one) up to it.

        `previous_size` is the `size` that this member reported at revision `first`, if known.
        """


class EtcdCluster(Protocol):
    """An etcd cluster. Every call has a deadline and closes its connection.

    An `endpoint` that is not configured raises InvalidInputError `etcd_endpoint_unknown`. Other failures use the codes
    in failures.py and handshake.py; gRPC exceptions never escape.
    """

    @property
    def endpoints(self) -> tuple[str, ...]: ...

    def facts(self) -> EtcdFacts:
        """Query all endpoints concurrently for status, members and alarms. Works without quorum.

        Failed endpoints are listed in `failures`. If all endpoints fail with the same error code, raises that code. If
        their codes differ, raises `etcd_no_endpoint_answers` with each reason. Also raises
        `etcd_client_certificate_expired`, and RefusedError `etcd_clusters_differ` for endpoints of different clusters.
        """

    def snapshot(self, endpoint: str) -> AbstractContextManager[Iterator[bytes]]:
        """Stream the member's database as of the start of the call, followed by its 32-byte SHA-256.

        Blobs arrive in order, and the server chooses their size. The caller must verify the hash. If the member stops
        responding, this raises TransientError `etcd_stream_stalled` within `stall_s`, or `etcd_stream_broken`. Leaving
        the `with` block early cancels the stream.
        """

    def hash_kv(self, endpoint: str, revision: int) -> HashKV:
        """Hash the member's key space up to `revision` (0: latest).

        This reads all keys and delays the member's writes, unless it has stored the hash of a compaction at `revision`.
        """

    def metrics_twice(self, endpoint: str) -> str:
        """Return the text of two readings of the member's Prometheus metrics, a second apart."""

    def key_count(self, endpoint: str, prefix: str, *, revision: int = 0) -> int:
        """Count the keys with `prefix` ("": all) in the member's local copy, at `revision` (0: latest)."""

    def watch(self, endpoint: str) -> AbstractContextManager[Watch]:
        """Keep a connection to the member until the `with` block ends. Polls need a voting member and a quorum."""
