"""Store objects in etcd through a member's JSON gateway, with mutual TLS."""

import base64
import http.client
import json
import ssl
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

type _Member = tuple[str, int]

TIMEOUT_S = 2.0


class StoreUnavailableError(Exception):
    """etcd timed out or has no leader."""


class CompactedError(Exception):
    """The revision to watch from was compacted."""


@dataclass(frozen=True)
class KeyValue:
    """A stored value and the revision of its last change. For a deletion, `value` is the deleted value."""

    key: str
    value: bytes
    revision: int


@dataclass(frozen=True)
class Change:
    kind: str
    stored: KeyValue


class Store:
    """A thread-safe client that uses the first reachable (host, port) in `members` and reuses idle connections."""

    def __init__(self, members: Sequence[_Member], ca_file: str, certificate: str, key: str) -> None:
        self._members = tuple(members)
        self._context = ssl.create_default_context(cafile=ca_file)
        self._context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the test CAs have no key identifier
        self._context.load_cert_chain(certificate, key)
        self._idle: deque[tuple[_Member, http.client.HTTPSConnection]] = deque()
        self._last_reachable = self._members[0]

    def range(self, key: str, *, prefix: bool = False) -> tuple[list[KeyValue], int]:
        """Return the matching values and the database's revision."""
        response = self._call("/v3/kv/range", _range(key, prefix))
        return [_stored(each) for each in response.get("kvs", [])], int(response["header"]["revision"])

    def find(self, prefix: str, name: str) -> tuple[list[KeyValue], int]:
        """Like `range`, for the keys below `prefix` that end in `name`. The other values are not read."""
        response = self._call("/v3/kv/range", _range(prefix, True) | {"keys_only": True})
        keys = (_stored(pair).key for pair in response.get("kvs", []))
        found = (self.get(key) for key in keys if key.endswith(f"/{name}"))
        return list(filter(None, found)), int(response["header"]["revision"])

    def get(self, key: str) -> KeyValue | None:
        return next(iter(self.range(key)[0]), None)

    def create(self, key: str, value: bytes) -> int | None:
        """Create the key and return the revision, or None if it exists."""
        compare = {"key": _b64(key), "target": "CREATE", "result": "EQUAL", "create_revision": "0"}
        return self._put(key, value, [compare])

    def update(self, key: str, value: bytes, revision: int) -> int | None:
        """Update the key and return the revision, or None if it changed after `revision`."""
        compare = {"key": _b64(key), "target": "MOD", "result": "EQUAL", "mod_revision": str(revision)}
        return self._put(key, value, [compare])

    def delete(self, key: str, revision: int) -> bool:
        """Delete the key. Returns False if it is missing or changed after `revision`."""
        compare = {"key": _b64(key), "target": "MOD", "result": "EQUAL", "mod_revision": str(revision)}
        delete = {"request_delete_range": {"key": _b64(key)}}
        return bool(self._call("/v3/kv/txn", {"compare": [compare], "success": [delete]}).get("succeeded"))

    def watch(self, key: str, since: int, *, prefix: bool, timeout_s: float) -> Iterator[Change]:
        """Yield changes from revision `since`, until none arrives for `timeout_s`."""
        request = _range(key, prefix) | {"start_revision": str(since), "prev_kv": True}
        self._call("/v3/kv/range", _range(key, False))  # finds a reachable member
        connection = self._connection(self._last_reachable, timeout_s)
        try:
            connection.request("POST", "/v3/watch", json.dumps({"create_request": request}))
            response = connection.getresponse()
            while line := response.readline():
                yield from _changes(json.loads(line))
        except TimeoutError:
            return
        except OSError as error:
            raise StoreUnavailableError(str(error)) from error
        finally:
            connection.close()

    def _put(self, key: str, value: bytes, compare: list[dict[str, str]]) -> int | None:
        put = {"request_put": {"key": _b64(key), "value": base64.b64encode(value).decode()}}
        response = self._call("/v3/kv/txn", {"compare": compare, "success": [put]})
        return int(response["header"]["revision"]) if response.get("succeeded") else None

    def _call(self, path: str, request: dict[str, Any]) -> dict[str, Any]:
        """Try the cached connection, which may have closed, then a new connection to each member."""
        try:
            cached = self._idle.pop()
        except IndexError:
            cached = None
        last_error: Exception = StoreUnavailableError("no etcd members are configured")
        for member in ([cached[0]] if cached else []) + list(self._members):
            connection, cached = (cached[1] if cached else self._connection(member, TIMEOUT_S)), None
            try:
                connection.request("POST", path, json.dumps(request))
                response = connection.getresponse()
                body = json.loads(response.read())
            except (OSError, http.client.HTTPException, ValueError) as error:
                last_error = error
                continue
            if response.status == http.HTTPStatus.OK:
                self._last_reachable = member
                self._idle.append((member, connection))
                return dict(body)
            last_error = StoreUnavailableError(str(body.get("message", body)))
        raise StoreUnavailableError(str(last_error)) from last_error

    def _connection(self, member: _Member, timeout_s: float) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(*member, timeout=timeout_s, context=self._context)


def _range(key: str, prefix: bool) -> dict[str, Any]:
    end = key[:-1] + chr(ord(key[-1]) + 1)
    return {"key": _b64(key)} | ({"range_end": _b64(end)} if prefix else {})


def _b64(key: str) -> str:
    return base64.b64encode(key.encode()).decode()


def _stored(pair: dict[str, str]) -> KeyValue:
    decode = base64.b64decode
    return KeyValue(decode(pair["key"]).decode(), decode(pair.get("value", "")), int(pair["mod_revision"]))


def _changes(line: dict[str, Any]) -> Iterator[Change]:
    result = line.get("result", {})
    if result.get("compact_revision") or result.get("canceled") or "error" in line:
        raise CompactedError(str(line))
    for event in result.get("events", []):
        pair = event["kv"]
        if event.get("type") == "DELETE":
            before = base64.b64decode(event.get("prev_kv", {}).get("value", ""))
            deleted = KeyValue(base64.b64decode(pair["key"]).decode(), before, int(pair["mod_revision"]))
            yield Change("DELETED", deleted)
        else:
            yield Change("ADDED" if pair["create_revision"] == pair["mod_revision"] else "MODIFIED", _stored(pair))
