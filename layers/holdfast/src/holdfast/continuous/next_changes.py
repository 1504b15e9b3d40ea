"""List the changes that follow a revision, so that the operator sees what a restore to it avoids."""

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any, Literal

from holdfast.continuous.past_objects import PastObjects, metadata_of, stored_object
from holdfast.formats.kubernetes.difference import Manager, managers
from holdfast.formats.kubernetes.etcd_key import ParsedKey, is_volatile
from holdfast.formats.kubernetes.kinds import kind_of
from holdfast.formats.kubernetes.masking import masked_name
from holdfast.formats.kubernetes.wire import fields
from holdfast.formats.snapshot.events import Event
from holdfast.models.continuous import LogRange, NextChange
from holdfast.objects.diff import is_bookkeeping

# In an idle cluster, this is about twenty minutes of Lease renewals.
_MAX_REVISIONS = 2000
_VERSION_FIELD = 4  # of mvccpb.KeyValue
_MAX_ENTRY_AGE = timedelta(seconds=2)
_MAX_SUBJECT = 400


def next_changes(objects: PastObjects, found: LogRange, revision: int) -> Iterator[NextChange]:
    """Yield the first change of each sort to each object, without Leases, Events and status updates.

    A change holds names only, never a value.
    """

    def is_wanted(key: bytes) -> bool:
        key = objects.normalize(key)
        return not (is_volatile(key) or is_bookkeeping(key))

    seen: set[tuple[bytes, str]] = set()
    last = min(revision + _MAX_REVISIONS, found.last_revision)
    for event in objects.log.log(found.timeline).events(revision, last, is_wanted):
        metadata = {} if event.deleted else metadata_of(stored_object(event))
        action = _action(event, metadata)
        if (event.key, action) in seen:
            continue
        at = objects.log.time_of(found.timeline, event.revision)
        writer = recent_manager(metadata, at, status=False)
        if action == "update" and writer is None and recent_manager(metadata, at, status=True):
            continue
        seen.add((event.key, action))
        parsed = objects.parse_key(event.key)
        subject = describe_key(parsed) if parsed else event.key.decode(errors="backslashreplace")
        # A deletion leaves no entry in managedFields.
        manager = writer.name if writer and action != "delete" else ""
        yield NextChange(
            revision=event.revision,
            at=at,
            action=action,
            subject=subject[:_MAX_SUBJECT],
            manager=manager[:_MAX_SUBJECT],
        )


def describe_key(key: ParsedKey) -> str:
    """Return a name such as `deployment/web in shop`."""
    kind = kind_of(key.resource)
    return f"{kind.lower()}/{masked_name(kind, key.name)}" + (f" in {key.namespace}" if key.namespace else "")


def is_creation(event: Event) -> bool:
    return dict(fields(event.data)).get(_VERSION_FIELD) == 1


def _action(event: Event, metadata: dict[str, Any]) -> Literal["create", "update", "delete"]:
    if event.deleted or metadata.get("deletionTimestamp"):
        return "delete"
    return "create" if is_creation(event) else "update"


def recent_manager(metadata: dict[str, Any], at: datetime, *, status: bool) -> Manager | None:
    """Return the newest field manager, unless its entry is too old to stem from a write at this time."""
    newest = next(iter(managers({}, {"metadata": metadata}, status=status)), None)
    return newest if newest and (newest.time or "") >= f"{at - _MAX_ENTRY_AGE:%Y-%m-%dT%H:%M:%SZ}" else None
