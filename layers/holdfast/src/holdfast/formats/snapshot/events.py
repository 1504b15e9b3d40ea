"""etcd's events, and their conversion to the records of a database.

A put event's `mvccpb.KeyValue` is byte for byte what etcd stores. For a deletion, etcd stores only the key.
(Source: etcd `mvcc/kvstore_txn.go`; `record.py` has the format.)
"""

import re
from typing import NamedTuple

from holdfast.formats.kubernetes.wire import encode_varint
from holdfast.formats.snapshot.record import read_key_value

_KEY_TAG, _LEASE_TAG = 0x0A, 0x30
_ENDS_LIKE_A_LEASE = re.compile(rb"\x30[\x80-\xff]{0,9}[\x00-\x7f]\Z")

varint = encode_varint


class Event(NamedTuple):
    """One change to one key. `sub` is its position within the revision, and `data` is the record that etcd stores."""

    revision: int
    sub: int
    deleted: bool
    data: bytes

    @property
    def key(self) -> bytes:
        return record_key(self.data)

    @property
    def value(self) -> bytes:
        _, _, start, end = read_key_value(self.data, 0, len(self.data))
        return self.data[start:end]

    @property
    def record(self) -> tuple[bytes, bytes]:
        return revision_key(self.revision, self.sub) + (b"t" if self.deleted else b""), self.data


def put_event(
    key: bytes, value: bytes, revision: int, *, sub: int = 0, created: int = 0, version: int = 1, lease: int = 0
) -> Event:
    """Return a put as etcd encodes it. `created` is the revision that created the key; by default, this one."""
    parts = [_key_field(key), b"\x10", varint(created or revision), b"\x18", varint(revision), b"\x20", varint(version)]
    if value:
        parts += (b"\x2a", varint(len(value)), value)
    if lease:
        parts += (b"\x30", varint(lease))
    return Event(revision, sub, False, b"".join(parts))


def delete_event(key: bytes, revision: int, *, sub: int = 0) -> Event:
    return Event(revision, sub, True, _key_field(key))


def revision_key(main: int, sub: int = 0) -> bytes:
    return main.to_bytes(8, "big") + b"_" + sub.to_bytes(8, "big")


def record_key(data: bytes) -> bytes:
    """Return the key of a record. It is empty for the record that a revision bump leaves."""
    if len(data) > 1 and data[0] == _KEY_TAG and data[1] < 0x80:
        return data[2 : 2 + data[1]]
    return read_key_value(data, 0, len(data))[0]


def lease_of(data: bytes) -> int:
    """Return a record's lease id as an unsigned number, or 0 if it has none."""
    if not _ENDS_LIKE_A_LEASE.search(data[-11:]):  # the lease is the last field, so most records need no parsing
        return 0
    end = read_key_value(data, 0, len(data))[3]
    if end == len(data) or data[end] != _LEASE_TAG:
        return 0
    return sum((byte & 0x7F) << 7 * position for position, byte in enumerate(data[end + 1 :]))


def _key_field(key: bytes) -> bytes:
    return b"\x0a" + varint(len(key)) + key
