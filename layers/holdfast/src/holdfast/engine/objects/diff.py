"""Compare the objects of two snapshots. Only values whose revision or hash differs are read."""

import heapq
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import groupby
from operator import itemgetter
from tempfile import SpooledTemporaryFile
from typing import Any

from holdfast.engine.objects.changed_records import changed_entries
from holdfast.engine.objects.index import Entry, sort_key
from holdfast.engine.objects.listing import Undecrypted, UnreadableObject, describe
from holdfast.engine.objects.snapshot import Filter, Snapshot
from holdfast.errors import DamagedError
from holdfast.objects.difference import Manager, changed_fields, managers
from holdfast.objects.etcd_key import is_volatile, parse_etcd_key
from holdfast.objects.masking import masked_name
from holdfast.objects.stored import ListingEntry, StoredObject

SPOOL_BYTES = 16 * 1024 * 1024
_BOOKKEEPING = ("masterleases", "peerserverleases", "rangeallocations", "ranges")


@dataclass(frozen=True, slots=True)
class Change:
    """A difference in one object.

    `change` is one of "added", "removed", "recreated", "changed", "status" (only the status differs) or "touched" (only
    bookkeeping fields differ). `fields` are the paths that differ, or None if the object is encrypted. `by` are the
    field managers that wrote those fields.
    """

    change: str
    kind: str
    api_version: str
    namespace: str
    name: str
    fields: tuple[str, ...] | None = ()
    by: tuple[Manager, ...] = ()

    def __post_init__(self) -> None:
        object.__setattr__(self, "name", masked_name(self.kind, self.name))


@dataclass
class Comparison:
    """The changes, and what could not be compared.

    `other_keys` may differ, but hold nothing that can be compared as a Kubernetes object. `missing_namespaces` were
    selected, but are on neither side.
    """

    changes: list[Change] = field(default_factory=list)
    unreadable: list[UnreadableObject] = field(default_factory=list)
    other_keys: list[str] = field(default_factory=list)
    undecrypted: Undecrypted = field(default_factory=Undecrypted)
    missing_namespaces: list[str] = field(default_factory=list)

    @property
    def complete(self) -> bool:
        """Whether everything that was selected was compared."""
        return not (self.unreadable or self.other_keys or self.undecrypted.count or self.missing_namespaces)

    def add(self, change: Change, *, everything: bool) -> None:
        if everything or change.change not in ("status", "touched"):
            self.changes.append(change)

    def add_hidden(self, key: str) -> None:
        """Report an object that differs but cannot be matched against the selector, because it is encrypted."""
        self.unreadable.append(
            UnreadableObject(key, "it differs, but its labels are encrypted; compare without a selector")
        )

    def sort(self) -> None:
        self.changes.sort(key=lambda change: (change.namespace, change.kind, change.name))
        self.other_keys.sort()


@dataclass(frozen=True, slots=True)
class ChangedKey:
    key: bytes
    old: Entry | None
    new: Entry | None


def changed_keys(old: Snapshot, new: Snapshot, wanted: Filter, *, everything: bool) -> Iterator[ChangedKey]:
    """Yield the keys that differ, in the order of `sort_key`."""
    if old.index or new.index:
        pairs = _changed_pairs(old.entries(wanted), new.entries(wanted))
    else:
        pairs = changed_entries(old.source, new.source)
    changed = (ChangedKey(entry.key, before, after) for before, after in pairs if (entry := before or after))
    keyed = (((new if each.new else old).normalize(each.key), each) for each in changed)
    selected = (each for key, each in keyed if (everything or not _is_routine(key)) and wanted.may_match_key(key))
    return selected if old.index or new.index else iter(sorted(selected, key=lambda each: sort_key(each.key)))


def _changed_pairs(old: Iterator[Entry], new: Iterator[Entry]) -> Iterator[tuple[Entry | None, Entry | None]]:
    merged = heapq.merge(
        ((sort_key(entry.key), "old", entry) for entry in old), ((sort_key(entry.key), "new", entry) for entry in new)
    )
    for _, group in groupby(merged, itemgetter(0)):
        sides = {side: entry for _, side, entry in group}
        before, after = sides.get("old"), sides.get("new")
        if not (before and after and (before.revision, before.digest) == (after.revision, after.digest)):
            yield before, after


def _is_routine(key: bytes) -> bool:
    return is_volatile(key) or is_bookkeeping(key)


def is_bookkeeping(key: bytes) -> bool:
    """Return whether the API server keeps this key for itself, such as the map of allocated node ports."""
    parsed = parse_etcd_key(key)
    return parsed.resource in _BOOKKEEPING if parsed else key == b"compact_rev_key"


def compare(
    old: Snapshot, new: Snapshot, wanted: Filter, *, everything: bool = False, only_keys: list[ChangedKey] | None = None
) -> Comparison:
    """Return the changes, sorted by namespace, kind and name.

    Events, Leases and status changes are ignored unless `everything` is set.
    """
    keys = list(changed_keys(old, new, wanted, everything=everything)) if only_keys is None else only_keys
    result = Comparison()
    for before, after in _read_pairs(old, new, keys):
        versions = [(snapshot, stored) for snapshot, stored in ((old, before), (new, after)) if stored]
        try:
            listed = [found for snapshot, stored in versions if (found := describe(snapshot, stored))]
            result.undecrypted.add(*(stored for _, stored in versions))
            if not listed:
                result.other_keys.append(versions[0][1].key)
            elif any(map(wanted.matches, listed)):
                result.add(_change(listed[-1], before, after, everything=everything), everything=everything)
            elif any(map(wanted.is_hidden_by_encryption, listed)):
                result.add_hidden(versions[0][1].key)
        except DamagedError as error:
            result.unreadable.append(UnreadableObject(versions[0][1].key, error.message))
    result.missing_namespaces = new.missing_namespaces(old.missing_namespaces(wanted.namespaces))
    result.sort()
    return result


def _read_pairs(
    old: Snapshot, new: Snapshot, keys: list[ChangedKey]
) -> Iterator[tuple[StoredObject | None, StoredObject | None]]:
    """Read each snapshot once, front to back.

    The two snapshots store their keys in different orders, so the old values are spooled to a temporary file.
    """
    with SpooledTemporaryFile(SPOOL_BYTES) as spool:
        positions = {}
        for entry in sorted((changed.old for changed in keys if changed.old), key=lambda entry: entry.offset):
            positions[entry.key] = spool.tell()
            spool.write(old.value(entry))
        for changed in sorted(keys, key=lambda changed: changed.new.offset if changed.new else 0):
            before = None
            if changed.old:
                spool.seek(positions[changed.key])
                before = old.to_object(changed.key, changed.old.revision, spool.read(changed.old.size))
            after = None
            if changed.new:
                after = new.to_object(changed.key, changed.new.revision, new.value(changed.new))
            yield before, after


def _change(
    listed: ListingEntry, before: StoredObject | None, after: StoredObject | None, *, everything: bool
) -> Change:
    identity = (listed.kind, listed.api_version, listed.namespace, listed.name)
    if after is None:
        return Change("removed", *identity)
    if after.encryption or (before and before.encryption):
        return Change("changed" if before else "added", *identity, fields=None)
    return change_between(before.decoded()[0] if before else None, after.decoded()[0], everything=everything)


def change_between(before: dict[str, Any] | None, after: dict[str, Any], *, everything: bool) -> Change:
    """Classify the difference between two decoded versions of an object."""
    meta = after["metadata"]
    identity = (after["kind"], after["apiVersion"], meta.get("namespace") or "", meta.get("name", ""))
    if before is None or before["metadata"].get("uid") != meta.get("uid"):
        return Change("recreated" if before else "added", *identity, by=managers({}, after))
    paths = tuple(changed_fields(before, after))
    non_status_paths = tuple(path for path in paths if path.partition(".")[0] != "status")
    change = "changed" if non_status_paths else "status" if paths else "touched"
    by = managers(before, after, status=change == "status")
    return Change(change, *identity, fields=paths if everything else non_status_paths, by=by)
