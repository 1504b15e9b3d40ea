"""Read the deletions around one that the operator named, and describe the burst that it was part of."""

from collections import Counter
from datetime import UTC, timedelta
from itertools import islice
from typing import Any

from holdfast.common.text.figures import plural
from holdfast.common.text.name_lists import join_first, summarize
from holdfast.continuous.changes import MAX_OBJECTS, ChangeScan, is_notable, scan_changes
from holdfast.continuous.cluster_log import UNREADABLE
from holdfast.continuous.next_changes import describe_key
from holdfast.continuous.past_objects import PastObjects, stored_object
from holdfast.continuous.rules.bursts import (
    LOOK_BACK,
    MAX_REACH,
    PAUSE,
    Burst,
    Removal,
    count_by_kind,
)
from holdfast.continuous.rules.changes import traits_of
from holdfast.continuous.rules.incident_text import name_objects, options_for_all
from holdfast.continuous.rules.incidents import Incident, Incidents, containers_of, is_generated_name
from holdfast.errors import DamagedError, PermanentError
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.stored import ListingEntry
from holdfast.formats.snapshot.events import Event
from holdfast.models.continuous import DeletedObjects, EarlierDeletions, LogRange
from holdfast.objects.rules.dependencies import DEFINITIONS
from holdfast.objects.rules.key_patterns import key_patterns

_MAX_NAMES = 12
# How far before an incident, and for how many of them, to search for the earlier steps of the same accident.
_EARLIER_STEPS, _MAX_STEPS = timedelta(hours=1), 20
# People create these too, but their deletions are too frequent to show where a burst starts or ends.
_BYSTANDERS = ("endpoints", "endpointslices", "jobs", "pods", "replicasets", "replicationcontrollers")


def start_of_burst(
    objects: PastObjects, found: LogRange, key: ParsedKey, revision: int, metadata: dict[str, Any]
) -> tuple[int, list[str]]:
    """Return the first revision of the burst in which an object's deletion was requested at `revision`, and notes."""
    return read_incident(objects, found, key, revision, metadata)[:2]


def read_incident(
    objects: PastObjects, found: LogRange, key: ParsedKey, revision: int, metadata: dict[str, Any]
) -> tuple[int, list[str], DeletedObjects]:
    """Return the same as `start_of_burst`, and what the incident deleted.

    `metadata` is that of the object's last version. Raises the errors of the log, but only for the part before it.
    """

    def is_wanted(each: ParsedKey) -> bool:
        return is_notable(each) or each == key or each.resource == key.resource == "nodes"

    with scan_changes(objects, found, is_wanted) as scan:
        scan.read(scan.revision_at(scan.dated(revision, key).earliest - LOOK_BACK), revision - 1)
        target = scan.add_deletion(revision, key)
        target.traits = traits_of(key, {"metadata": metadata})
        notes = _read_on(scan, found, target.write)
        if len(scan.changes.deletions) > 1:
            scan.finish()  # an object whose owners stay unknown is selected, and the plan judges it
    incident = Incidents(scan.changes).around(target)
    first, keys = incident.start, [each.key for each in incident.changes]
    # A namespace's contents go without saying.
    others = [each for each in keys if key not in (each, containers_of(each)[0])]
    if first.earliest - found.start < PAUSE and any(gap.end == found.start for gap in objects.log.timeline.gaps):
        notes.append("The log has a gap just before this point, in which other objects may have been deleted.")
    if incident.burst and incident.burst.removals[-1].earliest + PAUSE > target.write.earliest + MAX_REACH:
        notes.append("The deletions continued for five minutes, and any later ones are not counted.")
    earlier = None
    try:
        earlier = _earlier_steps(objects, found, incident)
        keys += _bystanders(objects, found, incident)
    except PermanentError as error:
        if error.code not in UNREADABLE:
            raise
        notes.append(f"The log could not be searched for related deletions: {error.message}")
    patterns, is_widened = key_patterns(keys)
    young = sorted({each.key for each in incident.too_young if not is_generated_name(each.key)}.difference(keys))
    deleted = DeletedObjects(keys=patterns, is_widened=is_widened, too_young=name_objects(young), earlier=earlier)
    described = _describe(incident.burst, target.write, others) if incident.burst else []
    return first.revision, [*described, *notes], deleted


def _read_on(scan: ChangeScan, found: LogRange, target: Removal) -> list[str]:
    """Read what follows the target, and return notes on what was left out. The point does not depend on it."""
    is_start_known = not scan.is_full
    try:
        end = scan.clock.interval_at(target.earliest + MAX_REACH).closing.revision
        scan.read(target.revision - 1, min(end, found.last_revision))
    except PermanentError as error:
        return [f"The deletions after this one could not all be read: {error.message}"]
    if not scan.is_full:
        return []
    consequence = "so the burst may be larger" if is_start_known else "so some may already be gone at this point"
    return [f"Over {MAX_OBJECTS:,} objects were created or deleted within minutes, {consequence}."]


def _bystanders(objects: PastObjects, found: LogRange, incident: Incident) -> list[ParsedKey]:
    """Return the Jobs, pods and the like that had no owner, and were deleted in the same namespaces at that time."""
    last = incident.burst.removals[-1] if incident.burst else incident.start
    namespaces = incident.namespaces - {each.key.name for each in incident.changes if each.key.resource == "namespaces"}
    if not namespaces:
        return []
    with scan_changes(objects, found, lambda key: key.resource in _BYSTANDERS and key.namespace in namespaces) as scan:
        end = scan.clock.interval_at(last.earliest + PAUSE).closing.revision
        scan.read(incident.start.revision - 1, min(end, found.last_revision))
        scan.finish()
    near = (each for each in scan.changes.deletions if each.write.earliest <= last.latest + PAUSE)
    return [each.key for each in near if each.traits.uid and not (each.traits.owners or each.born)]


def _earlier_steps(objects: PastObjects, found: LogRange, incident: Incident) -> EarlierDeletions | None:
    """Return the recent incidents in the same namespaces, or among a deleted definition's resources."""
    related = incident.namespaces | {each.key.name for each in incident.changes if each.key.resource == DEFINITIONS}
    related = related or {each.key.resource for each in incident.changes}

    def is_wanted(key: ParsedKey) -> bool:
        return is_notable(key) and (not key.namespace or key.namespace in related or key.resource in related)

    with scan_changes(objects, found, is_wanted) as scan:
        scan.read(scan.revision_at(incident.start.earliest - _EARLIER_STEPS), incident.start.revision - 1)
        scan.finish()
    steps = islice(Incidents(scan.changes).deletions(related), _MAX_STEPS)
    lasting = [step for step in steps if any(each.fate in ("", "terminating") for each in step.changes)]
    if not lasting:
        return None
    keys = [each.key for step in lasting for each in step.changes if each.fate in ("", "terminating")]
    revision, selection = options_for_all([incident, *lasting], scan.changes.created)
    at = lasting[-1].start.earliest.astimezone(UTC)
    return EarlierDeletions(at=at, revision=revision, summary=name_objects(keys), selection=selection)


def _describe(burst: Burst, target: Removal, others: list[ParsedKey]) -> list[str]:
    subject, notes = describe_key(target.key), []
    if others:
        names = join_first([describe_key(each) for each in others], _MAX_NAMES)
        if len(others) > _MAX_NAMES:
            names += f". By kind: {count_by_kind(Counter(each.resource for each in others))}"
            if namespaces := {each.namespace for each in others} - {""}:
                names += f". Namespaces: {summarize(namespaces)}"
        notes.append(f"{subject} was deleted in a burst with {plural(len(others), 'other object')}: {names}.")
    if burst.removals[0].revision < target.revision:
        notes.append(
            f"This point is before the whole burst. For the one just before {subject}: --revision {target.revision - 1}"
        )
    if burst.is_cut:
        notes.append(
            f"Objects near {subject} were being deleted for minutes, so some may already be gone at this point. "
            "To go back further, use --at."
        )
    return notes


def listing_entry(put: Event) -> ListingEntry | None:
    """Return the little of an object that can be read quickly, or None if the value is not an object."""
    try:
        return stored_object(put).listing_entry()
    except DamagedError:
        return None
