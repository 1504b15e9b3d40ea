"""A simulated etcd: its keys, revision, identity and history, and its snapshots as real bbolt files."""

import hashlib
import json
import struct
from collections.abc import Iterator, Mapping
from copy import deepcopy
from dataclasses import dataclass, field
from datetime import datetime
from typing import Self

import google_crc32c

from builders.bolt_writer import (
    BRANCH,
    SMALL_BUCKETS,
    BoltWriter,
    Items,
    etcd_buckets,
    put,
    revision_bump,
    with_checksum,
)
from builders.wal_writer import WalWriter, delete_request, grant_request, put_request

# The resources that record what runs, where data lies and who leads, and the only one that an operator makes.
OPERATED = "poddisruptionbudgets"
RUNNING = ("minions", "pods", "persistentvolumes", "persistentvolumeclaims", "leases", OPERATED)
_PAGE_BYTES = 4096
_FIRST_ENTRIES = 3


@dataclass(frozen=True)
class Value:
    """`record` is the one that it was restored from."""

    revision: int
    data: bytes
    record: tuple[bytes, bytes] | None = field(default=None, compare=False, repr=False)
    created: int = field(default=0, compare=False)
    version: int = field(default=1, compare=False)


@dataclass(frozen=True)
class Change:
    """One event of a watch. `data` is None for a deletion."""

    revision: int
    key: str
    data: bytes | None
    at: datetime
    created: int = 0
    version: int = 1


@dataclass(eq=False)
class Etcd:
    """The data that the members of one etcd cluster share. A restore or a new installation creates another one.

    As in etcd, the ids follow from the members and the token, so a reinstalled cluster can have its old ids again.
    `history` has every change after the revision `started_at`. `bumped_to` is the revision that a restore raised it to.
    """

    members: tuple[str, ...]
    token: str
    keys: dict[str, Value] = field(default_factory=dict)
    revision: int = 1
    started_at: int = 1
    bumped_to: int = 0
    history: list[Change] = field(default_factory=list)
    compacted_to: int = 0
    replaced: list[str] = field(default_factory=list)  # a member gets a new id each time
    elections: list[int] = field(default_factory=list)  # the revisions after which a new term began
    uncommitted: int = 0  # so many of the last changes are only in the log

    def __post_init__(self) -> None:
        self._first_keys = dict(self.keys)
        self.cluster_id = _id_of(*self.members, self.token)  # members that join later do not change it

    @classmethod
    def restored(cls, snapshot: bytes, members: tuple[str, ...], token: str, bump: int = 0) -> Self:
        """Do what `etcdutl snapshot restore` does."""
        keys, revision = read_snapshot(snapshot)
        return cls(
            members, token, keys, revision + bump, revision + bump, revision + bump if bump else _last_bump(snapshot)
        )

    def fork(self) -> Self:
        """Return the data of a member that goes its own way from here."""
        return deepcopy(self)

    @property
    def is_restored(self) -> bool:
        return self.started_at > 1

    def member_id(self, name: str) -> int:
        return _id_of(self.token, name + "+" * self.replaced.count(name))

    def write(self, key: str, data: bytes | None, at: datetime) -> None:
        self.revision += 1
        old = self.keys.get(key)
        created, version = (old.created, old.version + 1) if old else (self.revision, 1)
        self.history.append(Change(self.revision, key, data, at, created, version))
        if data is None:
            del self.keys[key]
        else:
            self.keys[key] = Value(self.revision, data, None, created, version)

    def keys_at(self, revision: int) -> dict[str, Value]:
        keys = dict(self._first_keys)
        for change in (each for each in self.history if each.revision <= revision):
            if change.data is None:
                del keys[change.key]
            else:
                keys[change.key] = Value(change.revision, change.data, None, change.created, change.version)
        return keys

    def snapshot(self) -> bytes:
        """Return a snapshot that was taken right after a compaction."""
        buckets = etcd_buckets(self._records(), finished=self.revision, scheduled=self.revision)
        buckets[b"meta"][0] = (b"consistent_index", (_FIRST_ENTRIES + 2 * len(self.history)).to_bytes(8))
        buckets[b"members"] = sorted(
            (f"{self.member_id(name):x}".encode(), json.dumps({"id": self.member_id(name), "name": name}).encode())
            for name in self.members
        )
        return with_checksum(BoltWriter(per_leaf=32).database(buckets, inline=SMALL_BUCKETS))

    def write_ahead_log(self, member: str) -> dict[str, bytes]:
        """Return a member's files. Each change takes two entries, the first of them for a lease."""
        log = WalWriter(self.member_id(member), self.cluster_id, term=1)
        log.append(*[b""] * _FIRST_ENTRIES)
        if self.is_restored:
            log.snapshot(_FIRST_ENTRIES, 1)
        for change in self.history:
            log.term = 2 + sum(each < change.revision for each in self.elections)
            key, lease = change.key.encode(), lease_of(change.key)
            request = delete_request(key) if change.data is None else put_request(key, change.data, lease=lease)
            log.append(
                grant_request(lease) if lease else b"",
                request,
                commits=change.revision <= self.revision - self.uncommitted,
            )
        return log.files()

    def hash_kv(self) -> int:
        return int(google_crc32c.value(b"key" + b"".join(key + value for key, value in self._records())))

    def _records(self) -> Items:
        records = [
            each.record
            or put(
                each.revision, key.encode(), each.data, lease=lease_of(key), created=each.created, version=each.version
            )
            for key, each in self.keys.items()
        ]
        return sorted([*records, *([revision_bump(self.bumped_to)] if self.bumped_to else [])])


def _id_of(*parts: str) -> int:
    return int.from_bytes(hashlib.sha256(" ".join(parts).encode()).digest()[:8])


def lease_of(key: str) -> int:
    """Return the id of a key's lease, or 0. Each Event has its own."""
    return _id_of(key) >> 1 if "/events/" in key else 0


def resource_of(key: str) -> str:
    _, _, first, second, *_ = f"{key}/".split("/")
    return f"{first}/{second}" if "." in first else first


def read_snapshot(snapshot: bytes) -> tuple[dict[str, Value], int]:
    """Return a snapshot's live keys and its revision. Raises ValueError if its checksum is wrong."""
    database = snapshot[:-32]
    if hashlib.sha256(database).digest() != snapshot[-32:]:
        raise ValueError("the snapshot's checksum is wrong")
    buckets = _buckets(database)
    keys: dict[str, Value] = {}
    revision = int.from_bytes(dict(_bucket(database, buckets[b"meta"])).get(b"finishedCompactRev", b"")[:8])
    for name, record in _bucket(database, buckets[b"key"]):
        fields, main = _protobuf_strings(record), int.from_bytes(name[:8])
        revision = max(revision, main)
        if name[17:] == b"t":
            keys.pop(fields[1].decode(), None)
        elif fields:
            created, version = (int(fields.get(number, b"0")) for number in (2, 4))
            keys[fields[1].decode()] = Value(main, fields.get(5, b""), (name, record), created, version)
    return keys, revision


def _last_bump(snapshot: bytes) -> int:
    """The empty record of an earlier bump stays, and counts in HashKV, until another one replaces it."""
    records = _bucket(snapshot, _buckets(snapshot)[b"key"])
    return max((int.from_bytes(name[:8]) for name, record in records if not record), default=0)


def _buckets(database: bytes) -> dict[bytes, bytes]:
    newest_meta = max((0, _PAGE_BYTES), key=lambda start: struct.unpack_from("<Q", database, start + 64))
    return dict(_bucket(database, database[newest_meta + 32 : newest_meta + 48]))


def _bucket(database: bytes, header: bytes) -> Iterator[tuple[bytes, bytes]]:
    (root,) = struct.unpack_from("<Q", header)
    return _items(database, root * _PAGE_BYTES) if root else _items(header, 16)


def _items(data: bytes, page: int) -> Iterator[tuple[bytes, bytes]]:
    flags, count = struct.unpack_from("<HH", data, page + 8)
    for element in range(page + 16, page + 16 + 16 * count, 16):
        if flags == BRANCH:
            yield from _items(data, struct.unpack_from("<Q", data, element + 8)[0] * _PAGE_BYTES)
        else:
            _, offset, key_size, value_size = struct.unpack_from("<IIII", data, element)
            value = element + offset + key_size
            yield data[element + offset : value], data[value : value + value_size]


def _protobuf_strings(message: bytes) -> Mapping[int, bytes]:
    """Return the fields of a message that has only strings and varints, the latter as decimal digits."""
    fields, position = {}, 0
    while position < len(message):
        tag, number, shift = message[position], 0, 0
        while message[position := position + 1] & 0x80:
            number, shift = number | (message[position] & 0x7F) << shift, shift + 7
        number, position = number | message[position] << shift, position + 1
        if tag & 7:
            fields[tag >> 3], position = message[position : position + number], position + number
        else:
            fields[tag >> 3] = b"%d" % number
    return fields
