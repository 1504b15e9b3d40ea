"""The objects of a database on disk, for workloads/rules. A kind is indexed only when the selection first reads it.

A cluster may have a million reports or certificates that no rule needs. Until then, such a key takes its own length and
24 bytes; an indexed one takes about 250 bytes more. The records that differ between two states are found by their
fingerprints, and only those are indexed.
"""

import struct
from array import array
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import count
from sys import intern

from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.key_names import key_label
from holdfast.formats.snapshot.live import live_keys
from holdfast.formats.snapshot.source import PageSource
from holdfast.objects.snapshot import Snapshot
from holdfast.restore.impact.rules.access import BINDINGS
from holdfast.restore.workloads.rules.records import DoubtError, Records

# Two states at these limits fit into the function's 1,769 MB. Kubernetes itself supports 150,000 pods.
MAX_INDEXED, MAX_PODS = 1_200_000, 150_000
_ITEMS_PER_CHECK = 256
# The value's offset and length, and the length of the key that follows.
_PLACE = struct.Struct("<QII")


class StoredRecords(Records):
    """Raises DoubtError beyond the limits. `check` raises when the time is up."""

    def __init__(self, source: PageSource, check: Callable[[], None]) -> None:
        self.source, self._parse, self._check = source, Snapshot(source).parse_key, check
        self._reads = timed(count(), check)
        self._places = defaultdict[str, bytearray](bytearray)
        self._inline: dict[bytes, bytes] = {}  # the values of a tiny database have no offset
        self._indexes: dict[str, dict[ParsedKey, int]] = {}
        self._fingerprints = defaultdict[str, "array[int]"](partial(array, "q"))  # in the order of the places
        self._changed: dict[ParsedKey, int | None] = {}  # None if only the other state has the key
        encryption_keys, revisions = set(), {}
        for each in timed(live_keys(source), check):
            if (key := self._parse(each.key)) is None or key.resource in ("events", "masterleases"):
                continue
            self._places[key.resource] += _PLACE.pack(each.offset or 0, len(each.value), len(each.key)) + each.key
            self._fingerprints[key.resource].append(hash((each.key, each.value)))
            if not each.offset:
                self._inline[each.key] = each.value
            if key.resource in BINDINGS:
                revisions[key] = each.revision
            if label := key_label(each.value):
                encryption_keys.add(label)
        super().__init__({}, self._value, encryption_keys, revisions)

    def __contains__(self, key: ParsedKey) -> bool:
        return self._position(key) is not None

    @property
    def resources(self) -> set[str]:
        return set(self._places)

    def keys_of(self, resource: str) -> list[ParsedKey]:
        return list(self._index(resource))

    def changed_keys(self, other: Records, resource: str, limit: int) -> list[ParsedKey] | None:
        if not isinstance(other, StoredRecords):
            return super().changed_keys(other, resource, limit)
        own, others = self._unlike(other, resource, limit), other._unlike(self, resource, limit)
        if len(keys := sorted(own.keys() | others.keys())) > limit:
            return None
        for records, positions in ((self, own), (other, others)):
            if resource not in records._indexes:
                records._changed |= {key: positions.get(key) for key in keys}
        return keys

    def _unlike(self, other: "StoredRecords", resource: str, limit: int) -> dict[ParsedKey, int]:
        """Return the positions of the records that the other state lacks in this form. Stop after `limit` + 1."""
        own, others = self._fingerprints[resource], other._fingerprints[resource]
        if own == others:
            return {}
        known, found = set(others), dict[ParsedKey, int]()
        for fingerprint, (stored_key, position) in zip(own, timed(self._walk(resource), self._check), strict=True):
            if fingerprint not in known and (key := self._interned(stored_key)):
                found[key] = position
                if len(found) > limit:
                    break
        return found

    def digest(self, key: ParsedKey) -> object:
        return self._value(key) if key in self else None

    def stored_key(self, key: ParsedKey) -> bytes:
        return self._place_of(key)[2]

    def _value(self, key: ParsedKey) -> bytes:
        next(self._reads)
        offset, length, stored_key = self._place_of(key)
        return self.source.read(offset, length) if offset else self._inline[stored_key]

    def _position(self, key: ParsedKey) -> int | None:
        return self._changed[key] if key in self._changed else self._index(key.resource).get(key)

    def _place_of(self, key: ParsedKey) -> tuple[int, int, bytes]:
        if (position := self._position(key)) is None:
            raise KeyError(key)
        return self._place(key.resource, position)

    def _place(self, resource: str, position: int) -> tuple[int, int, bytes]:
        offset, length, key_length = _PLACE.unpack_from(self._places[resource], position)
        start = position + _PLACE.size
        return offset, length, bytes(self._places[resource][start : start + key_length])

    def _index(self, resource: str) -> dict[ParsedKey, int]:
        if resource not in self._indexes:
            entries = sorted(timed(self._entries(resource), self._check))
            if len(index := dict(entries)) < len(entries):
                raise DoubtError("this etcd holds more than one cluster")
            self._indexes[resource] = index
        return self._indexes[resource]

    def _entries(self, resource: str) -> Iterator[tuple[ParsedKey, int]]:
        room = MAX_PODS if resource == "pods" else MAX_INDEXED - sum(map(len, self._indexes.values()))
        for number, (stored_key, position) in enumerate(self._walk(resource), start=1):
            if number > room:
                raise DoubtError(f"the cluster has too many {resource} for the function's memory")
            if key := self._interned(stored_key):
                yield key, position

    def _walk(self, resource: str) -> Iterator[tuple[bytes, int]]:
        position, end = 0, len(self._places.get(resource, b""))
        while position < end:
            stored_key = self._place(resource, position)[2]
            yield stored_key, position
            position += _PLACE.size + len(stored_key)

    def _interned(self, stored_key: bytes) -> ParsedKey | None:
        key = self._parse(stored_key)
        return key and ParsedKey(intern(key.resource), intern(key.namespace), key.name)


def timed[T](items: Iterable[T], check: Callable[[], None]) -> Iterator[T]:
    """Call `check` now and then while the items are consumed."""
    for number, each in enumerate(items, start=1):
        if number % _ITEMS_PER_CHECK == 0:
            check()
        yield each
