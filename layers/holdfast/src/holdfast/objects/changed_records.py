"""Find the live keys that differ between two databases without an index, in one pass over both.

Both list their records by revision, and two snapshots of a cluster share nearly all of them. A shared record is only
compared: it is not parsed, hashed or sorted.
"""

from array import array
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.page import HEADER, LeafElement
from holdfast.formats.snapshot.record import TOMBSTONE_KEY_BYTES, main_revision, read_key_value
from holdfast.formats.snapshot.seen import SeenKeys
from holdfast.formats.snapshot.source import PageSource
from holdfast.objects.index import Entry, digest_of

_PAGE_ID_BYTES = 8
_OLD, _NEW = 0, 1


class _Cursor:
    """Walks a database's records, newest first. `elements` are those left in the current leaf, `page`."""

    def __init__(self, source: PageSource) -> None:
        self._bolt = BoltFile(source)
        self._leaves = (leaf for leaf in self._bolt.leaves(b"key") if leaf[1])
        self.next_leaf()

    def next_leaf(self) -> None:
        self.page, self.elements = next(self._leaves, (b"", list[LeafElement]()))

    def advance(self) -> None:
        self.elements.pop()
        if not self.elements:
            self.next_leaf()

    def record(self) -> tuple[bytes, bytes]:
        """Return the current revision and message, which are empty at the end."""
        revision, start, end = self.elements[-1] if self.elements else (b"", 0, 0)
        return revision, self.page[start:end]

    def entry(self) -> Entry | None:
        """Return the current record's entry, or None for a deletion."""
        revision, start, end = self.elements[-1]
        main_revision(revision)  # raises if it is malformed
        key, mod_revision, start, end = read_key_value(self.page, start, end)
        if len(revision) == TOMBSTONE_KEY_BYTES:
            return None
        position = HEADER.unpack_from(self.page)[0] * self._bolt.meta.page_size  # 0 in an inline bucket
        return Entry(key, mod_revision, end - start, digest_of(self.page[start:end]), position and position + start)


@dataclass(slots=True)
class _Candidate:
    """A key with a record that only one database has, and its newest entry in each (None if it is deleted)."""

    shared_before: int  # the number of shared records that are newer
    entries: dict[int, Entry | None] = field(default_factory=dict)

    def add(self, side: int, cursor: _Cursor) -> None:
        if side not in self.entries:
            self.entries[side] = cursor.entry()


def changed_entries(
    old: PageSource, new: PageSource, on_identical: Callable[[list[bytes]], None] = lambda _: None
) -> Iterator[tuple[Entry | None, Entry | None]]:
    """Yield the old and new entry of each key whose revision or value differs, unsorted. Raises DamagedError.

    `on_identical` receives the other live keys, in batches.
    """
    is_new = SeenKeys().add
    candidates: dict[bytes, _Candidate] = {}
    shared = array("q")  # the hashes of the shared records' keys; seen.py explains why hashes suffice
    before, after = _Cursor(old), _Cursor(new)
    while before.elements or after.elements:
        if before.elements == after.elements and before.page[_PAGE_ID_BYTES:] == after.page[_PAGE_ID_BYTES:]:
            keys = _keys(before.page, before.elements)
            if candidates.keys().isdisjoint(keys):
                shared.extend(map(hash, keys))
                on_identical(_live_keys(keys, before.elements, is_new))
                before.next_leaf()
                after.next_leaf()
                continue
        first, second = before.record(), after.record()
        side, cursor = (_OLD, before) if first > second else (_NEW, after)
        (key,) = _keys(cursor.page, cursor.elements[-1:])
        if first == second:
            shared.append(hash(key))
            if key in candidates:
                candidates[key].add(_OLD, before)
                candidates[key].add(_NEW, after)
            else:
                on_identical(_live_keys([key], cursor.elements[-1:], is_new))
            before.advance()
        else:
            candidates.setdefault(key, _Candidate(len(shared))).add(side, cursor)
        cursor.advance()
    candidates.pop(b"", None)  # left by a restore with a revision bump
    by_hash = {hash(key): candidate for key, candidate in candidates.items()}
    for position, key_hash in enumerate(shared):
        # A key whose newest record is shared has not changed: compaction removed an older one.
        if key_hash in by_hash and position < by_hash[key_hash].shared_before:
            del by_hash[key_hash]
    for candidate in by_hash.values():
        was, now = candidate.entries.get(_OLD), candidate.entries.get(_NEW)
        if (was and (was.revision, was.digest)) != (now and (now.revision, now.digest)):
            yield was, now
        elif was:
            on_identical([was.key])


def _live_keys(keys: list[bytes], elements: list[LeafElement], is_new: Callable[[bytes], bool]) -> list[bytes]:
    """Return the keys whose newest record is among `elements` and is not a deletion."""
    records = zip(reversed(keys), reversed(elements), strict=True)
    return [key for key, element in records if is_new(key) and key and len(element[0]) != TOMBSTONE_KEY_BYTES]


def _keys(page: bytes, elements: list[LeafElement]) -> list[bytes]:
    """Return the records' keys. etcd writes the key first, with a one-byte length if it is shorter than 128 bytes."""
    return [
        page[start + 2 : start + 2 + size]
        if end - start > 2 and page[start] == 0x0A and (size := page[start + 1]) < 0x80
        else read_key_value(page, start, end)[0]
        for _, start, end in elements
    ]
