"""Prepare the manifests that undo what followed a salvaged point, with the decisions of an object restore.

No cluster is contacted. The last state in the log stands in for it.
"""

import shlex
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import replace
from itertools import islice
from typing import NamedTuple

from holdfast.common.text.name_lists import join_first
from holdfast.continuous.changes import ChangeScan, scan_changes
from holdfast.continuous.clock import LeaseClock
from holdfast.continuous.history_points import HistoryPoint, history_objects
from holdfast.continuous.rules.incidents import Incident, Incidents
from holdfast.continuous.rules.undelete import keys_to_restore
from holdfast.errors import PermanentError
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.kinds import kind_of
from holdfast.formats.wal.history import History
from holdfast.models.object_restore import ObjectRequest, PlannedObject
from holdfast.models.plan import Finding, warn
from holdfast.objects.index import Entry
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.export import ExportedObject, export
from holdfast.objects.rules.manifest import Object
from holdfast.objects.rules.side_effects import export_limits
from holdfast.objects.rules.summary import content_warnings, format_names, format_reasons
from holdfast.objects.rules.terminating import TERMINATING, finish_deletion_hint, volumes_at_risk
from holdfast.objects.rules.versions import version_served
from holdfast.objects.snapshot import Filter, Snapshot
from holdfast.restore.objects.parts import PartedSelection, select_any
from holdfast.restore.objects.selection import indexed, served_versions

_MAX_INCIDENTS = 1000
_MAX_FIELDS = 5
_VOLUMES = "persistentvolumes"
_VOUCH = "Restore it from a backup of the volume. If the disk still exists, use --before-deletion pv/NAME instead."


class SalvagedObjects(NamedTuple):
    exported: list[ExportedObject]
    warnings: list[Finding]


def export_salvaged(
    snapshot: Snapshot, point: HistoryPoint, history: History, *, overwrite: bool, next_incident: bool, named: str = ""
) -> SalvagedObjects:
    """Export from the point's `snapshot`. Raises the same errors as `select_any`.

    `named` is the object of --before-deletion. By naming a deleted volume, the user vouches that its disk exists.
    """
    scan = _scan(history, overwrites=True) if overwrite else None
    if point.deleted:
        keys = keys_to_restore(point.deleted, overwrite=overwrite)
    else:
        scan = scan or _scan(history, overwrites=False)
        keys = _changed_after(scan, point.revision, only_next=overwrite or next_incident)
    if not keys:
        return SalvagedObjects([], [])
    request = ObjectRequest(
        deleted_with=f"revision {point.revision + 1}",
        deleted_keys=keys,
        overwrite=overwrite,
        decrypt=bool(snapshot.load_keys),
    )
    snapshot = indexed(snapshot)
    selected, cluster = select_any(snapshot, request), _LastState(snapshot, history, point.revision)
    kind, _, name = named.partition("/")
    volume = ParsedKey(_VOLUMES, "", name) if kind and snapshot.kind_name(kind).matches_key(_VOLUMES) else None
    found: dict[ParsedKey, tuple[Candidate, ExportedObject]] = {}
    for part in map(selected.read, selected.ranges()) if isinstance(selected, PartedSelection) else [selected]:
        candidates = [replace(each, requested_by_name=True) if each.key == volume else each for each in part.candidates]
        exported = export(candidates, request, include_secrets=True, known=cluster, context=part.context)
        for candidate, each in zip(candidates, exported, strict=True):
            found.setdefault(candidate.key, (candidate, each))
    warnings = list(_warnings(list(found.values()), cluster, point))
    if scan and overwrite:
        written = {key: each.item for key, (_, each) in found.items() if each.file}
        warnings.extend(_later_changes(written, scan, point.revision))
    return SalvagedObjects([each for _, each in found.values()], warnings)


def _scan(history: History, *, overwrites: bool) -> ChangeScan:
    with history_objects(history, LeaseClock(history, None, None), "cluster") as objects:
        (whole,) = objects.log.timeline.ranges
        with scan_changes(objects, whole, overwrites=overwrites) as scan:
            scan.read(history.first, history.last)
            scan.finish()
    return scan


def _later_changes(written: dict[ParsedKey, PlannedObject], scan: ChangeScan, revision: int) -> Iterator[Finding]:
    """Only one of an object's changes after the point is the accident."""
    counts = Counter(each.key for each in scan.changes.deletions if each.revision > revision)
    counts.update(key for key in written for each in scan.edits.get(key, ()) if each > revision)
    if changed := [item for key, item in written.items() if counts[key] > 1]:
        text = f"changed more than once after this point, and all of it is reverted: {format_names(changed)}"
        yield warn(
            "objects_overwritten", text, "Review the manifests with kubectl diff, and add what you want to keep."
        )


def _changed_after(scan: ChangeScan, revision: int, *, only_next: bool) -> tuple[str, ...]:
    """Return the objects of all later incidents, or of only the very next one."""
    incidents = Incidents(scan.changes)
    found = (*islice(incidents.deletions(), _MAX_INCIDENTS), *incidents.overwrites())
    later = [each for each in found if each.changes[-1].revision > revision]
    if only_next:
        later = sorted(later, key=lambda each: _next_write(each, revision))[:1]
    changes = (each for incident in later for each in incident.changes)
    return tuple("/".join(each.key) for each in changes if each.born <= revision < each.revision)


def _next_write(incident: Incident, revision: int) -> int:
    """Return the incident's first revision after this one. Incidents can overlap, so their starts do not order them."""
    revisions = (incident.start.revision, *(each.revision for each in incident.changes))
    return min(each for each in revisions if each > revision)


def _warnings(
    found: list[tuple[Candidate, ExportedObject]], cluster: "_LastState", point: HistoryPoint
) -> Iterator[Finding]:
    decisions, items = [(candidate, each.item) for candidate, each in found], [each.item for _, each in found]
    if terminating := [each for each in items if each.code == TERMINATING]:
        is_readable = all(each["spec"] for each in cluster.neighbours("v1", "PersistentVolume", "", ""))
        hint = finish_deletion_hint(
            terminating, volumes_at_risk(terminating, cluster.neighbours) if is_readable else None
        )
        text = f"still being deleted at the end of the log: {format_names(terminating)}"
        yield warn(TERMINATING, text, f"{hint}\nFor that, repeat this command with a new copy of the log or snapshot.")
    if encrypted := [each for each in items if each.code == "object_encrypted"]:
        text = f"left out, because encrypted: {format_names(encrypted)}"
        yield warn("objects_blocked", text, "Repeat this command with --encryption-config FILE.")
    if blocked := [
        each for each in items if each.action == "blocked" and each.code not in (TERMINATING, "object_encrypted")
    ]:
        yield warn("objects_blocked", f"cannot restore {format_reasons(blocked)}")
    kept = (item for candidate, item in decisions if item.action == "keep" and not candidate.is_dependency)
    if taken := [each for each in kept if each.state != "unchanged" and not each.code]:
        text = f"left out, because they exist at the end of the log: {format_names(taken)}"
        hint = "To put back their former contents, add --overwrite."
        if not point.deleted:  # --overwrite would revert the next incident, which may be another one
            hint = (
                "To put back their former contents, replace the point and --out with --list, and run their "
                "incident's command with --overwrite."
            )
        yield warn("objects_recreated", text, hint)
    if claims := [each for each in items if each.code == "claim_recreated"]:
        yield warn("claim_recreated", f"keeps {format_reasons(claims)}")
    for finding in content_warnings(decisions):
        yield finding.model_copy(update={"hint": _VOUCH}) if finding.code == "volume_lost" else finding
    yield from export_limits(decisions)
    yield from _added_fields(items)


def _added_fields(items: list[PlannedObject]) -> Iterator[Finding]:
    """kubectl apply merges: it removes only the fields that an earlier apply has set."""
    for each in items:
        if each.action == "overwrite" and each.removed_fields:
            paths = join_first(each.fields[: each.removed_fields], _MAX_FIELDS)
            text = f"kubectl apply may not remove what was added to {each.label}: {paths}"
            namespace = ("-n", each.namespace) if each.namespace else ()
            command = shlex.join(("kubectl", "edit", each.label, *namespace))
            yield warn("fields_kept", text, f"Remove it afterwards: {command}")


class _LastState:
    """A `ClusterView` of the end of a history: a point's snapshot, and the events after it."""

    def __init__(self, snapshot: Snapshot, history: History, revision: int) -> None:
        self._snapshot, self._history = snapshot, history
        self._served = served_versions(snapshot)
        # By resource and namespace, and then by name: the entry in the snapshot, or the number of the newest event.
        self._places: defaultdict[tuple[str, str], dict[str, Entry | int]] = defaultdict(dict)
        for entry in snapshot.entries(Filter()):
            if key := snapshot.parse_key(entry.key):
                self._places[key[:2]][key.name] = entry
        for number in history.numbers(revision, history.last):
            if key := snapshot.parse_key(history.event(number).key):
                self._places[key[:2]][key.name] = number
        self._resources: defaultdict[str, set[str]] = defaultdict(set)
        for resource, _ in self._places:
            self._resources[snapshot.custom_kinds.get(resource) or kind_of(resource)].add(resource)

    def served_version(self, candidate: Candidate) -> str:
        return version_served(candidate.api_version, self._served)

    def current(self, candidate: Candidate) -> Object | None:
        return self._read(candidate.key)

    def as_stored(self, candidate: Candidate) -> None:
        del candidate

    def owner(self, namespace: str, reference: Object) -> Object | None:
        found = (
            each
            for place in (namespace, "")
            for each in self.neighbours("", reference["kind"], place, reference["name"])
        )
        return next((each for each in found if not each["metadata"].get("deletionTimestamp")), None)

    def neighbours(self, api_version: str, kind: str, namespace: str, name: str) -> list[Object]:
        del api_version
        keys = (
            ParsedKey(resource, namespace, each)
            for resource in sorted(self._resources[kind])
            for each in ([name] if name else self._places[resource, namespace])
        )
        return list(filter(None, map(self._read, keys)))

    def _read(self, key: ParsedKey) -> Object | None:
        place = self._places[key[:2]].get(key.name)
        if place is None:
            return None
        if isinstance(place, Entry):
            stored = self._snapshot.to_object(place.key, place.revision, self._snapshot.value(place))
        elif (event := self._history.event(place)).deleted:
            return None
        else:
            stored = self._snapshot.to_object(event.key, event.revision, event.value)
        try:
            return stored.decoded()[0]
        except PermanentError:  # it is encrypted or damaged, so only its existence is known
            metadata = {"name": key.name, "namespace": key.namespace, "resourceVersion": ""}
            return {"apiVersion": "", "kind": kind_of(key.resource), "metadata": metadata, "spec": {}}
