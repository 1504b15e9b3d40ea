"""Read the list of deletions and overwrites from the continuous log or a replayed write-ahead log."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime
from tempfile import SpooledTemporaryFile
from typing import IO, Any, NamedTuple

from holdfast.continuous.next_changes import is_creation
from holdfast.continuous.past_objects import PastObjects
from holdfast.continuous.rules.bursts import PAUSE, Removal
from holdfast.continuous.rules.changes import (
    Change,
    ChangeList,
    Traits,
    helm_record,
    judge_update,
    ties_of,
    traits_of,
)
from holdfast.continuous.rules.incidents import containers_of
from holdfast.errors import DamagedError, PermanentError
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.stored import StoredObject, encryption_of
from holdfast.formats.snapshot.events import Event
from holdfast.models.continuous import LogRange
from holdfast.objects.rules.generated import ROUTINE_RESOURCES
from holdfast.objects.rules.manifest import RESTORED_FROM, Object, dig

MAX_OBJECTS = 100_000
# So many objects are looked up as they were before the part of the log that was read.
_MAX_LOOKUPS = 5_000
_SPOOL_BYTES = 4 << 20
# Kubernetes itself removes fields from these. `ranges` are its maps of allocated addresses and ports.
_NEVER_OVERWRITTEN = ("namespaces", "persistentvolumes", "ranges")


class _Version(NamedTuple):
    """Where a value is in the temporary file."""

    revision: int
    offset: int
    size: int


def is_notable(key: ParsedKey) -> bool:
    """Return whether the object is not of a kind that clusters delete all the time."""
    return key.resource not in ROUTINE_RESOURCES


@contextmanager
def scan_changes(
    objects: PastObjects, found: LogRange, wanted: Callable[[ParsedKey], bool] = is_notable, *, overwrites: bool = False
) -> Iterator["ChangeScan"]:
    with SpooledTemporaryFile(_SPOOL_BYTES) as spool:
        yield ChangeScan(objects, found, wanted, spool, overwrites=overwrites)


class ChangeScan:
    """Builds `changes` from consecutive parts of a range. It stops reading when it `is_full`, and decrypts nothing."""

    def __init__(
        self,
        objects: PastObjects,
        found: LogRange,
        wanted: Callable[[ParsedKey], bool],
        spool: IO[bytes],
        *,
        overwrites: bool,
    ) -> None:
        self._objects, self._found, self._wanted, self._spool = objects, found, wanted, spool
        self._lists_overwrites = overwrites
        self.clock = objects.log.clock(found.timeline, found.last_revision)
        self.changes, self.is_full = ChangeList(), False
        # With `overwrites`: the revisions that changed each object's contents, even if they only added to them.
        self.edits: dict[ParsedKey, list[int]] = {}
        self._start: int | None = None
        self._versions: dict[ParsedKey, _Version] = {}
        self._traits: dict[ParsedKey, tuple[Traits, bool]] = {}
        self._deleted: dict[ParsedKey, Change] = {}
        self._unknown: dict[bytes, Change | tuple[ParsedKey, _Version]] = {}  # first writes, to objects that are older
        self._installing: dict[ParsedKey, int] = {}
        self._times: tuple[range, datetime, datetime] | None = None

    def revision_at(self, moment: datetime) -> int:
        """Return a revision of the range from before this time, or its first one."""
        after = self.clock.interval_at(moment).opening.revision if moment > self._found.start else 0
        return min(max(after, self._found.first_revision), self._found.last_revision)

    def dated(self, revision: int, key: ParsedKey) -> Removal:
        if self._times is None or revision not in self._times[0]:
            interval = self.clock.interval_of(revision)
            later = ((each.revision, each.at) for each in interval.renewals if each.revision > revision)
            end, latest = next(later, (interval.closing.revision + 1, interval.closing.finished_at))
            self._times = range(revision, end), interval.time_of(revision), latest
        return Removal(revision, key, *self._times[1:])

    def read(self, after: int, last: int) -> None:
        """Add the revisions (`after`, `last`]. Raises the errors of the log."""
        self._start = after if self._start is None else self._start
        log, changes = self._objects.log, self.changes
        log.on_progress()
        for event in log.log(self._found.timeline).events(after, last, self._is_wanted):
            if max(len(changes.deletions), len(changes.created), len(changes.overwrites)) >= MAX_OBJECTS:
                self.is_full = True
                return
            if key := self._objects.parse_key(event.key):
                self._record(event, key)

    def add_deletion(self, revision: int, key: ParsedKey) -> Change:
        change = self._deleted[key] = Change(self.dated(revision, key), self.changes.created.get(key, 0))
        self.changes.deletions.append(change)
        return change

    def finish(self) -> list[str]:
        """Judge the first write to each older object, and return notes on those for which that was not possible."""
        keys, notes = set(list(self._unknown)[-_MAX_LOOKUPS:]), []
        if skipped := len(self._unknown) - len(keys):
            notes.append(f"The first writes to {skipped:,} objects were not compared with their previous versions.")
        try:
            for key, value in self._objects.values(self._found, self._start or 0, keys) if keys else ():
                first = self._unknown[key]
                if isinstance(first, Change):
                    _describe(first, value)
                else:
                    self._compare(first[0], first[1].revision, value, self._value(first[1]), born=0)
        except PermanentError as error:
            notes.append(f"Some writes were not compared with their previous versions: {error.message}")
        self.changes.overwrites.sort(key=lambda each: each.revision)
        return notes

    def _is_wanted(self, key: bytes) -> bool:
        parsed = self._objects.parse_key(key)
        return parsed is not None and self._wanted(parsed)

    def _record(self, event: Event, key: ParsedKey) -> None:
        if event.deleted:
            self._record_removal(event, key)
        elif is_creation(event):
            self._record_creation(event, key)
        elif key not in self._deleted:
            self._record_update(event, key)

    def _record_removal(self, event: Event, key: ParsedKey) -> None:
        last = self._versions.pop(key, None)
        if key in self._deleted:
            self._deleted[key].fate = ""
            return
        change = self.add_deletion(event.revision, key)
        if last:
            _describe(change, self._value(last))
        elif key in self._traits:
            change.traits, change.is_encrypted = self._traits.pop(key)
        elif containers_of(key)[0] not in self._deleted:  # a namespace's contents need no explanation
            self._unknown[event.key] = change

    def _record_creation(self, event: Event, key: ParsedKey) -> None:
        self.changes.created[key] = event.revision
        if former := self._deleted.pop(key, None):
            former.fate = "restored" if dig(_metadata(event.value), "labels", RESTORED_FROM) else "recreated"
        if helm_record(key):
            self._installing[key] = event.revision
        self._remember(key, event)

    def _record_update(self, event: Event, key: ParsedKey) -> None:
        value, last = event.value, self._versions.get(key)
        previous = self._value(last) if last else None
        metadata = _metadata(value)
        if metadata.get("deletionTimestamp"):
            change = self.add_deletion(event.revision, key)
            change.fate = "terminating"
            _describe(change, value)
        elif helm_record(key):
            self._record_release(event, key, dig(metadata, "labels", "status"))
        elif self._lists_overwrites and key.resource not in _NEVER_OVERWRITTEN:
            version = self._keep(key, event.revision, value)
            if previous is None:
                self._unknown[event.key] = key, version
            elif previous != value:
                self._compare(key, event.revision, previous, value, born=self.changes.created.get(key, 0))
        else:
            self._remember(key, event)

    def _remember(self, key: ParsedKey, event: Event) -> None:
        """Values are kept only to find overwrites. The search for a point runs in a function with little disk space."""
        if self._lists_overwrites:
            self._keep(key, event.revision, event.value)
        else:
            self._traits[key] = _traits(key, event.value)

    def _record_release(self, event: Event, key: ParsedKey, status: str | None) -> None:
        """Helm creates a record before an upgrade, and updates it afterwards and before it uninstalls anything."""
        if not (status or "").startswith("pending") and (start := self._installing.pop(key, 0)):
            self.changes.upgrades.setdefault(key.namespace, []).append(range(start, event.revision))
        if status == "uninstalling" or encryption_of(event.value):
            self.changes.helm_writes.append(write := self.dated(event.revision, key))
            if status:
                self.changes.uninstalls.add(write)

    def _compare(self, key: ParsedKey, revision: int, old: bytes, new: bytes, *, born: int) -> None:
        if encryption_of(old) != encryption_of(new):  # a key rotation rewrites every object
            return
        ties = frozenset[str]()
        if encryption_of(new):  # only the size shows, and a restore amends what it has just created
            if (
                born
                and self.dated(revision, key).earliest - self.dated(born, key).latest < PAUSE
                and len(new) >= len(old)
            ):
                return
            effect = "loss" if len(new) < len(old) else "replaced"
            self.edits.setdefault(key, []).append(revision)
        elif (generation := _metadata(new).get("generation")) and generation == _metadata(old).get("generation"):
            return
        else:
            before, after = _decoded(old), _decoded(new)
            effect = judge_update(before, after) if before and after else ""
            ties = ties_of(before, after) if effect else ties
            if _contents(before) != _contents(after):
                self.edits.setdefault(key, []).append(revision)
        if effect:
            change = Change(self.dated(revision, key), born, is_loss=effect == "loss", ties=ties)
            self.changes.overwrites.append(change)
            _describe(change, old)

    def _keep(self, key: ParsedKey, revision: int, value: bytes) -> _Version:
        version = self._versions[key] = _Version(revision, self._spool.seek(0, 2), self._spool.write(value))
        return version

    def _value(self, version: _Version) -> bytes:
        self._spool.seek(version.offset)
        return self._spool.read(version.size)


def _contents(decoded: Object) -> Object:
    return {name: value for name, value in decoded.items() if name not in ("metadata", "status")}


def _describe(change: Change, last: bytes) -> None:
    change.traits, change.is_encrypted = _traits(change.key, last)


def _traits(key: ParsedKey, value: bytes) -> tuple[Traits, bool]:
    """Return a version's traits, and whether it is encrypted."""
    content = _decoded(value) if key.resource == "persistentvolumes" else {"metadata": _metadata(value)}
    return traits_of(key, content), bool(encryption_of(value))


def _metadata(value: bytes) -> dict[str, Any]:
    try:
        return {} if encryption_of(value) else StoredObject(b"", 0, value).brief_metadata()
    except DamagedError:
        return {}


def _decoded(value: bytes) -> Object:
    try:
        return {} if encryption_of(value) else StoredObject(b"", 0, value).decoded()[0]
    except DamagedError:
        return {}
