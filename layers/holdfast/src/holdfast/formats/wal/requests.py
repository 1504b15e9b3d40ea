"""The requests in the entries of a log, as far as they bear on keys, leases, alarms, members, users and the version.

(Source: etcd `api/etcdserverpb/raft_internal.proto` and `rpc.proto`.)
"""

import builtins
from collections.abc import Iterator, Set
from typing import NamedTuple

from holdfast.errors import DamagedError
from holdfast.formats.kubernetes.wire import fields

NOSPACE = 1
VERSION, CREATED, MODIFIED, VALUE, LEASE = range(5)  # what a comparison looks at
LESS = 2  # one of a comparison's relations
_MAX_DEPTH = 64
_HEADER_FIELDS = (1, 100)
# A range, a lease's checkpoint, `auth status`, a member's name, and the state of a downgrade.
_WITHOUT_EFFECT = (3, 11, 1013, 1301, 1302)
# A login, and the requests about users and roles. They change no key, and matter only while authentication is enabled.
_USERS_AND_ROLES = (1012, *range(1100, 1108), *range(1200, 1205))
_USER_QUERIES = (1012, 1102, 1106, 1107, 1202)
_GRANT_ROLE = 1104
_AUTHENTICATION = {1000: True, 1011: False}  # whether it is to be enabled
_REMOVE_NODE, _UPDATE_NODE = 1, 2


class UnknownRequestError(Exception):
    """What etcd made of a request cannot be known. The message is a noun phrase."""


class Span(NamedTuple):
    """One key if `end` is empty. An `end` of one zero byte has no limit."""

    key: bytes
    end: bytes

    def has(self, key: bytes) -> bool:
        return key >= self.key and (self.end == b"\0" or key < self.end) if self.end else key == self.key


class Put(NamedTuple):
    key: bytes
    value: bytes
    lease: int
    keeps_value: bool
    keeps_lease: bool


class Delete(NamedTuple):
    span: Span


class Read(NamedTuple):
    revision: int


class Comparison(NamedTuple):
    """`relation` is 0 for equal, 1 for greater, 2 for less and 3 for unequal."""

    span: Span
    target: int
    relation: int
    operand: int | bytes


class Transaction(NamedTuple):
    """A put or a deletion by itself is a transaction without comparisons."""

    comparisons: tuple[Comparison, ...]
    success: "tuple[Operation, ...]"
    failure: "tuple[Operation, ...]" = ()

    def possible(self) -> "Iterator[Put | Delete | Read]":
        """Yield the operations of all branches."""
        for each in (*self.success, *self.failure):
            yield from each.possible() if isinstance(each, Transaction) else (each,)


class Grant(NamedTuple):
    lease: int
    ttl: int


class Revoke(NamedTuple):
    lease: int


class Alarm(NamedTuple):
    member_id: int
    kind: int
    is_raised: bool


class Compact(NamedTuple):
    revision: int


class MemberChange(NamedTuple):
    member_id: int
    is_added: bool


class ClusterVersion(NamedTuple):
    version: bytes


class UserChange(NamedTuple):
    """A request to change etcd's own users or roles. It `grants_root` if it gives that role to the user root."""

    grants_root: bool


class Authentication(NamedTuple):
    is_enabled: bool


type Operation = Put | Delete | Read | Transaction
type Request = (
    Transaction | Grant | Revoke | Alarm | Compact | MemberChange | ClusterVersion | UserChange | Authentication | None
)


class Message:
    """The fields of a protobuf message. Raises UnknownRequestError if it is malformed or has unknown fields."""

    __slots__ = ("_fields", "values")

    def __init__(self, data: builtins.bytes, known: Set[int] | None = None) -> None:
        try:
            self._fields = list(fields(data))
        except DamagedError as error:
            raise UnknownRequestError(f"a malformed message ({error.message})") from error
        self.values = dict(self._fields)
        if known is not None and not self.values.keys() <= known:
            raise UnknownRequestError(f"a message with the unknown field {min(self.values.keys() - known)}")

    def number(self, field: int) -> int:
        if not isinstance(value := self.values.get(field, 0), int):
            raise UnknownRequestError(f"a message whose field {field} is not a number")
        return value

    def bytes(self, field: int) -> builtins.bytes:
        if not isinstance(value := self.values.get(field, b""), builtins.bytes):
            raise UnknownRequestError(f"a message whose field {field} is a number")
        return value

    def repeated(self, field: int) -> list[builtins.bytes]:
        return [value for number, value in self._fields if number == field and isinstance(value, builtins.bytes)]


def signed(number: int) -> int:
    return number - (1 << 64) if number >> 63 else number


def parse_request(entry_type: int, data: bytes) -> Request:
    """Return the request in an entry, or None if it has no effect here. Raises UnknownRequestError."""
    message = Message(data)
    if entry_type == 1:
        change = message.number(2)
        return None if change == _UPDATE_NODE else MemberChange(message.number(3), change != _REMOVE_NODE)
    if entry_type != 0:
        raise UnknownRequestError(f"an entry of type {entry_type}")
    if 2 in message.values:  # the v2 store, where etcd before 3.6 keeps members' names and the version
        return ClusterVersion(message.bytes(4)) if message.values.get(3) == b"/0/version" else None
    kinds = [kind for kind in message.values if kind not in _HEADER_FIELDS]
    if len(kinds) > 1:
        raise UnknownRequestError("several requests in one")
    return _request(kinds[0], message.bytes(kinds[0])) if kinds else None


def _request(kind: int, data: bytes) -> Request:
    if kind in (4, 5):
        return Transaction((), (_put(data) if kind == 4 else _delete(data),))
    if kind == 6:
        return _transaction(data, 0)
    if kind == 7:
        return Compact(signed(Message(data, {1, 2}).number(1)))
    if kind == 8:
        grant = Message(data, {1, 2})
        return Grant(grant.number(2), signed(grant.number(1)))
    if kind == 9:
        return Revoke(Message(data, {1}).number(1))
    if kind == 10:
        alarm = Message(data, {1, 2, 3})
        is_change = alarm.number(1) and alarm.number(3)
        return Alarm(alarm.number(2), alarm.number(3), alarm.number(1) == 1) if is_change else None
    if kind == 1300:
        return ClusterVersion(Message(data).bytes(1))
    return None if kind in _WITHOUT_EFFECT else _access_request(kind, data)


def _access_request(kind: int, data: bytes) -> Request:
    if kind in _USER_QUERIES:
        return None
    if kind == _GRANT_ROLE:
        grant = Message(data)
        return UserChange(grants_root=grant.bytes(1) == grant.bytes(2) == b"root")
    if kind in _USERS_AND_ROLES:
        return UserChange(grants_root=False)
    if kind in _AUTHENTICATION:
        return Authentication(_AUTHENTICATION[kind])
    raise UnknownRequestError(f"a request of type {kind}")


def _put(data: bytes) -> Put:
    put = Message(data, {1, 2, 3, 4, 5, 6})
    return Put(put.bytes(1), put.bytes(2), put.number(3), bool(put.number(5)), bool(put.number(6)))


def _delete(data: bytes) -> Delete:
    deletion = Message(data, {1, 2, 3})
    return Delete(Span(deletion.bytes(1), deletion.bytes(2)))


def _transaction(data: bytes, depth: int) -> Transaction:
    if depth > _MAX_DEPTH:
        raise UnknownRequestError(f"transactions that are nested more than {_MAX_DEPTH} levels deep")
    message = Message(data, {1, 2, 3})
    return Transaction(
        tuple(map(_comparison, message.repeated(1))),
        tuple(_operation(each, depth) for each in message.repeated(2)),
        tuple(_operation(each, depth) for each in message.repeated(3)),
    )


def _comparison(data: bytes) -> Comparison:
    message = Message(data, {1, 2, 3, 4, 5, 6, 7, 8, 64})
    relation, target = message.number(1), message.number(2)
    if relation > 3 or target > LEASE:
        raise UnknownRequestError("a comparison of an unknown kind")
    operand = message.bytes(4 + target) if target == VALUE else signed(message.number(4 + target))
    return Comparison(Span(message.bytes(3), message.bytes(64)), target, relation, operand)


def _operation(data: bytes, depth: int) -> Operation:
    message = Message(data, {1, 2, 3, 4})
    if 2 in message.values:
        return _put(message.bytes(2))
    if 3 in message.values:
        return _delete(message.bytes(3))
    if 4 in message.values:
        return _transaction(message.bytes(4), depth + 1)
    return Read(signed(Message(message.bytes(1)).number(4)))
