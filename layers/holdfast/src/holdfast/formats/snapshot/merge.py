"""Merge a snapshot and the events that followed it into the snapshot of a later revision.

The merge makes one pass from the newest event to the oldest record of the base, and keeps the first record that it sees
of each key. It needs about 16 bytes of memory per key. Replaying the events into an etcd would be far slower, and that
etcd would expire leases meanwhile, which shifts its revisions.

Keys, values, versions and leases are exact; a lease's time to live starts again. etcd does not report changes to its
own users and roles, so those are the backup's.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import BinaryIO

from holdfast.errors import DamagedError
from holdfast.formats.snapshot.bolt import BoltFile
from holdfast.formats.snapshot.events import Event, record_key, revision_key
from holdfast.formats.snapshot.head import read_head
from holdfast.formats.snapshot.record import TOMBSTONE_KEY_BYTES
from holdfast.formats.snapshot.seen import SeenKeys
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.snapshot.writer import DatabasePages, Record, write_pages


class ForeignBaseError(DamagedError):
    """The base is from another history than the log."""


def merge(
    file: BinaryIO, base: PageSource, events: Iterable[Event], *, revision: int, lease_ttls: Mapping[int, int]
) -> None:
    """Write the snapshot of `revision`. Raises the same errors as `merged_records`."""
    write_pages(file, merged_pages(base, events, revision, lease_ttls))


def merged_pages(
    base: PageSource, events: Iterable[Event], revision: int, lease_ttls: Mapping[int, int]
) -> DatabasePages:
    """Return the database of `revision`. The merge runs, and raises its errors, while the pages are read."""
    return DatabasePages(merged_records(base, events, revision), revision=revision, lease_ttls=lease_ttls, base=base)


def merged_records(base: PageSource, events: Iterable[Event], revision: int, *, bumped_to: int = 0) -> Iterator[Record]:
    """Yield the live records at `revision`, newest first, and the tombstones of that revision.

    `etcdutl` bumps the revision from the last record, so those tombstones must stay.

    `events` are newest first, from `revision` down to the one after the base's. If they go on to the base's own
    revision, they prove that the base and the log come from the same history. Raises DamagedError `log_mismatch` if
    they do not, or if a revision is missing. `bumped_to` is the revision to which a restore raised the base's.
    """
    base_revision = read_head(base).revision
    is_new = SeenKeys().add
    overlap: set[Record] = set()
    deleted_keys: set[bytes] = set()
    lowest = revision + 1
    for event in events:
        number, _, deleted, data = event
        if number != lowest and number != lowest - 1:
            raise _mismatch(f"the log has revision {number} in place of {lowest - 1}")
        lowest = number
        if number < base_revision:
            break
        if number == base_revision and deleted:
            deleted_keys.add(record_key(data))
        elif number == base_revision:
            overlap.add(event.record)
        elif is_new(record_key(data)) and (not deleted or number == revision):
            yield event.record
    if not lowest - 1 <= max(base_revision, bumped_to) <= revision:
        raise _mismatch(f"the base is at revision {base_revision}, but the log covers {lowest} to {revision}")
    compared = lowest <= base_revision
    last, target = revision_key(base_revision), revision_key(revision)
    found: set[Record] = set()
    tombstones: set[bytes] = set()  # a compaction may have dropped them
    for data, elements in BoltFile(base).leaves(b"key"):
        for position, start, end in reversed(elements):
            value = data[start:end]
            deleted = len(position) == TOMBSTONE_KEY_BYTES
            if position >= last and deleted:
                tombstones.add(record_key(value))
            elif position >= last:
                found.add((position, value))
            if is_new(record_key(value)) and (not deleted or position >= target):
                yield position, value
    if compared and (found != overlap or not tombstones <= deleted_keys):
        raise _mismatch(f"the base and the log disagree about revision {base_revision}", ForeignBaseError)


def _mismatch(reason: str, kind: type[DamagedError] = DamagedError) -> DamagedError:
    return kind(
        "log_mismatch",
        reason,
        hint="Use a backup, or a point in another range. To list the ranges: holdfast timeline CLUSTER",
    )
