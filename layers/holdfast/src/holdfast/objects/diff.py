"""Compare the objects of two snapshots. Only values whose revision or hash differs are read.

An object is `added`, `removed`, `changed`, or `recreated` with another uid. For an encrypted object, `changed` only
means that the object was rewritten; `fields` is then `null`. `--all` adds two categories: `status` (only the status
changed) and `touched` (only bookkeeping fields such as `resourceVersion` changed).

`diff` names whatever it could not compare; in JSON, `complete` is then false.

When you compare with `live`, objects that the API server serves but does not store in this etcd appear as `added`.
"""

import heapq
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import chain, groupby, islice
from operator import itemgetter
from tempfile import SpooledTemporaryFile
from typing import Any

from holdfast.errors import DamagedError
from holdfast.formats.kubernetes.difference import Manager, changed_fields, managers
from holdfast.formats.kubernetes.etcd_key import is_volatile, parse_etcd_key
from holdfast.formats.kubernetes.masking import masked_name
from holdfast.formats.kubernetes.stored import ListingEntry, StoredObject
from holdfast.objects.changed_records import changed_entries
from holdfast.objects.index import Entry, sort_key
from holdfast.objects.listing import Undecrypted, UnreadableObject, describe, unlisted_resources
from holdfast.objects.snapshot import Filter, Snapshot
from holdfast.objects.unmatched import unmatched_terms

SPOOL_BYTES = 16 * 1024 * 1024
_CACHED_FOLDERS = 50_000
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
    selected, but are on neither side. `compared` counts the selected keys, whatever their labels. The `identical` ones
    among them have the same bytes in both snapshots, and were not decoded. `matched` is whether any object is selected.
    """

    changes: list[Change] = field(default_factory=list)
    unreadable: list[UnreadableObject] = field(default_factory=list)
    other_keys: list[str] = field(default_factory=list)
    undecrypted: Undecrypted = field(default_factory=Undecrypted)
    missing_namespaces: list[str] = field(default_factory=list)
    damaged_backups: list[str] = field(default_factory=list)
    compared: int = 0
    identical: int = 0
    matched: bool = False
    unmatched: tuple[str, ...] = ()  # the other terms of the selection that match nothing

    @property
    def complete(self) -> bool:
        """Whether something was selected, and all of it was compared."""
        skipped = self.unreadable or self.other_keys or self.undecrypted.count or self.missing_namespaces
        return self.matched and not (skipped or self.damaged_backups)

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


class SnapshotDiff:
    """A comparison of two snapshots, as a whole or page by page."""

    def __init__(self, old: Snapshot, new: Snapshot, wanted: Filter, *, everything: bool) -> None:
        self._old, self._new, self._wanted, self._everything = old, new, wanted.with_namespace_objects(), everything
        self._identical = 0
        self._is_folder_selected = lru_cache(_CACHED_FOLDERS)(self._selects_folder)

    def changed_keys(self) -> Iterator[ChangedKey]:
        """Yield the keys that differ, in the order of `sort_key`."""
        old, new = self._old, self._new
        if old.index or new.index:
            pairs = _changed_pairs(old.entries(self._wanted), new.entries(self._wanted), self._count_identical)
        else:
            pairs = changed_entries(old.source, new.source, self._count_identical)
        changed = (ChangedKey(entry.key, before, after) for before, after in pairs if (entry := before or after))
        selected = (each for each in changed if self._selects(new if each.new else old, each.key))
        if old.gaps or new.gaps:
            selected = (each for each in selected if not self._is_in_gap(each))
        return selected if old.index or new.index else iter(sorted(selected, key=lambda each: sort_key(each.key)))

    def compare(self, keys: list[ChangedKey], *, is_last: bool = True, max_probes: int | None = None) -> Comparison:
        """Compare a page of `changed_keys`. The last page also accounts for the identical keys.

        To find out whether a label selector matches anything, it reads at most `max_probes` values of each snapshot.
        """
        old, new = self._old, self._new
        result = Comparison(compared=len(keys), matched=not is_last)
        for before, after in _read_pairs(old, new, keys):
            self._compare_pair(before, after, result)
        if is_last:
            result.unreadable += unlisted_resources(self._wanted, old, new)
            result.identical = self._identical
            result.compared += self._identical
            result.matched = result.matched or self._matches_anything(max_probes)
            if self._identical and not result.undecrypted.error and (error := new.decryption_error(self._wanted)):
                result.undecrypted.error = error.message
        result.missing_namespaces = new.missing_namespaces(old.missing_namespaces(self._wanted.namespaces))
        result.unmatched = unmatched_terms(self._wanted, chain(new.parsed_keys(), old.parsed_keys()), namespaces=False)
        result.damaged_backups = sorted({*old.damaged_backups, *new.damaged_backups})
        result.sort()
        return result

    def _is_in_gap(self, changed: ChangedKey) -> bool:
        """Return whether the object is missing from a snapshot that could not list its resource."""
        lacking = self._old if changed.old is None else self._new if changed.new is None else None
        return bool(lacking and (key := lacking.parse_key(changed.key)) and lacking.is_unlisted(key.resource))

    def _compare_pair(self, before: StoredObject | None, after: StoredObject | None, result: Comparison) -> None:
        versions = [(snapshot, stored) for snapshot, stored in ((self._old, before), (self._new, after)) if stored]
        try:
            listed = [found for snapshot, stored in versions if (found := describe(snapshot, stored))]
            result.undecrypted.add(*(stored for _, stored in versions))
            if not listed:
                result.other_keys.append(versions[0][1].key)
            elif any(map(self._wanted.matches, listed)):
                result.matched = True
                change = _change(listed[-1], before, after, everything=self._everything)
                result.add(change, everything=self._everything)
            elif any(map(self._wanted.is_hidden_by_encryption, listed)):
                result.add_hidden(versions[0][1].key)
        except DamagedError as error:
            result.unreadable.append(UnreadableObject(versions[0][1].key, error.message))

    def _matches_anything(self, max_probes: int | None) -> bool:
        if self._identical and self._wanted.labels is None:
            return True
        return any(
            self._selects(snapshot, stored.key.encode()) and self._matches(snapshot, stored)
            for snapshot in (self._new, self._old)
            for stored in islice(snapshot.objects(self._wanted), max_probes)
        )

    def _matches(self, snapshot: Snapshot, stored: StoredObject) -> bool:
        try:
            listed = describe(snapshot, stored)
        except DamagedError:  # its labels are unknown
            return False
        return listed is not None and self._wanted.matches(listed)

    def _selects(self, snapshot: Snapshot, key: bytes) -> bool:
        key = snapshot.normalize(key)
        return not is_ignored(key, self._wanted, everything=self._everything) and self._wanted.may_match_key(key)

    def _selects_folder(self, folder: bytes) -> bool | None:
        """Return whether the keys in this folder are selected, or None if that depends on their names."""
        key = self._new.parse_key(folder + b"/name")
        if key is None or key.resource == "namespaces" or self._wanted.name:
            return None
        return self._selects(self._new, folder + b"/name")

    def _count_identical(self, keys: Iterable[bytes]) -> None:
        for key in keys:
            selected = self._is_folder_selected(key.rpartition(b"/")[0])
            self._identical += self._selects(self._new, key) if selected is None else selected


def changed_keys(old: Snapshot, new: Snapshot, wanted: Filter, *, everything: bool) -> Iterator[ChangedKey]:
    """Yield the keys that differ, in the order of `sort_key`."""
    return SnapshotDiff(old, new, wanted, everything=everything).changed_keys()


def _changed_pairs(
    old: Iterator[Entry], new: Iterator[Entry], on_identical: Callable[[list[bytes]], None]
) -> Iterator[tuple[Entry | None, Entry | None]]:
    merged = heapq.merge(
        ((sort_key(entry.key), "old", entry) for entry in old), ((sort_key(entry.key), "new", entry) for entry in new)
    )
    for _, group in groupby(merged, itemgetter(0)):
        sides = {side: entry for _, side, entry in group}
        before, after = sides.get("old"), sides.get("new")
        if before and after and (before.revision, before.digest) == (after.revision, after.digest):
            on_identical([before.key])
        else:
            yield before, after


def is_ignored(key: bytes, wanted: Filter, *, everything: bool) -> bool:
    """Return whether a diff skips this key. Events and Leases count if they are selected by kind."""
    return not everything and (is_bookkeeping(key) or (is_volatile(key) and not (wanted.kind or wanted.kinds)))


def is_bookkeeping(key: bytes) -> bool:
    """Return whether the API server keeps this key for itself, such as the map of allocated node ports."""
    parsed = parse_etcd_key(key)
    return parsed.resource in _BOOKKEEPING if parsed else key == b"compact_rev_key"


def compare(
    old: Snapshot, new: Snapshot, wanted: Filter, *, everything: bool = False, only_keys: list[ChangedKey] | None = None
) -> Comparison:
    """Return the changes, sorted by namespace, kind and name.

    Status changes are ignored unless `everything` is set, and so are Events and Leases that are not selected by kind.
    """
    diff = SnapshotDiff(old, new, wanted, everything=everything)
    return diff.compare(list(diff.changed_keys())) if only_keys is None else diff.compare(only_keys, is_last=False)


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
    if before["apiVersion"] != after["apiVersion"] and before["metadata"]["resourceVersion"] == meta["resourceVersion"]:
        return Change("touched", *identity)  # one write, listed in a version other than the one that it is stored in
    paths = tuple(changed_fields(before, after))
    non_status_paths = tuple(path for path in paths if path.partition(".")[0] != "status")
    change = "changed" if non_status_paths else "status" if paths else "touched"
    by = managers(before, after, status=change == "status")
    return Change(change, *identity, fields=paths if everything else non_status_paths, by=by)
