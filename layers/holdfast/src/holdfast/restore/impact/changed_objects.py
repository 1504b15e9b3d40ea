"""Read the objects that the rules in rules/ need, within limits of time and memory."""

import re
import sys
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from holdfast.common.text.figures import plural
from holdfast.common.text.name_lists import summarize
from holdfast.errors import DamagedError, PermanentError
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.kinds import KindName, kind_of
from holdfast.formats.kubernetes.listed import resource_name
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.formats.snapshot.events import Event
from holdfast.objects.diff import changed_keys
from holdfast.objects.index import Entry
from holdfast.objects.live.cluster import LiveCluster
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.snapshot import Filter, Snapshot
from holdfast.restore.impact.rules.access import revocable_uids
from holdfast.restore.impact.rules.changes import ObjectChange
from holdfast.restore.impact.rules.disruptions import TLS_TYPE
from holdfast.restore.impact.rules.rules import NEVER_READ, READ_IN_BACKUP, READING_ORDER, reading_rank

type _Version = Entry | Event | None


def _kinds(resources: Iterable[str]) -> tuple[KindName, ...]:
    return tuple(KindName(each, frozenset([each])) for each in resources)


READ = Filter(exclude_kinds=_kinds(NEVER_READ))
_UID = re.compile(rb"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")


@dataclass(frozen=True)
class State:
    """A cluster's objects: a backup, and the newest event of each key that the log changed after it."""

    snapshot: Snapshot
    events: Mapping[bytes, Event] = field(default_factory=dict)

    def version(self, key: bytes, entry: Entry | None) -> _Version:
        event = self.events.get(key)
        return entry if event is None else None if event.deleted else event

    def select(self, resources: Iterable[str]) -> Iterator[StoredObject]:
        wanted = Filter(kinds=_kinds(resources))
        entries = (each for each in self.snapshot.entries(wanted) if each.key not in self.events)
        logged = (self.version(key, None) for key in self.events if wanted.may_match_key(self.snapshot.normalize(key)))
        return (stored for _, stored in self.read((*entries, *logged)))

    def read(self, versions: Iterable[_Version]) -> Iterator[tuple[bytes, StoredObject]]:
        """Yield the values in the order of the file, so that no frame is fetched twice."""
        present: list[Entry | Event] = [each for each in versions if each is not None]
        for each in sorted(present, key=lambda each: each.offset if isinstance(each, Entry) else 0):
            value = self.snapshot.value(each) if isinstance(each, Entry) else each.value
            yield each.key, self.snapshot.to_object(each.key, each.revision, value)


class Limits(NamedTuple):
    """When to stop decoding. The default is never."""

    objects: float = float("inf")
    size: float = float("inf")
    is_late: Callable[[], bool] = lambda: False
    candidates: int = sys.maxsize  # how many changed keys to choose from


class _Pair(NamedTuple):
    key: bytes
    parsed: ParsedKey
    old: _Version
    new: _Version


class ObjectReading:
    """One reading, and what it had to leave out."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self.created = Counter[str]()
        self.unreadable = 0
        self._encrypted = Counter[str]()
        self._unchecked: set[str] = set()
        self._unlisted: set[str] = set()
        self._damaged: set[str] = set()

    @property
    def unread(self) -> frozenset[str]:
        """The resources of the objects that are encrypted, damaged or could not be listed."""
        return frozenset((*self._encrypted, *self._damaged, *self._unlisted))

    @property
    def is_cut_short(self) -> bool:
        return bool(self._unchecked)

    def gaps(self) -> Iterator[str]:
        if self._encrypted:
            counts = (plural(count, f"encrypted {kind_of(each)}") for each, count in self._encrypted.items())
            yield f"could not inspect {summarize(counts)}"
        if self.unreadable:
            yield f"could not decode {plural(self.unreadable, 'object')}"
        if self._unchecked:
            yield f"a limit of time or size was reached before all {summarize(self._unchecked)} were checked"
        if self._unlisted:
            yield f"could not list {summarize(self._unlisted)}"

    def changes(self, old: State, new: State) -> list[ObjectChange]:
        """Return the changed objects that a rule may apply to."""
        self._unlisted.update(old.snapshot.gaps, new.snapshot.gaps)
        ranked, others, room = list[tuple[int, _Pair]](), list[_Pair](), self._limits.candidates
        for pair in _pairs(old, new):
            self.created[pair.parsed.resource] += pair.old is None
            rank = reading_rank(pair.parsed, existed=pair.old is not None, exists=pair.new is not None)
            if rank is not None:
                ranked.append((rank, pair))
                if len(ranked) > 2 * room:
                    self._keep_first(ranked)
            elif pair.old and len(others) < room:
                others.append(pair)
            elif pair.old:
                self._unchecked.add(pair.parsed.resource)
        self._keep_first(ranked)
        chosen = self._within_limits(pair for _, pair in ranked)
        changes = self._decode_pairs(old, new, chosen)
        owners = {uid.encode() for uid in revocable_uids(changes)}
        others = [pair for pair in others if pair.new or owners]
        return changes + self._decode_pairs(old, new, self._within_limits(self._at_risk(old, others, owners)))

    def live_changes(self, old: State, cluster: LiveCluster) -> list[ObjectChange]:
        """Like `changes`, for the running cluster. Pending deletions count only in the kinds that have a rule."""
        changes: list[ObjectChange] = []
        self._unlisted.update(old.snapshot.gaps)
        for resource in cluster.resources():
            name = resource_name(resource.group, resource.plural)
            if resource.group == "extensions" or name not in READING_ORDER:
                continue
            try:
                listed = [(each["metadata"], each) for each in cluster.list(resource)]
            except PermanentError as error:
                if error.code not in ("kubernetes_forbidden", "kubernetes_refused"):
                    raise
                self._unlisted.add(name)
            else:
                live = {ParsedKey(name, meta.get("namespace", ""), meta["name"]): each for meta, each in listed}
                changes += () if old.snapshot.is_unlisted(name) else self._compare_live(old, name, live)
        return changes

    def backup_objects(self, state: State) -> Iterator[ObjectChange]:
        """Yield the objects that say something without a comparison."""
        decoded = 0
        for stored in state.select(READ_IN_BACKUP):
            key = stored.parsed_key
            if key is None or (key.resource == "secrets" and not _may_be_certificate(stored)):
                continue
            decoded += 1
            if decoded > self._limits.objects or self._limits.is_late():
                self._unchecked.add(key.resource)
            elif obj := self._decode(stored):
                yield ObjectChange(key, obj, {})

    def nodes(self, state: State) -> dict[str, Object]:
        """Return the Nodes by name, or none if one of them cannot be read: it would seem to be missing."""
        found = {}
        for stored in state.select(["nodes"]):
            node = self._decode(stored)
            if not node or self._limits.is_late():
                return {}
            status = {name: dig(node, "status", name) for name in ("conditions", "allocatable")}
            found[node["metadata"]["name"]] = node | {"status": status}
        return found

    def _compare_live(self, old: State, resource: str, live: dict[ParsedKey, Object]) -> Iterator[ObjectChange]:
        for stored in old.select([resource]):
            if key := stored.parsed_key:
                after = live.pop(key, {})
                if (before := self._decode(stored)) and _version(before) != _version(after):
                    yield ObjectChange(key, before, after)
        yield from (ObjectChange(key, {}, after) for key, after in live.items())

    def _keep_first(self, ranked: list[tuple[int, _Pair]]) -> None:
        ranked.sort(key=lambda each: (each[0], each[1].parsed))
        self._unchecked.update(pair.parsed.resource for _, pair in ranked[self._limits.candidates :])
        del ranked[self._limits.candidates :]

    def _within_limits(self, pairs: Iterable[_Pair]) -> list[_Pair]:
        chosen, size = list[_Pair](), 0
        for pair in pairs:
            size += sum(each.size if isinstance(each, Entry) else len(each.value) for each in pair[2:] if each)
            if len(chosen) < self._limits.objects and size <= self._limits.size:
                chosen.append(pair)
            else:
                self._unchecked.add(pair.parsed.resource)
        return chosen

    def _at_risk(self, old: State, pairs: list[_Pair], owners: set[bytes]) -> Iterator[_Pair]:
        """Yield the pairs whose deletion was pending, or that name one of `owners`. This decodes only metadata."""
        remaining = {pair.key: pair for pair in pairs}
        values = old.read(pair.old for pair in pairs)
        while remaining and not self._limits.is_late():
            key, stored = next(values)
            pair = remaining.pop(key)
            try:
                listed = stored.listing_entry()
            except DamagedError:
                self._count_damaged(stored)
                continue
            if stored.encryption:
                self._encrypted[stored.resource] += 1
            elif listed and (
                (pair.new and listed.deleted_at) or (owners and not owners.isdisjoint(_UID.findall(stored.value)))
            ):
                yield pair
        self._unchecked.update(pair.parsed.resource for pair in remaining.values())

    def _decode_pairs(self, old: State, new: State, pairs: list[_Pair]) -> list[ObjectChange]:
        sides = dict(old.read(pair.old for pair in pairs)), dict(new.read(pair.new for pair in pairs))
        changes = []
        for pair in pairs:
            stored = [side.pop(pair.key, None) for side in sides]
            if self._limits.is_late():
                self._unchecked.add(pair.parsed.resource)
            elif (before := self._decode(stored[0])) is not None and (after := self._decode(stored[1])) is not None:
                changes.append(ObjectChange(pair.parsed, before, after))
        return changes

    def _count_damaged(self, stored: StoredObject) -> None:
        self.unreadable += 1
        self._damaged.add(stored.resource)

    def _decode(self, stored: StoredObject | None) -> Object | None:
        """Return the object, {} if there is none, or None if it cannot be read."""
        if stored is None:
            return {}
        if stored.encryption:
            self._encrypted[stored.resource] += 1
            return None
        try:
            obj = stored.decoded()[0]
        except DamagedError:
            self._count_damaged(stored)
            return None
        obj["metadata"].pop("managedFields", None)
        return obj


def _pairs(old: State, new: State) -> Iterator[_Pair]:
    """Yield both versions of each key that differs."""
    for key, before, after in _touched_entries(old, new):
        versions = old.version(key, before), new.version(key, after)
        if versions[0] != versions[1] and (parsed := old.snapshot.parse_key(key)):
            yield _Pair(key, parsed, *versions)


def _touched_entries(old: State, new: State) -> Iterator[tuple[bytes, Entry | None, Entry | None]]:
    logged = old.events.keys() | new.events.keys()
    if old.snapshot is not new.snapshot:
        for changed in changed_keys(old.snapshot, new.snapshot, READ, everything=False):
            logged.discard(changed.key)
            yield changed.key, changed.old, changed.new
    if logged:
        stored = {each.key: each for each in old.snapshot.entries(READ) if each.key in logged}
        yield from ((key, stored.get(key), stored.get(key)) for key in logged)


def _may_be_certificate(secret: StoredObject) -> bool:
    return bool(secret.encryption) or TLS_TYPE.encode() in secret.value


def _version(obj: Object) -> tuple[object, object]:
    metadata = obj.get("metadata", {})
    return metadata.get("uid"), metadata.get("resourceVersion")
