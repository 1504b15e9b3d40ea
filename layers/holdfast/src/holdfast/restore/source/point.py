"""Restoring a point of the continuous log: get its backup, and add to the plan what the log knows."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from holdfast.catalogue.drill_history import failed_drill_of
from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.continuous.catching_up import await_capture
from holdfast.continuous.log import list_log
from holdfast.continuous.merge_runs import merge_result, merge_run_id, request_merge
from holdfast.continuous.merged import backup_of_point
from holdfast.continuous.points import SAME_COMMAND, resolve_point, timeline_to_latest
from holdfast.continuous.rules.merges import merge_overrides
from holdfast.continuous.timeline import unsigned_end
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.backup import Manifest
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import MergedPoint, RecoveryPoint, RecoveryTarget
from holdfast.models.plan import Finding, info, warn
from holdfast.models.restore import ChangeRequest, ChangeRun, StartedPoll
from holdfast.models.run import Progress
from holdfast.restore.inspection.observe import load_chosen_backup
from holdfast.restore.records.run_state import record_of, require_ownership
from holdfast.restore.source.rules.restore_loss import NEWER_IN_LOG, newer_in_log
from holdfast.runs.data_folder import permission_hint
from holdfast.runs.following import none_if_run_unknown
from holdfast.runs.rules.waiting import wait_in_restore
from holdfast.runs.services import Services

MERGING = "merging-point"  # the step in a run's progress meanwhile
# How long a new execution may take to become visible.
_VISIBLE_WITHIN_S = 30


def poll_merge(
    services: Services,
    request: ChangeRequest,
    target: RecoveryTarget,
    run: ChangeRun,
    poll: StartedPoll | None,
    *,
    is_down: bool = False,
) -> MergedPoint | StartedPoll:
    """Start the merge of the run's target, or poll it. The merge needs the lease, so the run does not hold it yet.

    A cluster that `is_down` is not waited for, because no capture can add to its log.
    """
    source = _source_of(request)
    name = merge_run_id(source, run.started_at, run.run_id)
    if poll is None:
        services.runs.open(record_of(run))
        require_ownership(services, run)
        request_merge(services, source, target, name, request.allow, urgent=is_down)
        services.runs.progress(run.cluster_id, run.run_id, Progress(phase="Started", step=MERGING))
    since = poll.since if poll else services.clock()
    elapsed_s = (services.clock() - since).total_seconds()
    if elapsed_s < _VISIBLE_WITHIN_S:
        merged = none_if_run_unknown(lambda: merge_result(services, source, name))
    else:
        merged = merge_result(services, source, name)
    return merged or StartedPoll(wait_s=wait_in_restore(elapsed_s), since=since, merging=True)


def preview_point(
    services: Services,
    request: ChangeRequest,
    target: RecoveryTarget,
    sleep: Callable[[float], None],
    *,
    reads_wal: bool = False,
    is_down: bool = False,
) -> ChosenBackup:
    """Return the point's backup for a dry run. If the point is not merged yet, its base stands in for it."""
    source, allowed = _source_of(request), merge_overrides(request.allow)
    command = SAME_COMMAND if request.objects else ""
    try:
        replayed = None
        if reads_wal and source == request.cluster:
            from holdfast.restore.source.wal_reading import (
                find_wal_point,  # a run need not load the replay's code
            )

            replayed = find_wal_point(services, source, target, sleep, allowed)
        if not (replayed or is_down):
            await_capture(services, source, target, sleep)
        point = replayed or resolve_point(services, source, target, allow=allowed, command=command)
    except PermanentError as error:
        if error.code != "storage_access_denied":
            raise
        hint = "Reading the log needs ObjectReaderPolicy. Without it, start the run: it shows its plan for approval."
        raise PermanentError(error.code, error.message, hint=permission_hint(services, error, hint)) from error
    backup, exists = backup_of_point(services.reader, point, allowed)
    if exists:
        return replace(load_chosen_backup(services, source, backup), point=point)
    base = replace(load_chosen_backup(services, source, point.base), on_current_timeline=replayed is not None)
    database = base.manifest.database.model_copy(update={"revision": point.revision})
    manifest = base.manifest.model_copy(update={"backup_id": backup, "database": database})
    return replace(base, manifest=manifest, manifest_sha256="", failed_drill="", point=point, unmerged=True)


def _source_of(request: ChangeRequest) -> str:
    return (request.objects and request.objects.from_cluster) or request.cluster


def with_log_facts(
    services: Services, spec: ClusterSpec, backup: ChosenBackup, *, new_hosts: bool = False
) -> ChosenBackup:
    """Add what the cluster's log knows about the time after the backup. An unreadable log never blocks a restore."""
    has_log = spec.continuous is not None and backup.manifest.cluster_id == spec.id
    if not has_log and backup.manifest.merge is None:
        return backup
    try:
        mismatch = tuple(_mismatch_warning(services, backup.manifest))
        if not has_log:
            return replace(backup, notes=mismatch)
        unsigned = tuple(_unsigned_note(services, spec, backup, new_hosts=new_hosts))
        if backup.point:
            state = services.captures.get(spec.id)
            is_current = state is not None and state.timeline == backup.point.timeline
            notes = (*mismatch, *unsigned, *_stand_in_note(backup), *_drill_warning(services, backup.point))
            return replace(backup, on_current_timeline=is_current, notes=notes)
        newer = newer_in_log(timeline_to_latest(services, spec.id), backup.manifest)
        return replace(backup, notes=(*newer, *unsigned))
    except HoldfastError as error:
        text = f"the continuous log may have newer writes, but cannot be read: {error.message}"
        return replace(backup, notes=(warn(NEWER_IN_LOG, text, error.hint),))


def _unsigned_note(
    services: Services, spec: ClusterSpec, backup: ChosenBackup, *, new_hosts: bool
) -> Iterator[Finding]:
    end = unsigned_end(services, spec)
    if end and backup.manifest.database.revision < end.range.last_revision:
        yield info(NEWER_IN_LOG, end.text, end.hint(new_hosts=new_hosts))


def _mismatch_warning(services: Services, manifest: Manifest) -> Iterator[Finding]:
    """Warn if a backup was merged from revisions that a later proof has marked."""
    if manifest.merge is None:
        return
    point = manifest.merge.point
    markers = (file for file in list_log(services.reader, point.cluster_id, point.timeline) if file.kind == "mismatch")
    for marker in (each for each in markers if max(each.after, point.base_revision) < min(each.last, point.revision)):
        yield warn(
            "log_mismatch",
            f"{manifest.backup_id} was merged from the log, whose revisions {marker.after + 1} to {marker.last} were "
            "later found to contradict a backup, so it may lack writes",
            f"Choose another backup or point: holdfast timeline {point.cluster_id}",
        )


def _drill_warning(services: Services, point: RecoveryPoint) -> Iterator[Finding]:
    if drill := failed_drill_of(services.reader, point.cluster_id, point.base, services.clock()):
        yield warn(
            "backup_failed_drill",
            f"the point's base {point.base} failed its last restore drill, so this restore may fail too",
            f"Check the cause first: holdfast drill show {point.cluster_id} {drill}",
        )


def _stand_in_note(backup: ChosenBackup) -> Iterator[Finding]:
    if backup.unmerged and backup.point:
        yield info(
            "point_not_merged",
            f"the point is not merged yet, so the size, hash and encryption keys are those of {backup.point.base}",
            "The run merges the point first, and checks the result before it asks for approval.",
        )
