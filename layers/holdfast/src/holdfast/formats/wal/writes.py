"""An index of the writes that a run's entries attempt. Whether one succeeded depends on the data that it met.

Kubernetes writes one key at a time, on condition of that key's revision. So its requests show much about a database
even without it.
"""

from collections import defaultdict
from copy import copy
from typing import NamedTuple, Self

from holdfast.formats.wal import requests
from holdfast.formats.wal.log import Run
from holdfast.formats.wal.requests import (
    Alarm,
    Authentication,
    Delete,
    Grant,
    Put,
    Read,
    Revoke,
    Span,
    Transaction,
    UnknownRequestError,
)

# How kube-apiserver's protobuf envelope starts, and the two empty fields with which it ends.
_ENVELOPE_START, _ENVELOPE_END = b"k8s\0", b"\x1a\0\x22\0"


class Write(NamedTuple):
    """`digest` is None for a deletion. A plain write is alone in its entry, and has at most one of the conditions."""

    entry: int
    key: bytes
    digest: int | None
    lease: int = 0
    if_modified: int | None = None  # 0: the key must not exist
    if_version: int | None = None
    is_plain: bool = True

    @property
    def is_unconditional(self) -> bool:
        return self.is_plain and self.if_modified is None and self.if_version is None


def digest_of(key: bytes, value: bytes) -> int:
    """Return 64 bits that are valid within this process."""
    return hash((key, value))


class Writes:
    """The lists are in the order of the log. `is_plain` if all writes are, and every request is known."""

    def __init__(self, run: Run) -> None:
        self.run, self.is_plain = run, True
        self.by_key: defaultdict[bytes, list[Write]] = defaultdict(list)
        self.by_digest: dict[int, Write | None] = {}  # None if several puts have the same key and value
        self.kept_values: set[bytes] = set()  # the keys of puts that have no value of their own
        self.ranges: list[tuple[int, Span]] = []  # deletions of several keys
        self.grants: dict[int, tuple[int, int]] = {}  # the entry and the TTL of each lease's last grant
        self.revocations: list[tuple[int, int]] = []
        self.alarms: list[tuple[int, Alarm]] = []
        self.switches_authentication = False
        self._envelope_ends: set[bool] = set()
        for index in range(run.first, run.last + 1):
            try:
                self._add(index, run.request(index))
            except UnknownRequestError:
                self.is_plain = False

    def with_doubted_deletions(self) -> Self:
        """Return a copy from which no unconditional deletion is inferred, whether of a key, a range or a lease."""

        def doubt(write: Write) -> Write:
            return write._replace(is_plain=False) if write.digest is None and write.is_unconditional else write

        doubted = copy(self)
        doubted.ranges, doubted.revocations, doubted.is_plain = [], [], False
        doubted.by_key = defaultdict(list, {key: [*map(doubt, writes)] for key, writes in self.by_key.items()})
        return doubted

    def is_torn(self, value: bytes) -> bool:
        """Return whether a value lacks the end that all Kubernetes objects in the log have."""
        return value.startswith(_ENVELOPE_START) and not value.endswith(_ENVELOPE_END) and self._envelope_ends == {True}

    def value_of(self, write: Write) -> bytes:
        request = self.run.request(write.entry)
        operations = request.possible() if isinstance(request, Transaction) else ()
        puts = (each for each in operations if isinstance(each, Put))
        return next(each.value for each in puts if digest_of(each.key, each.value) == write.digest)

    def _add(self, index: int, request: requests.Request) -> None:
        match request:
            case Transaction():
                self._add_transaction(index, request)
            case Grant(lease, ttl):
                self.grants[lease] = index, ttl
            case Revoke(lease):
                self.revocations.append((index, lease))
            case Alarm():
                self.alarms.append((index, request))
            case Authentication():
                self.switches_authentication, self.is_plain = True, False

    def _add_transaction(self, index: int, request: Transaction) -> None:
        operations = [each for each in request.possible() if not isinstance(each, Read)]
        is_plain = len(operations) == 1 and _is_plain(request, operations[0])
        operands = {each.target: each.operand for each in request.comparisons if isinstance(each.operand, int)}
        conditions = operands.get(requests.MODIFIED), operands.get(requests.VERSION), is_plain
        for each in operations:
            self.is_plain &= is_plain
            if isinstance(each, Put):
                digest = digest_of(each.key, each.value)
                write = Write(index, each.key, digest, each.lease, *conditions)
                self.by_key[each.key].append(write)
                self.by_digest[digest] = None if digest in self.by_digest else write
                if each.keeps_value:
                    self.kept_values.add(each.key)
                if each.value.startswith(_ENVELOPE_START):
                    self._envelope_ends.add(each.value.endswith(_ENVELOPE_END))
            elif not each.span.end:
                self.by_key[each.span.key].append(Write(index, each.span.key, None, 0, *conditions))
            elif is_plain:
                self.ranges.append((index, each.span))


def _is_plain(request: Transaction, operation: Put | Delete) -> bool:
    if request.success != (operation,) or len(request.comparisons) > 1:
        return False
    if isinstance(operation, Put) and (operation.keeps_value or operation.keeps_lease):
        return False
    span = Span(operation.key, b"") if isinstance(operation, Put) else operation.span
    return all(
        each.span == span
        and not span.end
        and each.relation == 0
        and each.target in (requests.MODIFIED, requests.VERSION)
        for each in request.comparisons
    )
