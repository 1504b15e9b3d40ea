"""Read single objects as they were at a revision, without merging the database."""

from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any, Self

from holdfast.continuous.cluster_log import ClusterLog
from holdfast.errors import DamagedError, InvalidInputError, PermanentError
from holdfast.formats.kubernetes.etcd_key import SYSTEM_NAMESPACE, KeyNormalizer, ParsedKey, parse_etcd_key
from holdfast.formats.kubernetes.kinds import KindName, KnownKind, resolve_kind
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.formats.snapshot.events import Event
from holdfast.formats.snapshot.live import live_keys
from holdfast.models.continuous import LogRange, RecoveryPoint
from holdfast.objects.snapshot import Filter, Snapshot
from holdfast.objects.stored_backup import open_backup

type OpenBackup = Callable[[str], AbstractContextManager[Snapshot]]


class _Overlay(Snapshot):
    """A backup with later events on top. Only `objects`, and what is built on it such as `get`, sees those events."""

    def __init__(self, base: Snapshot, events: Callable[[Callable[[bytes], bool]], Iterator[Event]]) -> None:
        super().__init__(base.source, base.index, base.load_keys, base.list_command, base.damaged_backups)
        self._base, self._events = base, events

    def objects(self, wanted: Filter) -> Iterator[StoredObject]:
        suffix = f"/{wanted.name}".encode(errors="replace") if wanted.name else b""
        events = self._events(lambda key: key.endswith(suffix) and wanted.may_match_key(self.normalize(key)))
        newest = {event.key: event for event in events}
        yield from (self.to_object(key, each.revision, each.value) for key, each in newest.items() if not each.deleted)
        yield from self.read(entry for entry in self.entries(wanted) if entry.key not in newest)

    def to_object(self, key: bytes, revision: int, value: bytes) -> StoredObject:
        return self._base.to_object(key, revision, value)  # the base loads the keys only once


@dataclass(frozen=True)
class ObjectName:
    """An object as the operator named it. Without `namespace`, it may be in any."""

    kind: KindName
    name: str
    namespace: str = ""

    def __str__(self) -> str:
        return f"{self.kind.text}/{self.name}" + (f" in {self.namespace}" if self.namespace else "")

    @property
    def filter(self) -> Filter:
        """As in kubectl, a cluster-scoped object ignores the namespace."""
        return Filter(kind=self.kind, name=self.name, namespaces=(self.namespace, "") if self.namespace else ())


class PastObjects(AbstractContextManager["PastObjects"]):
    """The objects in a cluster's log and its bases. A base is opened with `open_base`, and only if it is needed."""

    def __init__(self, log: ClusterLog, open_base: OpenBackup | None = None) -> None:
        self.log = log
        self._open_base = open_base or partial(open_backup, log.services, log.cluster_id)
        self._bases: dict[str, Snapshot] = {}
        self._stack = ExitStack()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: Any) -> None:
        self._stack.__exit__(*error)

    def at(self, found: LogRange, revision: int) -> Snapshot:
        """Return the objects at a revision of a range. Of the result, use only `get` and `objects`."""
        base = self.log.base(found, revision)
        return self._overlay(found.timeline, base.backup_id, base.revision, revision)

    def get(self, point: RecoveryPoint, kind: str, name: str, namespace: Sequence[str] | None) -> StoredObject:
        """Return an object at a point. Raises the same errors as `Snapshot.get`."""
        try:
            return self._overlay(point.timeline, point.base, point.base_revision, point.revision).get(
                kind, name, namespace
            )
        except PermanentError as error:
            if error.code != "object_unknown":
                raise
            where = f" in namespace {','.join(namespace)}" if namespace else ""
            text = f"there was no {kind} {name}{where} at revision {point.revision}"
            hint = f"Find out when it existed: holdfast object history {point.cluster_id} {kind}/{name}"
            if namespace and len(namespace) == 1:
                hint += f" -n {namespace[0]}"
            raise PermanentError("object_unknown", text, hint=hint) from error

    def values(self, found: LogRange, revision: int, keys: Collection[bytes]) -> Iterator[tuple[bytes, bytes]]:
        """Yield those of the keys that exist at a revision, each with its value as it is stored."""
        base = self.log.base(found, revision)
        events = self.log.log(found.timeline).events(base.revision, revision, keys.__contains__)
        newest = {event.key: event for event in events}
        yield from ((key, each.value) for key, each in newest.items() if not each.deleted)
        if not (older := set(keys) - newest.keys()):
            return
        snapshot = self.base(base.backup_id)
        if snapshot.index is None:
            yield from ((each.key, each.value) for each in live_keys(snapshot.source) if each.key in older)
            return
        places = Filter(namespaces=tuple({key.namespace for key in map(self.parse_key, older) if key}))
        entries = sorted((each for each in snapshot.entries(places) if each.key in older), key=lambda each: each.offset)
        yield from ((each.key, snapshot.value(each)) for each in entries)

    def base(self, backup: str) -> Snapshot:
        if backup not in self._bases:
            self._bases[backup] = self._stack.enter_context(self._open_base(backup))
        return self._bases[backup]

    def name(self, kind: str, name: str, namespace: str) -> ObjectName:
        """Resolve a kind as kubectl would have at any time in the log. Raises InvalidInputError `kind_unknown`."""
        try:
            resolved = resolve_kind(kind, lambda: self._newest.defined_kinds, lambda: self._newest.stored_kinds)
        except InvalidInputError:
            resolved = resolve_kind(kind, lambda: self._former_kinds, lambda: self._newest.stored_kinds)
        return ObjectName(resolved, name, namespace)

    def matcher(self, name: ObjectName) -> Callable[[bytes], bool]:
        """Return a test for the object's keys. It runs for every key in the log's indexes, so it starts cheaply."""
        suffix, wanted = f"/{name.name}".encode(errors="replace"), name.filter
        return lambda key: key.endswith(suffix) and wanted.may_match(self.parse_key(key))

    def parse_key(self, key: bytes) -> ParsedKey | None:
        return parse_etcd_key(self.normalize(key))

    @cached_property
    def normalize(self) -> KeyNormalizer:
        return KeyNormalizer(lambda: (each.key for each in self._newest.entries(Filter(name=SYSTEM_NAMESPACE))))

    @cached_property
    def _newest(self) -> Snapshot:
        newest = self.log.timeline.ranges[-1]
        return self.at(newest, newest.last_revision)

    @cached_property
    def _former_kinds(self) -> list[KnownKind]:
        """The kinds in the first backup of each range, and those that the log defines, even if it deletes them."""
        kinds: list[KnownKind] = []
        for found in self.log.timeline.ranges:
            events = partial(self.log.log(found.timeline).events, found.first_revision, found.last_revision)
            first = self.base(found.bases[0].backup_id)
            kinds += _Overlay(first, partial(_without_deletions, events)).defined_kinds
        return kinds

    def _overlay(self, timeline: str, backup: str, after: int, last: int) -> Snapshot:
        return _Overlay(self.base(backup), partial(self.log.log(timeline).events, after, last))


def _without_deletions(
    events: Callable[[Callable[[bytes], bool]], Iterator[Event]], wanted: Callable[[bytes], bool]
) -> Iterator[Event]:
    return (event for event in events(wanted) if not event.deleted)


def metadata_of(stored: StoredObject) -> dict[str, Any]:
    """Return an object's metadata, or nothing if the value is encrypted or is not an object."""
    try:
        return {} if stored.encryption else stored.decoded()[0]["metadata"]
    except DamagedError:
        return {}


def stored_object(event: Event) -> StoredObject:
    return StoredObject(event.key, event.revision, event.value)
