"""Iterate over a database's live keys and values, holding one page and a few bytes per key in memory."""

from collections.abc import Iterator
from typing import NamedTuple

from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.record import TOMBSTONE_KEY_BYTES, invalid_record, is_revision_key, read_key_value
from holdfast.formats.snapshot.seen import SeenKeys
from holdfast.formats.snapshot.source import PageSource


class LiveKey(NamedTuple):
    """A live key. `offset` is the value's position in the database, or None in an inline bucket."""

    key: bytes
    revision: int
    value: bytes
    offset: int | None


def live_keys(source: PageSource) -> Iterator[LiveKey]:
    """Yield the live keys, newest first. Raises DamagedError for an invalid page or record."""
    is_new = SeenKeys().add
    bolt = BoltFile(source)
    for data, elements in bolt.leaves(b"key"):
        position = bolt.position_of(data)
        for revision, start, end in reversed(elements):
            if not is_revision_key(revision):
                raise invalid_record(f"{revision[:24].hex()} is not a valid revision")
            key, mod_revision, value_start, value_end = read_key_value(data, start, end)
            # A restore with a revision bump leaves an empty record, whose key is ""; see keyspace.py.
            if key and is_new(key) and len(revision) != TOMBSTONE_KEY_BYTES:
                offset = position + value_start if position else None
                yield LiveKey(key, mod_revision, data[value_start:value_end], offset)
