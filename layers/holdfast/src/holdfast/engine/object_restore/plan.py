"""Planning an object restore: compare the selected objects with the cluster, and try each write as a dry run."""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta

from holdfast.engine.live.connection import connect
from holdfast.engine.object_restore.selection import select
from holdfast.engine.object_restore.writer import LiveWriter
from holdfast.engine.objects.stored_backup import open_backup
from holdfast.engine.services import Services
from holdfast.models.cluster import ClusterSpec
from holdfast.models.object_restore import ObjectPlan, ObjectRequest, PlannedObject
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.planning.object_restore.candidates import Candidate
from holdfast.planning.object_restore.decisions import decide
from holdfast.planning.object_restore.summary import STEPS, findings, selection_warnings
from holdfast.planning.restores.observed_cluster import ChosenBackup
from holdfast.planning.restores.restore_backup_checks import check_backup_state, check_signature
from holdfast.planning.restores.restore_findings import override_and_sort

# Planning must fit in one function invocation. Dry runs that would start after this time are marked as deferred.
_MAX_PLANNING_TIME = timedelta(seconds=180)


def plan_objects(
    services: Services,
    spec: ClusterSpec,
    request: ChangeRequest,
    objects: ObjectRequest,
    backup: ChosenBackup,
    *,
    run_id: str,
    preview: bool = False,
) -> RestorePlan:
    """Return the plan, with any refusals among its findings. This changes nothing and decrypts nothing.

    Unless `preview` is set, the whole snapshot is checked against its signed manifest. Raises any error from
    `open_backup`, `select` and `connect`.
    """
    now, manifest = services.clock(), backup.manifest
    deadline = now + _MAX_PLANNING_TIME
    with open_backup(services, spec.id, manifest.backup_id, full_download=not preview) as snapshot:
        selected = select(snapshot, objects)
    candidates = selected.candidates
    keys = {key for bundle in manifest.bundles for key in bundle.encryption_keys}
    with connect(services, spec) as cluster:
        writer = LiveWriter(cluster, candidates, manifest.backup_id, strict=not objects.allow_unknown_fields)
        # Some distributions do not list the encryption keys in their bundles. In that case, the keys are unknown.
        items = decide(candidates, writer.lookup, objects, None if manifest.bundles and not keys else keys)
        items = tuple(_dry_run(services, writer, candidates, items, deadline))
    warnings = selection_warnings(spec.id, candidates, selected.hidden)
    all_findings = (
        *check_backup_state(backup),
        *check_signature(backup),
        *warnings,
        *findings(spec.id, candidates, items),
    )
    return RestorePlan(
        job=request.job,
        cluster_id=spec.id,
        run_id=run_id,
        backup_id=manifest.backup_id,
        made_at=now,
        driver=spec.driver,
        transport=spec.transport.kind,
        signature=backup.signature,
        manifest_sha256=backup.manifest_sha256,
        allowed=request.allow,
        findings=override_and_sort(request.allow, all_findings),
        steps=STEPS,
        requested_by=request.requested_by,
        objects=ObjectPlan(request=objects, route=cluster.route, contents_sha256=selected.sha256, items=items),
    )


def _dry_run(
    services: Services,
    writer: LiveWriter,
    candidates: Sequence[Candidate],
    items: Sequence[PlannedObject],
    deadline: datetime,
) -> Iterator[PlannedObject]:
    missing_namespaces = {each.name for each in items if (each.kind, each.state) == ("Namespace", "missing")}
    for candidate, item in zip(candidates, items, strict=True):
        if not item.writes:
            yield item
        elif services.clock() > deadline:
            yield item.model_copy(update={"dry_run": "deferred"})
        else:
            yield writer.dry_run(candidate, item, namespace_exists=item.namespace not in missing_namespaces)
