"""The objects of a database on disk, for planning/running. A kind is indexed only when the selection first reads it.

A cluster may have a million reports or certificates that no rule needs. Until then, such a key takes its own length and
16 bytes; an indexed one takes about 250 bytes more.
"""

import struct
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from itertools import count
from sys import intern

from holdfast.engine.objects.snapshot import Snapshot
from holdfast.etcd.format.live import live_keys
from holdfast.etcd.format.source import PageSource
from holdfast.objects.etcd_key import ParsedKey
from holdfast.objects.key_names import key_label
from holdfast.planning.running.records import DoubtError, Records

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
        encryption_keys = set()
        for each in timed(live_keys(source), check):
            if (key := self._parse(each.key)) is None or key.resource in ("events", "masterleases"):
                continue
            self._places[key.resource] += _PLACE.pack(each.offset or 0, len(each.value), len(each.key)) + each.key
            if not each.offset:
                self._inline[each.key] = each.value
            if label := key_label(each.value):
                encryption_keys.add(label)
        super().__init__({}, self._value, encryption_keys)

    def __contains__(self, key: ParsedKey) -> bool:
        return key in self._index(key.resource)

    @property
    def resources(self) -> set[str]:
        return set(self._places)

    def keys_of(self, resource: str) -> list[ParsedKey]:
        return list(self._index(resource))

    def digest(self, key: ParsedKey) -> object:
        return self._value(key) if key in self else None

    def stored_key(self, key: ParsedKey) -> bytes:
        return self._place(key.resource, self._index(key.resource)[key])[2]

    def _value(self, key: ParsedKey) -> bytes:
        next(self._reads)
        offset, length, stored_key = self._place(key.resource, self._index(key.resource)[key])
        return self.source.read(offset, length) if offset else self._inline[stored_key]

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
        position, end = 0, len(self._places.get(resource, b""))
        for number in count(1):
            if position == end:
                return
            if number > room:
                raise DoubtError(f"the cluster has too many {resource} for the function's memory")
            stored_key = self._place(resource, position)[2]
            if key := self._parse(stored_key):
                yield ParsedKey(intern(resource), intern(key.namespace), key.name), position
            position += _PLACE.size + len(stored_key)


def timed[T](items: Iterable[T], check: Callable[[], None]) -> Iterator[T]:
    """Call `check` now and then while the items are consumed."""
    for number, each in enumerate(items, start=1):
        if number % _ITEMS_PER_CHECK == 0:
            check()
        yield each
