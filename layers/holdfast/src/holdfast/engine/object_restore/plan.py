"""Planning an object restore: compare the selected objects with the cluster, and try each write as a dry run."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from holdfast.engine.catalogue.catalog import newest_verified
from holdfast.engine.live.connection import connect
from holdfast.engine.object_restore.saved import select_copies
from holdfast.engine.object_restore.selection import Selection, cluster_uid, select
from holdfast.engine.object_restore.source_access import require_source_access
from holdfast.engine.object_restore.writer import LiveWriter
from holdfast.engine.objects.stored_backup import open_backup
from holdfast.engine.restore.run_state import load_plan, run_of
from holdfast.engine.services import Services
from holdfast.models.cluster import ClusterSpec
from holdfast.models.object_restore import ObjectPlan, ObjectRequest, PlannedObject
from holdfast.models.plan import Finding
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.objects.masking import holds_secrets
from holdfast.planning.object_restore.candidates import Candidate
from holdfast.planning.object_restore.decisions import decide
from holdfast.planning.object_restore.helm_history import HelmHistories
from holdfast.planning.object_restore.identity import check_identity
from holdfast.planning.object_restore.summary import findings, request_notes, selection_warnings, steps_for
from holdfast.planning.restores.observed_cluster import ChosenBackup
from holdfast.planning.restores.restore_backup_checks import check_backup_state, check_signature
from holdfast.planning.restores.restore_findings import override_and_sort

# Planning must fit in one function invocation. Dry runs that would start after this time are marked as deferred.
_MAX_PLANNING_TIME = timedelta(seconds=180)


@dataclass(frozen=True)
class _Source:
    """The objects to restore, and what is known about where they come from."""

    selected: Selection
    expected_uid: str  # of the cluster to write to
    keys: Collection[str] | None = None
    findings: tuple[Finding, ...] = ()


def plan_objects(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    objects: ObjectRequest,
    backup: ChosenBackup | None,
    *,
    run_id: str,
    preview: bool = False,
) -> RestorePlan:
    """Return the plan, with any refusals among its findings. This changes nothing and decrypts nothing.

    `backup` is None for an undo. Only the backup's index and the selected objects are read; the run's first step checks
    them against the signed manifest. Raises any error from `open_backup`, `select` and `connect`.
    """
    now = services.clock()
    if not preview:
        require_source_access(services, request, run_id)
    source = _from_backup(services, spec, objects, backup) if backup else _from_run(services, spec, objects.undo or "")
    selected, candidates = source.selected, source.selected.candidates
    with connect(services, spec) as cluster:
        uid = cluster.uid()
        source_uid = selected.cluster_uid if objects.from_cluster else ""
        identity = override_and_sort(
            request.allow, check_identity(spec.id, cluster.route, uid, source.expected_uid, source_uid)
        )
        writer = LiveWriter(cluster, candidates, request.backup or "", strict=not objects.allow_unknown_fields)
        helm = HelmHistories(candidates, writer.lookup.helm_records)
        items = decide(candidates, writer.lookup, objects, source.keys, helm)
        helm_warnings = tuple(helm.warnings(list(zip(candidates, items, strict=True))))
        # A dry run sends the object's contents, so none goes to a cluster that is refused.
        if not any(each.level == "refuse" for each in identity):
            is_origin = not (identity or objects.from_cluster)
            items = tuple(_dry_run(services, writer, candidates, items, now + _MAX_PLANNING_TIME, is_origin=is_origin))
    all_findings = (
        *source.findings,
        *identity,
        *request_notes(objects, candidates),
        *selection_warnings(objects.from_cluster or spec.id, candidates, selected.hidden),
        *findings(spec.id, candidates, items, preview=preview),
        *helm_warnings,
    )
    return RestorePlan(
        job=request.job,
        cluster_id=spec.id,
        run_id=run_id,
        backup_id=request.backup,
        made_at=now,
        driver=spec.driver,
        transport=spec.transport.kind,
        signature=backup.signature if backup else "unchecked",
        manifest_sha256=backup.manifest_sha256 if backup else "",
        allowed=request.allow,
        findings=override_and_sort(request.allow, all_findings),
        steps=steps_for(objects, items),
        requested_by=request.requested_by,
        objects=ObjectPlan(
            request=objects,
            route=cluster.route,
            contents_sha256=selected.sha256,
            items=items,
            cluster_uid=uid,
            server=cluster.server,
        ),
    )


def _from_backup(services: Services, spec: ClusterSpec, objects: ObjectRequest, backup: ChosenBackup) -> _Source:
    manifest = backup.manifest
    with open_backup(services, manifest.cluster_id, manifest.backup_id) as snapshot:
        selected = select(snapshot, objects)
    keys = {key for bundle in manifest.bundles for key in bundle.encryption_keys}
    return _Source(
        selected,
        _uid_in_newest_backup(services, spec.id) if objects.from_cluster else selected.cluster_uid,
        # Some distributions do not list the encryption keys in their bundles. In that case, the keys are unknown.
        None if manifest.bundles and not keys else keys,
        (*check_backup_state(backup), *check_signature(backup)),
    )


def _from_run(services: Services, spec: ClusterSpec, run_id: str) -> _Source:
    record = services.runs.get(spec.id, run_id)
    selected = select_copies(services, record, with_secrets=False)
    earlier = load_plan(services, run_of(record), record).objects
    return _Source(selected, earlier.cluster_uid or "" if earlier else "")


def _uid_in_newest_backup(services: Services, cluster_id: str) -> str:
    if (backup := newest_verified(services.reader, cluster_id)) is None:
        return ""
    with open_backup(services, cluster_id, backup) as snapshot:
        return cluster_uid(snapshot)


def _dry_run(
    services: Services,
    writer: LiveWriter,
    candidates: Sequence[Candidate],
    items: Sequence[PlannedObject],
    deadline: datetime,
    *,
    is_origin: bool,
) -> Iterator[PlannedObject]:
    missing_namespaces = {each.name for each in items if (each.kind, each.state) == ("Namespace", "missing")}
    for candidate, item in zip(candidates, items, strict=True):
        if not item.writes:
            yield item
        # Before the approval, a secret goes only to the cluster that it is known to come from.
        elif services.clock() > deadline or (not is_origin and holds_secrets(candidate.stored)):
            yield item.model_copy(update={"dry_run": "deferred"})
        else:
            yield writer.dry_run(candidate, item, namespace_exists=item.namespace not in missing_namespaces)
