"""The checksum of a database's live records, for a database that exists only as a stream of records."""

from collections.abc import Iterable
from typing import NamedTuple

from holdfast.formats.snapshot.crc import BackwardCrc32c
from holdfast.formats.snapshot.record import TOMBSTONE_KEY_BYTES
from holdfast.formats.snapshot.writer import Record


class LiveChecksum(NamedTuple):
    """The same as `live_keys` and `living_crc` of a `DatabaseSummary`."""

    keys: int
    crc: int


def live_checksum(records: Iterable[Record]) -> LiveChecksum:
    """Hash the result of `merged_records`, without its tombstones and the empty record that a revision bump leaves."""
    keys, crc = 0, BackwardCrc32c()
    for position, data in records:
        if data and len(position) != TOMBSTONE_KEY_BYTES:
            keys += 1
            crc.prepend(position + data)
    crc.prepend(b"key")
    return LiveChecksum(keys, crc.finish())
