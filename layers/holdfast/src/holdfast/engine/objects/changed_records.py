"""Find the live keys that differ between two databases without an index, in one pass over both.

Both list their records by revision, and two snapshots of a cluster share nearly all of them. A shared record is only
compared: it is not parsed, hashed or sorted.
"""

from array import array
from collections.abc import Iterator
from dataclasses import dataclass, field

from holdfast.engine.objects.index import Entry, digest_of
from holdfast.etcd.format.bolt import BoltFile
from holdfast.etcd.format.page import HEADER
from holdfast.etcd.format.record import TOMBSTONE_KEY_BYTES, main_revision, read_key_value
from holdfast.etcd.format.source import PageSource

# A record's revision, its message, and the message's position in the database (0 in an inline bucket).
type _Record = tuple[bytes, bytes, int]

_END: _Record = (b"", b"", 0)
_OLD, _NEW = 0, 1


@dataclass(slots=True)
class _Candidate:
    """A key with a record that only one database has, and its newest entry in each (None if it is deleted)."""

    shared_before: int  # the number of shared records that are newer
    entries: dict[int, Entry | None] = field(default_factory=dict)

    def add(self, side: int, record: _Record) -> None:
        if side not in self.entries:
            self.entries[side] = _entry(record)


def changed_entries(old: PageSource, new: PageSource) -> Iterator[tuple[Entry | None, Entry | None]]:
    """Yield the old and new entry of each key whose revision or value differs, unsorted. Raises DamagedError."""
    candidates: dict[bytes, _Candidate] = {}
    shared = array("q")  # the hashes of the shared records' keys; seen.py explains why hashes suffice
    streams = _records(old), _records(new)
    before, after = next(streams[_OLD], _END), next(streams[_NEW], _END)
    while before is not _END or after is not _END:
        if before[0] == after[0] and before[1] == after[1]:
            key = _key(before[1])
            shared.append(hash(key))
            if key in candidates:
                candidates[key].add(_OLD, before)
                candidates[key].add(_NEW, after)
            before, after = next(streams[_OLD], _END), next(streams[_NEW], _END)
        elif before[0] > after[0]:
            candidates.setdefault(_key(before[1]), _Candidate(len(shared))).add(_OLD, before)
            before = next(streams[_OLD], _END)
        else:
            candidates.setdefault(_key(after[1]), _Candidate(len(shared))).add(_NEW, after)
            after = next(streams[_NEW], _END)
    candidates.pop(b"", None)  # left by a restore with a revision bump
    by_hash = {hash(key): candidate for key, candidate in candidates.items()}
    for position, key_hash in enumerate(shared):
        # A key whose newest record is shared has not changed: compaction removed an older one.
        if key_hash in by_hash and position < by_hash[key_hash].shared_before:
            del by_hash[key_hash]
    for candidate in by_hash.values():
        first, second = candidate.entries.get(_OLD), candidate.entries.get(_NEW)
        if (first and first[:-1]) != (second and second[:-1]):
            yield first, second


def _records(source: PageSource) -> Iterator[_Record]:
    """Yield a database's records, newest first."""
    bolt = BoltFile(source)
    for page, elements in bolt.leaves(b"key"):
        position = HEADER.unpack_from(page)[0] * bolt.meta.page_size
        for revision, start, end in reversed(elements):
            yield revision, page[start:end], position and position + start


def _key(message: bytes) -> bytes:
    """Return a record's key. etcd writes it first, with a one-byte length if it is shorter than 128 bytes."""
    if len(message) > 2 and message[0] == 0x0A and message[1] < 0x80:
        return message[2 : 2 + message[1]]
    return read_key_value(message, 0, len(message))[0]


def _entry(record: _Record) -> Entry | None:
    revision, message, position = record
    main_revision(revision)  # raises if it is malformed
    key, mod_revision, start, end = read_key_value(message, 0, len(message))
    if len(revision) == TOMBSTONE_KEY_BYTES:
        return None
    return Entry(key, mod_revision, end - start, digest_of(message[start:end]), position and position + start)
