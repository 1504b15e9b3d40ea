"""Planning an object restore: compare the selected objects with the cluster, and try each write as a dry run.

Writes are first sent as server-side dry runs, for up to three minutes, and the line `not checked` says what that leaves
open. Holdfast still attempts a `rejected` write after approval, so you can fix the cause in the meantime.
"""

import hashlib
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import cached_property, partial

from holdfast.backup.rules.backup_plan import raise_if_refused
from holdfast.backup.rules.encryption_keys import bundled_keys
from holdfast.catalogue.assessment import find_newest
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.continuous.merged import open_point
from holdfast.continuous.rules.undelete import (
    omission_warnings,
    recreation_warnings,
    uses_encryption,
    with_deleted_keys,
)
from holdfast.errors import PermanentError, RefusedError
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.masking import holds_secrets
from holdfast.models.base import StoredModel
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import RecoveryPoint, RecoveryTarget
from holdfast.models.object_restore import ObjectPart, ObjectPlan, ObjectRequest, PlannedObject
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.restore import ChangeRequest, ChangeRun, RestorePlan, StartedPoll
from holdfast.objects.live.cluster import LiveCluster
from holdfast.objects.live.connection import connect
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.decisions import decide
from holdfast.objects.rules.helm_history import HelmHistories
from holdfast.objects.rules.identity import check_identity
from holdfast.objects.rules.outside import outside_warnings
from holdfast.objects.rules.parts import merge_findings
from holdfast.objects.rules.summary import (
    content_warnings,
    item_findings,
    request_notes,
    selection_warnings,
    steps_for,
    storage_classes,
    unmatched_warnings,
)
from holdfast.objects.rules.terminating import TERMINATING, volumes_at_risk
from holdfast.objects.snapshot import Snapshot
from holdfast.objects.stored_backup import open_backup
from holdfast.restore.objects.concurrent import in_order
from holdfast.restore.objects.lookup import LiveLookup
from holdfast.restore.objects.parts import PartedSelection, repeated_dependencies, select_any, without_repeated
from holdfast.restore.objects.saved import select_copies
from holdfast.restore.objects.selection import MAX_OBJECTS, Selection, cluster_uid, indexed, unmatched_in
from holdfast.restore.objects.source_access import require_source_access
from holdfast.restore.objects.writer import LiveWriter
from holdfast.restore.plan.rules.checks.restore_backup_checks import check_backup_state, check_signature
from holdfast.restore.plan.rules.checks.restore_findings import override_and_sort
from holdfast.restore.records.run_state import load_and_check_hash, load_plan, put_with_hash, run_of
from holdfast.runs.services import Services

# Dry runs that would start after this time are marked as deferred, so that an invocation ends in time.
_MAX_PLANNING_TIME = timedelta(seconds=180)
# After this time, an invocation stores the parts that it has planned, and leaves the others to the next one.
_MAX_POLL_TIME = timedelta(seconds=60)
# A dry run costs the API server as much as the write. Outside the object's namespace it checks only the schema, so
# there, this many objects of a kind stand for all.
_DRY_RUN_SAMPLE = 100


@dataclass(frozen=True)
class _Source:
    """The objects to restore, and what is known about where they come from."""

    selected: Selection | PartedSelection
    uid: str  # of the cluster that they come from
    expected_uid: str  # of the cluster to write to
    keys: Collection[str] | None = None
    findings: tuple[Finding, ...] = ()


class _PlannedPart(StoredModel):
    part: ObjectPart
    items: tuple[PlannedObject, ...]
    findings: tuple[Finding, ...]
    dependencies: tuple[tuple[str, str, str], ...]
    storage_classes: tuple[str, ...]


class _PlannedParts(StoredModel):
    parts: tuple[_PlannedPart, ...]


def plan_objects(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    objects: ObjectRequest,
    backup: ChosenBackup | None,
    *,
    run_id: str,
    preview: bool = False,
    allow_parts: bool = True,
) -> RestorePlan:
    """Return the plan, with any refusals among its findings. This changes nothing and decrypts nothing.

    `backup` is None for an undo. Only the backup's index and the selected objects are read; the run's first step checks
    them against the signed manifest. Raises any error from `open_backup`, `select` and `connect`. Without
    `allow_parts`, for a caller with little time, a selection that needs parts raises RefusedError `too_many_objects`.
    """
    with _planner(services, spec, request, objects, backup, run_id, preview=preview) as planner:
        if isinstance(planner.source.selected, PartedSelection) and not allow_parts:
            text = f"a plan for {len(planner.source.selected)} objects takes too long for a preview over HTTP"
            hint = "Start the run, which waits for approval of its plan, or pass --dry-run on the command line."
            raise RefusedError("too_many_objects", text, hint=hint)
        for members in planner.remaining():
            planner.plan_part(members, planner.now + _MAX_PLANNING_TIME)
        return planner.plan(run_id, preview=preview)


def poll_object_plan(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    objects: ObjectRequest,
    backup: ChosenBackup | None,
    run: ChangeRun,
    poll: StartedPoll | None,
) -> RestorePlan | StartedPoll:
    """Plan like `plan_objects` for as long as one invocation may, and return the poll to continue with if need be."""
    with _planner(services, spec, request, objects, backup, run.run_id, preview=False) as planner:
        raise_if_refused(planner.identity)
        poll = poll or StartedPoll(wait_s=1, since=planner.now)
        for number in range(poll.planned):
            planner.parts += _PlannedParts.model_validate_json(load_and_check_hash(services, run, _file(number))).parts
        stored = len(planner.parts)
        for members in planner.remaining():
            if planner.parts[stored:] and services.clock() > planner.now + _MAX_POLL_TIME:
                body = _PlannedParts(parts=tuple(planner.parts[stored:])).model_dump_json(exclude_defaults=True)
                put_with_hash(services, run, _file(poll.planned), body.encode())
                return poll.model_copy(update={"planned": poll.planned + 1})
            planner.plan_part(members, poll.since + _MAX_PLANNING_TIME)
        return planner.plan(run.run_id, preview=False)


def _file(number: int) -> str:
    return f"planned/{number}.json"


@contextmanager
def _planner(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    objects: ObjectRequest,
    backup: ChosenBackup | None,
    run_id: str,
    *,
    preview: bool,
) -> Iterator["_Planner"]:
    now = services.clock()
    if not preview:
        require_source_access(services, request, run_id)
    with ExitStack() as stack:
        if backup:
            manifest, objects = backup.manifest, with_deleted_keys(objects, backup.point if request.target else None)
            if manifest.source.transport == "api" and objects.all_namespaces and not objects.names:
                objects = objects.model_copy(update={"whole_cluster": True})
            if backup.point and backup.unmerged:
                snapshot = stack.enter_context(open_point(services, backup.point, allow=request.allow))
            else:
                snapshot = stack.enter_context(open_backup(services, manifest.cluster_id, manifest.backup_id))
            snapshot = indexed(snapshot)
            source = _from_backup(services, spec, objects, backup, snapshot)
            if request.target and backup.point and backup.point.deleted and not objects.is_copy:
                advised = objects.model_copy(update={"decrypt": objects.decrypt or uses_encryption(backup)})
                omitted = omissions(services, backup.point, request.target, advised, source.selected, snapshot)
                source = replace(source, findings=(*source.findings, *omitted))
        else:
            source = _from_run(services, spec, objects.undo or "")
        cluster = stack.enter_context(connect(services, spec))
        yield _Planner(services, spec, request, objects, backup, source, cluster, now)


@dataclass
class _Planner:
    """Plans a selection part by part. One that fits in memory has a single part."""

    services: Services
    spec: ClusterSpec
    request: ChangeRequest
    objects: ObjectRequest
    backup: ChosenBackup | None
    source: _Source
    cluster: LiveCluster
    now: datetime
    parts: list[_PlannedPart] = field(default_factory=list)

    @cached_property
    def uid(self) -> str:
        return self.cluster.uid()

    @cached_property
    def identity(self) -> tuple[Finding, ...]:
        source_uid = self.source.uid if self.objects.from_cluster else ""
        found = check_identity(self.spec.id, self.cluster.route, self.uid, self.source.expected_uid, source_uid)
        return override_and_sort(self.request.allow, found)

    def remaining(self) -> list[range]:
        selected = self.source.selected
        ranges = selected.ranges() if isinstance(selected, PartedSelection) else [range(len(selected.candidates))]
        return ranges[len(self.parts) :]

    def plan_part(self, members: range, dry_run_deadline: datetime) -> None:
        whole, objects = self.source.selected, self.objects
        if isinstance(whole, PartedSelection):
            selected, records, claims = whole.read(members), whole.keys.helm_records, whole.keys.claims
        else:
            selected, records, claims = whole, [], []
        earlier = {ParsedKey(*key) for each in self.parts for key in each.dependencies}
        repeated = tuple(repeated_dependencies(selected, earlier))
        selected = without_repeated(selected, repeated)
        candidates, strict = selected.candidates, not objects.allow_unknown_fields
        writer = LiveWriter(self.cluster, (*candidates, *selected.context), self.request.backup or "", strict=strict)
        helm = HelmHistories((*candidates, *(Candidate(key, "") for key in records)), writer.lookup.helm_records)
        writer.lookup.missing_namespaces |= _missing_namespaces(item for each in self.parts for item in each.items)
        backup_id = self.request.backup or ""
        items = decide(candidates, writer.lookup, objects, self.source.keys, helm, selected.context, backup_id)
        helm_warnings = tuple(helm.warnings(list(zip(candidates, items, strict=True))))
        # A dry run sends the object's contents, so none goes to a cluster that is refused.
        if not any(each.level == "refuse" for each in self.identity):
            items = tuple(self._dry_run(writer, candidates, items, dry_run_deadline))
        part = ObjectPart(
            start=members.start, end=members.stop, count=len(items), sha256=selected.sha256, repeated=repeated
        )
        findings = (
            *selection_warnings(objects.from_cluster or self.spec.id, candidates, selected.hidden),
            *content_warnings(list(zip(candidates, items, strict=True)), claims),
            *helm_warnings,
            *unmatched_warnings(selected.unmatched_labels),
        )
        dependencies = tuple(each.key for each in candidates if each.is_dependency)
        classes = tuple(storage_classes(candidates))
        self.parts.append(
            _PlannedPart(part=part, items=items, findings=findings, dependencies=dependencies, storage_classes=classes)
        )

    def plan(self, run_id: str, *, preview: bool) -> RestorePlan:
        spec, request, objects, backup = self.spec, self.request, self.objects, self.backup
        items, parts = tuple(item for each in self.parts for item in each.items), [each.part for each in self.parts]
        is_parted = isinstance(self.source.selected, PartedSelection)
        terminating = [each for each in items if each.code == TERMINATING]
        volumes = volumes_at_risk(terminating, LiveLookup(self.cluster).neighbours)
        findings = (
            *self.source.findings,
            *self.identity,
            *request_notes(objects, (), {name for each in self.parts for name in each.storage_classes}),
            *item_findings(spec.id, items, preview=preview, volumes=volumes),
            *recreation_warnings(objects, items),
            *outside_warnings(objects, items),
            *_undo_limit(items),
            *merge_findings([each.findings for each in self.parts]),
        )
        hashes = "".join(each.sha256 for each in parts)
        return RestorePlan(
            job=request.job,
            cluster_id=spec.id,
            run_id=run_id,
            backup_id=request.backup,
            made_at=self.now,
            driver=spec.driver,
            transport=spec.transport.kind,
            signature=backup.signature if backup else "unchecked",
            manifest_sha256=backup.manifest_sha256 if backup else "",
            allowed=request.allow,
            findings=override_and_sort(request.allow, findings),
            steps=steps_for(objects, items),
            requested_by=request.requested_by,
            objects=ObjectPlan(
                request=objects,
                route=self.cluster.route,
                contents_sha256=hashlib.sha256(hashes.encode()).hexdigest() if is_parted else hashes,
                items=items,
                cluster_uid=self.uid,
                server=self.cluster.server,
                parts=tuple(parts) if is_parted else (),
            ),
        )

    def _dry_run(
        self, writer: LiveWriter, candidates: Sequence[Candidate], items: Sequence[PlannedObject], deadline: datetime
    ) -> Iterator[PlannedObject]:
        earlier = [item for each in self.parts for item in each.items]
        missing = _missing_namespaces((*items, *earlier))
        unsampled = _beyond_sample(items, earlier, missing)
        is_origin = not (self.identity or self.objects.from_cluster)

        def check(position: int) -> PlannedObject:
            candidate, item = candidates[position], items[position]
            if not item.writes or item.action == "complete":
                return item
            # Before the approval, a secret goes only to the cluster that it is known to come from.
            is_secret = not is_origin and holds_secrets(candidate.stored)
            if is_secret or position in unsampled or self.services.clock() > deadline:
                return item.model_copy(update={"dry_run": "deferred"})
            return writer.dry_run(candidate, item, namespace_exists=item.namespace not in missing)

        return in_order(check, range(len(items)), self.cluster.concurrency)


def _beyond_sample(items: Sequence[PlannedObject], earlier: Sequence[PlannedObject], missing: set[str]) -> set[int]:
    """Return the positions of the unaltered objects in missing namespaces, beyond the first of each kind."""
    seen: Counter[tuple[str, str]] = Counter()
    positions = set()
    for position, item in enumerate((*earlier, *items), start=-len(earlier)):
        if item.action == "create" and item.namespace in missing and not item.reason:
            seen[item.api_version, item.kind] += 1
            if seen[item.api_version, item.kind] > _DRY_RUN_SAMPLE:
                positions.add(position)
    return positions


def _missing_namespaces(items: Iterable[PlannedObject]) -> set[str]:
    return {each.name for each in items if each.kind == "Namespace" and each.state == "missing"}


def _undo_limit(items: Sequence[PlannedObject]) -> Iterator[Finding]:
    if (count := sum(each.action == "overwrite" for each in items)) > MAX_OBJECTS:
        text = f"the plan overwrites {count} objects, but one run can undo at most {MAX_OBJECTS}"
        yield refuse("too_many_objects", text, "Restore without --overwrite first, then overwrite with -n or --kind.")


def _from_backup(
    services: Services, spec: ClusterSpec, objects: ObjectRequest, backup: ChosenBackup, snapshot: Snapshot
) -> _Source:
    manifest, selected, uid = backup.manifest, select_any(snapshot, objects), cluster_uid(snapshot)
    keys = bundled_keys(manifest)
    return _Source(
        selected,
        uid,
        _uid_in_newest_backup(services, spec.id) if objects.from_cluster else uid,
        # Some distributions do not list the encryption keys in their bundles. In that case, the keys are unknown.
        None if manifest.bundles and not keys else keys,
        (*check_backup_state(backup), *check_signature(backup), *unmatched_warnings(unmatched_in(snapshot, objects))),
    )


def omissions(
    services: Services,
    point: RecoveryPoint,
    target: RecoveryTarget,
    objects: ObjectRequest,
    selected: Selection | PartedSelection,
    snapshot: Snapshot,
) -> list[Finding]:
    """Compare a selection from the point before a deletion with what was deleted, and with the last backup."""
    keys = set(selected if isinstance(selected, PartedSelection) else (each.key for each in selected.candidates))
    compare = partial(omission_warnings, point, target, objects, keys, set(snapshot.parsed_keys()))
    try:
        with open_backup(services, point.cluster_id, point.base) as base:
            return list(compare(base.parsed_keys()))
    except PermanentError as error:
        text = f"backup {point.base} may have more objects than this point, but cannot be read: {error.message}"
        return [*compare(()), warn("backup_has_more", text, error.hint)]


def _from_run(services: Services, spec: ClusterSpec, run_id: str) -> _Source:
    record = services.runs.get(spec.id, run_id)
    selected = select_copies(services, record, with_secrets=False)
    earlier = load_plan(services, run_of(record), record).objects
    return _Source(selected, "", earlier.cluster_uid or "" if earlier else "")


def _uid_in_newest_backup(services: Services, cluster_id: str) -> str:
    if (backup := find_newest(services.reader, cluster_id, services.clock())) is None:
        return ""
    with open_backup(services, cluster_id, backup) as snapshot:
        return cluster_uid(snapshot)
