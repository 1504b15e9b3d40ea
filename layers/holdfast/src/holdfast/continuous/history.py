"""List the versions of one object in the continuous log. As in a diff, the result names fields but has no values."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from typing import NamedTuple

from holdfast.common.text.name_lists import summarize
from holdfast.common.times import format_time
from holdfast.continuous.cluster_log import UNREADABLE, Skipped
from holdfast.continuous.next_changes import describe_key, is_creation, recent_manager
from holdfast.continuous.past_objects import ObjectName, PastObjects
from holdfast.continuous.rules.timeline_text import gap_text
from holdfast.errors import InvalidInputError, PermanentError, RefusedError
from holdfast.formats.kubernetes.difference import managers
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.kinds import KindName, kind_of
from holdfast.formats.kubernetes.masking import masked_name
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.formats.snapshot.events import Event
from holdfast.models.continuous import LogRange
from holdfast.models.timeline import LoggedVersion, ObjectHistory, VersionChange
from holdfast.objects.diff import change_between
from holdfast.objects.snapshot import Filter

_CHANGES: dict[str, VersionChange] = {"added": "added", "status": "status", "touched": "touched"}


class Position(NamedTuple):
    """The newest revision that a search has yet to read, and the namespace in which it has found the object."""

    timeline: str
    revision: int
    namespace: str = ""


def object_history(
    objects: PastObjects,
    kind: str,
    name: str,
    namespace: str = "",
    *,
    limit: int,
    max_batches: int | None = None,
    start: Position | None = None,
) -> tuple[ObjectHistory, Position | None]:
    """Return the newest versions in the log's ranges, and where to `start` the next page, if there is one.

    A page ends after `limit` versions, or after `max_batches` roll-ups or groups of segments. Raises RefusedError
    `point_unrecoverable`, PermanentError `object_unknown`, and InvalidInputError `kind_unknown` or `object_ambiguous`.
    """
    cluster = objects.log.cluster_id
    find = f"holdfast object find {cluster} {kind}/{name}" + (f" -n {namespace}" if namespace else "")
    if not objects.log.timeline.ranges:
        text = f"{cluster} has no continuous log that starts from a verified backup"
        raise RefusedError("point_unrecoverable", text, hint=f"List the object's versions in backups instead: {find}")
    search = _Search(objects, objects.name(kind, name, namespace or (start.namespace if start else "")))
    following = search.run(start, limit, max_batches)
    key = search.key
    if key is None and start is None and following is None:
        if search.skipped:  # the object may be in that part
            raise search.skipped[0].error
        raise PermanentError(
            "object_unknown", f"the log of {cluster} has no {search.name}", hint=f"Search older backups: {find}"
        )
    shown_kind = kind_of(key.resource) if key else kind
    history = ObjectHistory(
        kind=shown_kind,
        namespace=key.namespace if key else search.name.namespace,
        name=masked_name(shown_kind, name),
        versions=tuple(search.versions),
        truncated=following is not None,
        notes=(*map(_describe_skipped, search.skipped), *search.notes),
    )
    return history, following._replace(namespace=history.namespace) if following else None


class _Search:
    """One page of an object's history. `key` is the object's, once a version has been found."""

    def __init__(self, objects: PastObjects, name: ObjectName) -> None:
        self._objects, self._log, self.name = objects, objects.log, name
        self.key: ParsedKey | None = None
        self.versions: list[LoggedVersion] = []
        self.notes: dict[str, None] = {}
        self.skipped: list[Skipped] = []
        self._batches = 0

    def run(self, start: Position | None, limit: int, max_batches: int | None) -> Position | None:
        ranges = [
            each
            for each in reversed(self._log.timeline.ranges)
            if not start or (each.timeline, each.first_revision) <= start[:2]
        ]
        if ranges and not self.name.namespace:  # the name may also belong to an object that rarely changes
            with self._noting_unreadable("Other namespaces may have an object of this name"):
                for stored in self._objects.at(ranges[0], ranges[0].last_revision).objects(self.name.filter):
                    self._identify(stored.parsed_key)
        absent_at: datetime | None = None
        for found in ranges:
            last = (
                min(found.last_revision, start.revision)
                if start and start.timeline == found.timeline
                else found.last_revision
            )
            self._note_gap_after(found)
            events, reached = self._read(found, last, limit - len(self.versions), max_batches)
            with self._noting_unreadable("It is unknown whether it disappeared in a gap"):
                if absent_at and next(self._objects.at(found, last).objects(self.name.filter), None):
                    self.notes[f"It no longer existed when the log resumed at {format_time(absent_at, UTC)}."] = None
            self.versions += self._versions(found, events, limit - len(self.versions))
            if reached > found.first_revision or len(self.versions) == limit:
                return Position(found.timeline, reached)
            absent_at = found.start
            for stored in self._objects.at(found, reached).objects(self.name.filter):
                absent_at = None
                self._identify(stored.parsed_key)
                self.versions.append(
                    LoggedVersion(timeline=found.timeline, revision=reached, at=found.start, change="present")
                )
        return None

    def _read(self, found: LogRange, last: int, count: int, max_batches: int | None) -> tuple[list[Event], int]:
        """Return at least `count` events if there are that many, and the newest revision that precedes those."""
        events: list[Event] = []
        if count:
            wanted = self._objects.matcher(self.name)
            for batch in self._log.search(found.timeline, found.first_revision, last, wanted, self._skip, count + 1):
                events += batch.events
                self._batches += 1
                last = batch.after
                if len(events) >= count or (max_batches and self._batches >= max_batches):
                    break
        for event in events:
            self._identify(self._objects.parse_key(event.key))
        return events, events[count - 1].revision - 1 if len(events) > count else last

    def _versions(self, found: LogRange, events: list[Event], count: int) -> Iterator[LoggedVersion]:
        for number, event in enumerate(events[:count]):
            self._log.on_progress()
            at = found.base_for(event.revision - 1).taken_at
            with self._noting_unreadable("Some times are those of the preceding backup"):
                at = max(self._log.time_of(found.timeline, event.revision), at)
                self._note_precision(found, event.revision)
            version = LoggedVersion(
                timeline=found.timeline, revision=event.revision, at=at.astimezone(UTC), change="removed"
            )
            if event.deleted:
                yield version
            elif is_creation(event):
                yield self._compared(version, None, self._stored(found, event))
            elif number + 1 < len(events) and not self._has_skipped(found, events[number + 1].revision, event.revision):
                yield self._compared(version, self._stored(found, events[number + 1]), self._stored(found, event))
            else:
                version = version.model_copy(update={"change": "changed", "fields": None})
                with self._noting_unreadable("Some changed fields are unknown"):
                    before = next(self._objects.at(found, event.revision - 1).objects(self._exact_filter()), None)
                    version = self._compared(version, before, self._stored(found, event))
                yield version

    def _skip(self, part: Skipped) -> None:
        """Record a part that could not be read. Consecutive ones are joined, so that they get one note."""
        if self.skipped and (self.skipped[-1].timeline, self.skipped[-1].after) == (part.timeline, part.last):
            part = self.skipped.pop()._replace(after=part.after)
        self.skipped.append(part)

    def _has_skipped(self, found: LogRange, after: int, last: int) -> bool:
        return any(each.timeline == found.timeline and after <= each.after < last for each in self.skipped)

    @contextmanager
    def _noting_unreadable(self, consequence: str) -> Iterator[None]:
        try:
            yield
        except PermanentError as error:
            if error.code not in UNREADABLE:
                raise
            self.notes[f"{consequence}: {error.message}."] = None

    def _compared(self, version: LoggedVersion, before: StoredObject | None, after: StoredObject) -> LoggedVersion:
        try:
            old, new = before.decoded()[0] if before else None, after.decoded()[0]
        except PermanentError as error:
            self.notes[f"Some changed fields are unknown: {error.message}. {error.hint}".strip()] = None
            return version.model_copy(update={"change": "changed" if before else "added", "fields": None})
        change = change_between(old, new, everything=False)
        if change.change == "status":
            change = change_between(old, new, everything=True)
        name = _CHANGES.get(change.change, "changed")
        if new["metadata"].get("deletionTimestamp") and not (old and old["metadata"].get("deletionTimestamp")):
            name = "terminating"
        # Controllers also change metadata through the status subresource.
        by = change.by or (managers(old, new, status=True) if old else ())
        # A manager's entry does not change if it writes twice in one second.
        if not by and name == "status" and (recent := recent_manager(new["metadata"], version.at, status=True)):
            by = (recent,)
        names = tuple(dict.fromkeys(each.name for each in by))
        return version.model_copy(update={"change": name, "fields": change.fields, "managers": names})

    def _stored(self, found: LogRange, event: Event) -> StoredObject:
        """Wrap a value. The range's newest backup is the most likely to have its encryption key."""
        return self._objects.base(found.bases[-1].backup_id).to_object(event.key, event.revision, event.value)

    def _exact_filter(self) -> Filter:
        resources = frozenset([self.key.resource] if self.key else [])
        namespace = self.key.namespace if self.key else None
        return replace(self.name.filter, kind=KindName(self.name.kind.text, resources), namespace=namespace)

    def _identify(self, key: ParsedKey | None) -> None:
        if self.key and key and key != self.key:
            raise InvalidInputError(
                "object_ambiguous",
                f"several objects match {self.name}: {summarize(map(describe_key, (self.key, key)))}",
                hint="Specify the namespace with -n, or the API group as in deployments.apps.",
            )
        self.key = self.key or key

    def _note_gap_after(self, found: LogRange) -> None:
        for gap in (each for each in self._log.timeline.gaps if each.start == found.end):
            self.notes[f"Versions from {_time(gap.start)} to {_time(gap.end)} are missing: {gap_text(gap)}."] = None

    def _note_precision(self, found: LogRange, revision: int) -> None:
        if not self._log.clock(found.timeline, revision).interval_of(revision).renewals:
            self.notes["Some times are those of the preceding capture, because no Lease dates the writes."] = None


def _describe_skipped(part: Skipped) -> str:
    text = f"Versions in revisions {part.after + 1} to {part.last} are missing: {part.error.message}."
    return f"{text} {part.error.hint}" if part.error.code == "log_unsigned" else text


def _time(moment: datetime | None) -> str:
    return format_time(moment, UTC) if moment else "now"
