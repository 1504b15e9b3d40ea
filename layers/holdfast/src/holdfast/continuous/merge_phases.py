"""The Started and Snapshot states of a merge: a run that turns a point of the continuous log into a backup.

A merge never contacts the cluster, which may be down or gone. The new backup takes the layout of the nodes from its
base, and refers to the base's secrets bundles, because no role may copy them. Retention keeps that base meanwhile.
"""

from datetime import datetime
from pathlib import Path
from tempfile import TemporaryFile

from holdfast.backup.backup import load_plan, open_run, refuse_sealed, run_of_request, save_plan
from holdfast.backup.packed_database import PackedDatabase
from holdfast.backup.rules.parts import part_size
from holdfast.backup.transfer import transfer_packed
from holdfast.catalogue.plans import read_backup_plan
from holdfast.catalogue.signing import load_signed
from holdfast.common.naming import SNAPSHOT, backup_key, backup_prefix
from holdfast.common.timeouts import LEASE_DURATION
from holdfast.continuous.catching_up import CAPTURE_POLL_S, catch_up
from holdfast.continuous.damage import mark_damage_at, mark_damage_at_base, marking_damage
from holdfast.continuous.log import open_log
from holdfast.continuous.merged import backup_of_point, is_rekeyed, merging, next_bundles
from holdfast.continuous.points import SAME_COMMAND, resolve_point
from holdfast.continuous.rules.merges import choose_bundles, merge_overrides, require_mergeable_size
from holdfast.errors import InvalidInputError, PermanentError, RefusedError
from holdfast.formats.snapshot.inventory import read_summary
from holdfast.models.backup import Manifest, MergeOrigin
from holdfast.models.continuous import MergedPoint
from holdfast.models.plan import BackupPlan, MemberChoice, MergePlan
from holdfast.models.run import BackupRequest, BackupRun, BackupState, ErrorInfo, Pending
from holdfast.objects.stored_backup import download_snapshot
from holdfast.runs.leases import lease_cluster
from holdfast.runs.progress import ProgressReporter, enter_phase
from holdfast.runs.services import Services


def start_merge(
    services: Services, request: BackupRequest, run_id: str, started_at: datetime, pending: Pending | None = None
) -> BackupState:
    """Resolve the target and plan its merge. The run is skipped if the point already has a backup.

    It is skipped as well if the target is refused, so that a mistyped time raises no alarm about failed backups.
    """
    del pending  # each poll starts afresh
    run, target, allowed = run_of_request(request, run_id, started_at), request.target, merge_overrides(request.allow)
    if target is None:
        raise InvalidInputError("input_invalid", "a merge needs a target")
    spec = services.clusters.get(request.cluster)
    services.pin_storage(spec)
    if not request.urgent and not catch_up(services, spec.id, target, started_at):
        return BackupState(run=run, pending=Pending(stage="capture", wait_s=CAPTURE_POLL_S, since=started_at))
    try:
        with marking_damage(services, spec.id):
            point = resolve_point(services, spec.id, target, allow=allowed, command=SAME_COMMAND)
        mark_damage_at(services, spec.id, point.unread_key)
        backup, exists = backup_of_point(services.reader, point, allowed)
        run = run.model_copy(update={"backup_id": backup})
        if exists:
            reason = f"revision {point.revision} was already merged into backup {backup}"
            return BackupState(run=run, skipped=reason, merged=MergedPoint(point=point, backup_id=backup))
        plan = plan_merge(services, run, MergeOrigin(point=point, allowed=allowed))
        leased = lease_cluster(services, spec.id, run_id, LEASE_DURATION)
    except (InvalidInputError, RefusedError) as error:
        return BackupState(run=run, skipped=error.code, refusal=ErrorInfo.of(error))
    if leased != spec:
        text = f"the configuration of {spec.id} changed while the merge was starting"
        raise PermanentError("cluster_changed", text, hint="Run the command again.")
    open_run(services, run, spec)
    # The backup is not locked: it expires within days, and its base and the log are locked already.
    return save_plan(services, spec, run, plan).model_copy(update={"bundled": False, "lock": None})


def plan_merge(services: Services, run: BackupRun, origin: MergeOrigin) -> BackupPlan:
    """Plan a point's backup. Raises RefusedError `manifest_unsigned` or `point_too_large`."""
    base = _signed_manifest(services, run.cluster_id, origin.point.base, origin)
    require_mergeable_size(base)
    layout, source = read_backup_plan(services.reader, base), base.source
    reason = f"merged from backup {base.backup_id} and {origin.point.log_name}"
    return BackupPlan(
        cluster_id=run.cluster_id,
        run_id=run.run_id,
        backup_id=run.backup_id,
        kind=run.kind,
        made_at=services.clock(),
        driver=source.driver,
        transport=source.transport,
        etcd_cluster_id=source.etcd_cluster_id,
        member=MemberChoice(
            endpoint=source.endpoint,
            member_id=source.member_id,
            name=source.member_name,
            version=source.etcd_version,
            reason=reason,
            node=source.node,
        ),
        expected_bytes=base.snapshot.raw_size,
        part_bytes=part_size(base.snapshot.raw_size),
        surveys=layout.surveys if layout else (),
        pair=layout.pair if layout else False,
        keep_at=layout.keep_at if layout else None,
        merge=MergePlan(
            origin=origin,
            source=source.model_copy(update={"reason": reason, "own_snapshot": ""}),
            base=base.snapshot,
            bundles=base.bundles,
            next_bundles=next_bundles(services, base, origin.point),
        ),
        findings=(),
    )


def _signed_manifest(services: Services, cluster_id: str, backup: str, origin: MergeOrigin) -> Manifest:
    """Load the base. Raises RefusedError `manifest_unsigned`, because the new signature would vouch for it."""
    signed = load_signed(services, cluster_id, backup)
    if signed.signature == "missing" and "manifest_unsigned" not in origin.allowed:
        raise RefusedError(
            "manifest_unsigned",
            f"the manifest of the point's base {backup} has no signature, although this installation signs its backups",
            hint="If the backup predates the signing key, use --allow manifest_unsigned. Otherwise find out who wrote "
            "to the bucket.",
        )
    return signed.manifest


def merge_snapshot(services: Services, state: BackupState, work_dir: Path) -> BackupState:
    """Merge the point in `work_dir`, upload it, and choose the bundles that can decrypt it."""
    run = state.run
    enter_phase(services, run, "Snapshot")
    refuse_sealed(services, run)
    merge = load_plan(services, state).merge
    if merge is None:
        raise PermanentError("backup_plan_changed", f"the plan of {run.run_id} names no point")
    services.writer.abort_uploads(backup_prefix(run.cluster_id, run.backup_id))
    point = merge.origin.point
    with TemporaryFile(dir=work_dir) as file:
        with (
            marking_damage(services, run.cluster_id),
            merging(services, point, merge.base, work_dir, merge.origin.allowed) as database,
        ):
            packed = PackedDatabase(database, file)
        snapshot = transfer_packed(
            packed,
            services.writer,
            backup_key(run.cluster_id, run.backup_id, SNAPSHOT),
            part_bytes=part_size(packed.raw_size),
            clock=services.clock,
            progress=ProgressReporter(services, run, "Snapshot", packed.raw_size).report,
        )
    log = open_log(services, run.cluster_id, point.timeline, merge.origin.allowed)
    mark_damage_at_base(services, run.cluster_id, log, point.base_revision)
    bundles = merge.bundles
    if merge.next_bundles:
        with download_snapshot(services.reader, snapshot, work_dir) as source:
            keys = read_summary(source, snapshot.sha256, snapshot.raw_size).encryption_keys
        bundles = choose_bundles(bundles, merge.next_bundles, keys, rekeyed=is_rekeyed(services, point))
    return state.model_copy(update={"snapshot": snapshot, "bundles": bundles})
