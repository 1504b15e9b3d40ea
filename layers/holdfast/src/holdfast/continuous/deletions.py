"""Find the revision at which an object's deletion was requested.

That is the first version with a deletionTimestamp, not the removal of the key: by the time a Namespace is removed, its
contents are long gone. If the deletion was part of a burst, the burst's first revision counts.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, timedelta
from itertools import takewhile
from typing import NamedTuple

from holdfast.common.text.figures import plural
from holdfast.common.text.name_lists import summarize
from holdfast.common.times import format_time
from holdfast.continuous.bursts import listing_entry, read_incident
from holdfast.continuous.cluster_log import UNREADABLE, ClusterLog
from holdfast.continuous.next_changes import describe_key, is_creation
from holdfast.continuous.past_objects import ObjectName, PastObjects, metadata_of, stored_object
from holdfast.continuous.rules.ranges import Span
from holdfast.errors import InvalidInputError, PermanentError, RefusedError
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.kinds import KindName, kind_of
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.formats.snapshot.events import Event
from holdfast.models.continuous import DeletedObjects
from holdfast.objects.rules.key_patterns import key_patterns

# How far before the newest deletion to search for earlier ones, and for that of an owner.
_EARLIER_DELETIONS, _OWNER_DELETIONS = timedelta(days=1), timedelta(hours=1)
# Writes to an encrypted Namespace that follow each other this closely count as part of its deletion.
_TERMINATION_PAUSE = timedelta(minutes=10)
# How many writes a search remembers: in all, and of the updates that precede one deletion.
_MAX_WRITES, _MAX_UPDATES = 10_000, 200


class _Write(NamedTuple):
    """An event without its value, so that a search needs little memory."""

    key: bytes
    revision: int
    deleted: bool
    is_terminating: bool
    is_creation: bool

    @property
    def is_deleting(self) -> bool:
        return self.deleted or self.is_terminating


@dataclass(frozen=True)
class Deletion:
    """`revision` is the first one that the deletion or its burst wrote. It may precede the log."""

    subject: str
    timeline: str
    revision: int
    notes: tuple[str, ...]
    deleted: DeletedObjects | None = None


def find_deletion(objects: PastObjects, name: ObjectName) -> Deletion:
    """Return the newest deletion. Raises `deletion_unknown`, `object_ambiguous` or `point_unrecoverable`."""
    found, unreadable = _recent_events(objects, name)
    deletions = [(span, event) for span, event in found if event.is_deleting]
    if not deletions:
        raise _no_deletion(objects.log, name)
    keys = {event.key: key for _, event in deletions if (key := objects.parse_key(event.key))}
    if len(keys) > 1:
        raise InvalidInputError(
            "object_ambiguous",
            f"{len(keys)} deleted objects match {name}: {summarize(map(describe_key, keys.values()))}",
            hint="Add the namespace, as in deploy/shop/web, or the API group, as in deployments.apps/web.",
        )
    newest = deletions[0][1]
    key = keys[newest.key]
    versions = [(span, event) for span, event in found[found.index(deletions[0]) :] if event.key == newest.key]
    while True:
        span = versions[0][0]
        events = [event for each, event in versions if each is span]
        revision, last_version = _start_of_deletion(objects, span, key, events)
        versions = versions[len(events) :]
        if last_version or not versions or not versions[0][1].is_terminating:  # otherwise it began before a gap
            break
    notes = []
    if last_version and last_version.encryption:
        revision, note = _start_if_encrypted(objects, span, key, events)
        notes.append(note)
    earlier = [(each, event) for each, event in deletions[1:] if event.deleted and event.key == newest.key]
    if earlier:
        when = format_time(objects.log.time_of(earlier[0][0].timeline, earlier[0][1].revision), UTC)
        notes.append(
            f"{describe_key(key)} was deleted at least {len(earlier) + 1} times. This is the newest deletion; the one "
            f"before ended at {when}. To list them: holdfast object history {objects.log.cluster_id} {_argument(key)}"
        )
    deleted = DeletedObjects(keys=key_patterns([key])[0])
    if last_version:
        try:
            if inside := objects.log.range_of(span.timeline, revision - 1):
                revision, about_burst, deleted = read_incident(
                    objects, inside, key, revision, metadata_of(last_version)
                )
                notes += about_burst
            notes += _earlier_causes(objects, span, key, last_version, revision)
        except PermanentError as error:
            if error.code not in UNREADABLE:
                raise
            unreadable = error.message
    if unreadable:
        notes.append(f"The log before this deletion could not be searched for earlier ones: {unreadable}")
    return Deletion(describe_key(key), span.timeline, revision, tuple(notes), deleted)


def _no_deletion(log: ClusterLog, name: ObjectName) -> PermanentError:
    text = f"the log of {log.cluster_id} has no deletion of {name}"
    advice = "Check the name, and wait for the next capture if it was deleted just now."
    limits = [f"has {plural(len(log.timeline.gaps), 'gap')}"] if log.timeline.gaps else []
    if end := log.stopped_at:
        limits.append(f"ends at {format_time(end, UTC)}")
    if limits:
        text += f", but it {' and '.join(limits)}"
        advice = f"Check the name, or choose a time before the deletion from: holdfast timeline {log.cluster_id}."
    find = f"holdfast object find {log.cluster_id} {name.kind.text}/{name.name}"
    find += f" -n {name.namespace}" if name.namespace else ""
    return PermanentError("deletion_unknown", text, hint=f"{advice} To search the backups: {find}")


def _recent_events(objects: PastObjects, name: ObjectName) -> tuple[list[tuple[Span, _Write]], str]:
    """Return the object's writes from its newest deletion back to a day before, and what ended the search early.

    This includes the parts of the log that cannot be recovered, so that an older deletion never passes for the newest.
    """
    found: list[tuple[Span, _Write]] = []
    updates_left: dict[bytes, int] = {}
    wanted, oldest = objects.matcher(name), None
    try:
        for span in (each for each in reversed(objects.log.spans) if each.after < each.last):
            for batch in objects.log.scan(span.timeline, span.after, span.last, wanted):
                for write in reversed(list(_writes(batch.events))):
                    updates_left[write.key] = _MAX_UPDATES if write.is_deleting else updates_left.get(write.key, 0) - 1
                    if updates_left[write.key] >= 0:
                        _remember(found, span, write)
                if found and oldest is None:
                    oldest = batch.until - _EARLIER_DELETIONS
                if (oldest and batch.until < oldest) or len(found) > _MAX_WRITES:
                    return found, ""
    except PermanentError as error:
        if oldest is None or error.code not in UNREADABLE:
            raise
        return found, error.message
    return found, ""


def _writes(events: Iterable[Event]) -> Iterator[_Write]:
    for event in events:
        entry = None if event.deleted else listing_entry(event)
        yield _Write(event.key, event.revision, event.deleted, bool(entry and entry.deleted_at), is_creation(event))


def _remember(found: list[tuple[Span, _Write]], span: Span, write: _Write) -> None:
    """Add an earlier write. Of the writes to an object whose deletion is stuck, the first and the last are enough."""
    is_repeated = [each is span and other.key == write.key and other.is_terminating for each, other in found[-2:]]
    if write.is_terminating and is_repeated == [True, True]:
        found.pop()
    found.append((span, write))


def _start_of_deletion(
    objects: PastObjects, span: Span, key: ParsedKey, events: list[_Write]
) -> tuple[int, StoredObject | None]:
    """Return the deletion's first revision, and the version before it if that is known.

    `events` are newest first, and start with the deletion's last one.
    """
    terminating = [events[0], *takewhile(lambda each: each.is_terminating, events[1:])]
    revision = terminating[-1].revision
    if len(terminating) < len(events):
        last = events[len(terminating)]
        (event,) = objects.log.log(span.timeline).events(
            last.revision - 1, last.revision, lambda each: each == last.key
        )
        return revision, stored_object(event)
    exact = ObjectName(KindName(key.resource, frozenset([key.resource])), key.name, key.namespace)
    while found := objects.log.range_of(span.timeline, revision - 1):
        stored = next(objects.at(found, revision - 1).objects(exact.filter), None)
        metadata = metadata_of(stored) if stored else {}
        if not metadata.get("deletionTimestamp"):
            return revision, stored
        revision = min(int(metadata["resourceVersion"]), revision - 1)
    return revision, None


def _start_if_encrypted(objects: PastObjects, span: Span, key: ParsedKey, events: list[_Write]) -> tuple[int, str]:
    """Estimate the first revision of a deletion whose deletionTimestamp cannot be read, and explain the estimate."""
    history = f"holdfast object history {objects.log.cluster_id} {_argument(key)} --decrypt"
    text = f"{describe_key(key)} is encrypted, so the log does not show when its deletion was requested."
    if key.resource != "namespaces":
        return events[0].revision, f"{text} This point is just before its removal. If it had finalizers, see: {history}"
    if len(events) == 1:  # the request always updates a Namespace, and by its removal the contents are gone
        raise RefusedError(
            "point_unrecoverable",
            f"the start of the deletion of {describe_key(key)} is unknown: it is encrypted, and only "
            "its removal was found",
            hint=f"Choose a revision from its history: {history}",
        )
    writes, later = 0, None
    for event in takewhile(lambda each: not each.is_creation, events[1:]):
        at = objects.log.time_of(span.timeline, event.revision)
        if later and later - at > _TERMINATION_PAUSE:
            break
        writes, later = writes + 1, at
    return events[writes].revision, f"{text} This point is before its last {plural(writes, 'update')}. Check: {history}"


def _earlier_causes(
    objects: PastObjects, span: Span, key: ParsedKey, last_version: StoredObject, revision: int
) -> Iterator[str]:
    """Suggest the object's namespace or owners if their deletion came first."""
    causes = [ObjectName(KindName("ns"), key.namespace)] if key.namespace else []
    owners = metadata_of(last_version).get("ownerReferences")
    for owner in owners if isinstance(owners, list) else ():
        match owner:
            case {"kind": str(kind), "name": str(name)}:
                causes.append(ObjectName(KindName(kind), name, key.namespace))
    newest: dict[ParsedKey, _Write] = {}
    oldest = None
    for batch in objects.log.scan(span.timeline, span.after, revision - 1, _any_of(objects, causes)) if causes else ():
        for event in _writes({each.key: each for each in batch.events}.values()):
            if parsed := objects.parse_key(event.key):
                newest.setdefault(parsed, event)
        oldest = oldest or batch.until - _OWNER_DELETIONS
        if batch.until < oldest:
            break
    for cause, event in newest.items():
        if event.is_deleting:
            role = "namespace" if (cause.resource, cause.name) == ("namespaces", key.namespace) else "owner"
            yield (
                f"Its {role} was deleted first, so other objects may already be gone at this point. "
                f"To go back further: --before-deletion {_argument(cause)}"
            )


def _any_of(objects: PastObjects, names: list[ObjectName]) -> Callable[[bytes], bool]:
    """Return a test for the keys of objects whose kinds are not resolved."""
    matchers = [(name, objects.matcher(name)) for name in names]

    def is_wanted(key: bytes) -> bool:
        candidates = (name for name, matches in matchers if matches(key))
        return any((parsed := objects.parse_key(key)) and name.kind.matches_key(parsed.resource) for name in candidates)

    return is_wanted


def _argument(key: ParsedKey) -> str:
    return "/".join(filter(None, (kind_of(key.resource).lower(), key.namespace, key.name)))
