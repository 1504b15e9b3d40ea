"""etcd's state machine: apply requests to a base, as a member does when it starts.

Memory holds only where each live key's record is, at about 200 bytes per key. New records go to a temporary file.
(Source: etcd `server/etcdserver/apply`, `server/etcdserver/txn`, `server/storage/mvcc` and `server/lease`.)
"""

import operator
import os
import struct
from array import array
from bisect import bisect_left, insort
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import BinaryIO, NamedTuple

from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.events import Event, delete_event, lease_of, put_event, record_key, varint
from holdfast.formats.snapshot.head import read_head_and_compaction
from holdfast.formats.snapshot.merge import merged_records
from holdfast.formats.snapshot.record import TOMBSTONE_KEY_BYTES
from holdfast.formats.snapshot.seen import SeenKeys
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.snapshot.writer import DatabasePages
from holdfast.formats.wal import requests
from holdfast.formats.wal.requests import (
    Alarm,
    Authentication,
    ClusterVersion,
    Compact,
    Comparison,
    Delete,
    Grant,
    MemberChange,
    Message,
    Put,
    Read,
    Request,
    Revoke,
    Span,
    Transaction,
    UnknownRequestError,
    UserChange,
)

_MAX_TTL_S = 9_000_000_000
_RELATIONS = (operator.eq, operator.gt, operator.lt, operator.ne)
_EVENT = struct.Struct("<QQ?")
# A record's location is its offset and its length in one number, which is negative for the temporary file.
_LENGTH_BITS = 32


class _Stored(NamedTuple):
    """The fields are in the order of the comparisons' targets."""

    version: int = 0
    created: int = 0
    modified: int = 0
    value: bytes = b""
    lease: int = 0


def has_authentication(small_buckets: Mapping[bytes, Mapping[bytes, bytes]]) -> bool:
    return small_buckets.get(b"auth", {}).get(b"authEnabled") == b"\1"


class Store:
    """`spool` is an empty temporary file. Raises DamagedError if the base is damaged.

    A base that Holdfast has merged lacks the leases that had no keys, so only those in `ended` are known not to exist.
    """

    def __init__(self, base: PageSource, spool: BinaryIO) -> None:
        self.base, self._spool, self._spooled = base, spool.fileno(), 0
        self.head, compaction = read_head_and_compaction(base)
        self.revision, self._compacted = self.head.revision, compaction.latest
        bolt = BoltFile(base)
        small = bolt.small_buckets()
        self.leases = {int.from_bytes(key): each for key, each in small.get(b"lease", {}).items()}
        self.lease_ttls: dict[int, int] = {}  # of every lease that the log grants, even if it has ended
        self.ended: set[int] | None = None
        self.members = set(small.get(b"members", ()))
        self._alarms = {(each.number(1), each.number(2)) for each in map(Message, small.get(b"alarm", ()))}
        self._has_users = has_authentication(small)
        self._may_have_root = b"root" in Message(small.get(b"authUsers", {}).get(b"root", b"")).repeated(3)  # its roles
        self.skipped_user_changes = 0
        self._bumped_to = 0
        self._cluster: dict[bytes, bytes] = {}
        self._locations: dict[bytes, int] = {}
        self._sorted: list[bytes] | None = None  # until a request names a range, which Kubernetes never does
        self._attached: defaultdict[int, set[bytes]] = defaultdict(set)
        self._events = array("Q")
        self._load(bolt)

    def _load(self, bolt: BoltFile) -> None:
        is_new = SeenKeys().add
        for data, elements in bolt.leaves(b"key"):
            page = bolt.position_of(data)
            for position, start, end in reversed(elements):
                record = data[start:end]
                if is_new(key := record_key(record)) and key and len(position) != TOMBSTONE_KEY_BYTES:
                    self._locations[key] = self._write(record) if page is None else _location(page + start, record)
                    if lease := lease_of(record):
                        self._attached[lease].add(key)

    @property
    def has_alarm(self) -> bool:
        return bool(self._alarms)

    @property
    def saves_index_late(self) -> bool:
        """Whether the cluster is older than etcd 3.5; see playback.py."""
        version = self._cluster.get(b"clusterVersion") or self.head.cluster_version.encode()
        return version.startswith((b"3.1.", b"3.2.", b"3.3.", b"3.4."))  # any new cluster starts as 3.0

    def restore(self, revision: int) -> None:
        """Do what `etcdutl snapshot restore` does: forget the members, and bump the revision if that is higher."""
        self.members.clear()
        if revision > self.revision:
            self.revision = self._compacted = self._bumped_to = revision

    def apply(self, request: Request) -> None:
        """Raises UnknownRequestError, before any change, if the outcome cannot be known."""
        match request:
            case Transaction() | Revoke():
                self._change(self.changes(request))
                if isinstance(request, Revoke):
                    self.end_lease(request.lease)
            case Grant() if not self._alarms:
                self.grant(request)
            case Alarm(member_id, kind, is_raised):
                if kind != requests.NOSPACE:
                    raise UnknownRequestError("an alarm about corrupt data")
                (self._alarms.add if is_raised else self._alarms.discard)((member_id, kind))
            case Compact(revision) if revision <= self.revision:
                self._compacted = max(self._compacted, revision)
            case MemberChange(member_id, is_added):
                (self.members.add if is_added else self.members.discard)(b"%x" % member_id)
            case ClusterVersion(version):
                self._cluster[b"clusterVersion"] = version
            case UserChange() | Authentication():
                self._skip(request)

    def _skip(self, request: UserChange | Authentication) -> None:
        """etcd refuses to enable authentication unless the user root has the role root (`server/auth/store.go`)."""
        if isinstance(request, UserChange):
            self.skipped_user_changes += 1
            self._may_have_root |= request.grants_root
        elif self._has_users or (request.is_enabled and self._may_have_root):
            raise UnknownRequestError("a request to start or stop authenticating etcd's own users")

    def doubt_users(self, *, may_be_enabled: bool) -> None:
        """Allow for a merged base, whose users and authentication are those of an older database."""
        self._may_have_root = True
        self._has_users |= may_be_enabled

    def grant(self, grant: Grant) -> None:
        if grant.lease and grant.ttl <= _MAX_TTL_S:
            self.leases.setdefault(grant.lease, b"\x08" + varint(grant.lease) + b"\x10" + varint(max(grant.ttl, 1)))
            self.lease_ttls.setdefault(grant.lease, max(grant.ttl, 1))

    def end_lease(self, lease: int) -> None:
        self.leases.pop(lease, None)
        self._attached.pop(lease, None)
        if self.ended is not None:
            self.ended.add(lease)

    def changes(self, request: Transaction | Revoke) -> list[Put | Delete]:
        """Return the operations that the request would carry out. Raises UnknownRequestError."""
        if self._has_users:
            raise UnknownRequestError("a write while etcd's own authentication is enabled")
        if any(kind != requests.NOSPACE for _, kind in self._alarms):
            raise UnknownRequestError("a write under an alarm about corrupt data")
        if isinstance(request, Revoke):
            keys = self._attached.get(request.lease, ()) if request.lease in self.leases else ()
            return [Delete(Span(key, b"")) for key in sorted(keys)]
        # Under NOSPACE, etcd rejects a put even in the branch that is not taken, but overlooks nested ones.
        if self._alarms and any(isinstance(each, Put) for each in (*request.success, *request.failure)):
            return []
        taken = list(self._taken(request))
        writes = [each for each in taken if not isinstance(each, Read)]
        if not any(isinstance(each, Put) or self._keys(each.span) for each in writes):
            return []
        if not all(self._can_read(each.revision) for each in taken if isinstance(each, Read)):
            raise UnknownRequestError("a write that depends on a read of an unavailable revision")
        if not all(self._can_put(each) for each in writes if isinstance(each, Put)):
            return []
        if _updates_deleted_key(writes):
            raise UnknownRequestError("a transaction that crashes etcd")
        return writes

    def _taken(self, transaction: Transaction) -> Iterator[Put | Delete | Read]:
        """All comparisons, nested ones too, see the state before the transaction."""
        for each in transaction.success if all(map(self._holds, transaction.comparisons)) else transaction.failure:
            yield from self._taken(each) if isinstance(each, Transaction) else (each,)

    def _holds(self, comparison: Comparison) -> bool:
        found = [self._get(key) for key in self._keys(comparison.span)]
        if not found and comparison.target == requests.VALUE:
            return False
        values = (each[comparison.target] for each in found or [_Stored()])
        operands = (requests.signed(each) if isinstance(each, int) else each for each in values)
        return all(_RELATIONS[comparison.relation](each, comparison.operand) for each in operands)

    def _can_read(self, revision: int) -> bool:
        """Otherwise the member that took the request fails it, while some releases let the other members go on."""
        return revision == 0 or self._compacted <= revision <= self.revision

    def _can_put(self, put: Put) -> bool:
        if put.lease and put.lease not in self.leases:
            if self.ended is not None and put.lease not in self.ended:
                raise UnknownRequestError("a put with a lease that neither the base nor the log has")
            return False
        return put.key in self._locations or not (put.keeps_value or put.keeps_lease)

    def _keys(self, span: Span) -> list[bytes]:
        if not span.end:
            return [span.key] if span.key in self._locations else []
        if self._sorted is None:
            self._sorted = sorted(self._locations)
        end = None if span.end == b"\0" else bisect_left(self._sorted, span.end)
        return self._sorted[bisect_left(self._sorted, span.key) : end]

    def _get(self, key: bytes) -> _Stored:
        if key not in self._locations:
            return _Stored()
        record = Message(self._read(self._locations[key]))
        return _Stored(record.number(4), record.number(2), record.number(3), record.bytes(5), record.number(6))

    def _change(self, operations: list[Put | Delete]) -> None:
        revision, first = self.revision + 1, len(self._events)
        for each in operations:
            if isinstance(each, Put):
                self._put(each, revision, len(self._events) - first)
                continue
            for key in self._keys(each.span):
                self._delete(key, revision, len(self._events) - first)
        self.revision += len(self._events) > first

    def _put(self, put: Put, revision: int, sub: int) -> None:
        old = self._get(put.key)
        value, lease = old.value if put.keeps_value else put.value, old.lease if put.keeps_lease else put.lease
        event = put_event(put.key, value, revision, sub=sub, created=old.created, version=old.version + 1, lease=lease)
        if self._sorted is not None and put.key not in self._locations:
            insort(self._sorted, put.key)
        self._locations[put.key] = self._record(event)
        self._detach(put.key, old.lease)
        if lease:
            self._attached[lease].add(put.key)

    def _delete(self, key: bytes, revision: int, sub: int) -> None:
        self._detach(key, lease_of(self._read(self._locations.pop(key))))
        if self._sorted is not None:
            del self._sorted[bisect_left(self._sorted, key)]
        self._record(delete_event(key, revision, sub=sub))

    def _detach(self, key: bytes, lease: int) -> None:
        if lease in self._attached:
            self._attached[lease].discard(key)

    def _record(self, event: Event) -> int:
        """Append an event to the temporary file, and return the location of its record."""
        self._events.append(self._spooled)
        self._write(_EVENT.pack(event.revision, event.sub, event.deleted) + event.data)
        return -_location(self._events[-1] + _EVENT.size, event.data)

    def _write(self, data: bytes) -> int:
        offset, rest = self._spooled, memoryview(data)
        while rest:
            written = os.pwrite(self._spool, rest, self._spooled)
            rest, self._spooled = rest[written:], self._spooled + written
        return -_location(offset, data)

    def _read(self, location: int) -> bytes:
        offset, length = divmod(abs(location), 1 << _LENGTH_BITS)
        return os.pread(self._spool, length, offset) if location < 0 else self.base.read(offset, length)

    @property
    def event_count(self) -> int:
        return len(self._events)

    def event(self, number: int) -> Event:
        """Return one of the changes since the base, which are numbered from 0."""
        start = self._events[number]
        end = self._events[number + 1] if number + 1 < len(self._events) else self._spooled
        data = os.pread(self._spool, end - start, start)
        revision, sub, deleted = _EVENT.unpack_from(data)
        return Event(revision, sub, deleted, data[_EVENT.size :])

    def _newest_first(self) -> Iterator[Event]:
        return map(self.event, reversed(range(self.event_count)))

    def finish(self) -> None:
        """Free the memory that only further requests would need."""
        self._locations, self._sorted = {}, None
        self._attached.clear()

    def pages(self) -> DatabasePages:
        """Return the database, compacted up to its revision and without alarms."""
        leases = {lease.to_bytes(8): record for lease, record in self.leases.items()}
        records = merged_records(self.base, self._newest_first(), self.revision, bumped_to=self._bumped_to)
        added = {b"lease": leases, b"cluster": self._cluster}
        return DatabasePages(
            records, revision=self.revision, base=self.base, added=added, is_inexact=self.head.is_inexact
        )


def _location(offset: int, record: bytes) -> int:
    return offset << _LENGTH_BITS | len(record)


def _updates_deleted_key(writes: list[Put | Delete]) -> bool:
    """Return whether a put keeps the value or the lease of a key that the same transaction has deleted."""
    return any(
        isinstance(earlier, Delete) and earlier.span.has(each.key)
        for position, each in enumerate(writes)
        if isinstance(each, Put) and (each.keeps_value or each.keeps_lease)
        for earlier in writes[:position]
    )
