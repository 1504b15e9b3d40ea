"""The messages of Watch and LeaseTimeToLive on the wire, so that a put is kept as the very bytes that etcd sent.

Field numbers are those of etcd's api/etcdserverpb/rpc.proto and api/mvccpb/kv.proto.
"""

from holdfast.etcd.format.events import Event, delete_event, varint
from holdfast.etcd.format.record import read_key_value
from holdfast.etcd.revisions import WatchResponse
from holdfast.objects.wire import fields

_CANCELED, _FRAGMENT, _EVENTS = 4, 7, 11  # of WatchResponse
_TYPE, _KEY_VALUE, _DELETE = 1, 2, 1  # of Event
_GRANTED_TTL = 4  # of LeaseTimeToLiveResponse
_ALL_KEYS = b"\x0a\x01\x00\x12\x01\x00"  # key and range_end are one zero byte each
_START_REVISION, _WITH_FRAGMENTS = b"\x18", b"\x40\x01"


def watch_request(first: int) -> bytes:
    """Request every key's events from a revision on. Without fragments, a batch can exceed the limit on messages."""
    create = _ALL_KEYS + _START_REVISION + varint(first) + _WITH_FRAGMENTS
    return b"\x0a" + varint(len(create)) + create


def watch_response(data: bytes) -> WatchResponse:
    parsed = list(fields(data))
    events = [_event(value) for number, value in parsed if number == _EVENTS and isinstance(value, bytes)]
    return WatchResponse(events, fragment=(_FRAGMENT, 1) in parsed, canceled=(_CANCELED, 1) in parsed)


def _event(data: bytes) -> Event:
    parsed = dict(fields(data))
    record = parsed.get(_KEY_VALUE)
    record = record if isinstance(record, bytes) else b""
    key, revision, _, _ = read_key_value(record, 0, len(record))
    return delete_event(key, revision) if parsed.get(_TYPE) == _DELETE else Event(revision, 0, False, record)


def lease_request(lease: int) -> bytes:
    return b"\x08" + varint(lease)


def granted_ttl(data: bytes) -> int:
    """Return the lease's TTL in seconds, or 0 if it has expired."""
    return int(dict(fields(data)).get(_GRANTED_TTL, 0))
