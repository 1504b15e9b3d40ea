"""The messages of Watch and LeaseTimeToLive on the wire, so that a put is kept as the very bytes that etcd sent.

Field numbers are those of etcd's api/etcdserverpb/rpc.proto and api/mvccpb/kv.proto. etcd's JSON gateway has
the same fields, with numbers as strings and bytes in base64.
"""

from base64 import b64decode
from collections.abc import Iterable, Iterator
from typing import Literal

from holdfast.adapters.etcd.revisions import WatchResponse
from holdfast.formats.kubernetes.wire import fields
from holdfast.formats.snapshot.events import Event, delete_event, put_event, varint
from holdfast.formats.snapshot.record import read_key_value
from holdfast.models.base import StoredModel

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


class _JsonKeyValue(StoredModel):
    key: str
    mod_revision: int
    create_revision: int = 0
    version: int = 0
    value: str = ""
    lease: int = 0


class _JsonEvent(StoredModel):
    type: Literal["PUT", "DELETE"] = "PUT"
    kv: _JsonKeyValue


class _JsonResponse(StoredModel):
    events: tuple[_JsonEvent, ...] = ()
    fragment: bool = False
    canceled: bool = False


class _JsonLine(StoredModel):
    result: _JsonResponse = _JsonResponse(canceled=True)  # the gateway reports an error in its place


def gateway_responses(lines: Iterable[bytes]) -> Iterator[WatchResponse]:
    """Parse the output of /v3/watch, up to a line that was cut off. Raises ValueError."""
    for line in lines:
        if not line.endswith(b"\n"):
            return
        result = _JsonLine.model_validate_json(line).result
        yield WatchResponse([_json_event(each) for each in result.events], result.fragment, result.canceled)


def _json_event(event: _JsonEvent) -> Event:
    pair, key = event.kv, b64decode(event.kv.key, validate=True)
    if event.type == "DELETE":
        return delete_event(key, pair.mod_revision)
    value = b64decode(pair.value, validate=True)
    return put_event(
        key, value, pair.mod_revision, created=pair.create_revision, version=pair.version, lease=pair.lease
    )
