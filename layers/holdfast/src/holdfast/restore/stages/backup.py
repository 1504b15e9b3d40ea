"""Load the backup, and check its signature. If a point has not been merged, its base stands in for it."""

from dataclasses import replace

from holdfast.catalogue.rules.chosen_backup import ChosenBackup
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.restore import StartedPoll
from holdfast.restore.plan.plan_inputs import backup_for
from holdfast.restore.source.point import preview_point, with_log_facts
from holdfast.restore.source.wal_point import dry_run_error, needs_wal
from holdfast.restore.stages.base import DryRun, Job, Stage, Waiting


def _load(job: Job, _: Waiting | None) -> None:
    if job.request.target and job.dry_run:
        job.backup = _stand_in(job, job.request.target, job.dry_run)
        job.request = job.request.model_copy(update={"backup": job.backup.manifest.backup_id})
        job.planned_at = job.services.clock()
        return
    job.planned_at = job.planned_at or job.services.clock()
    backup = None if job.request.rancher else backup_for(job.services, job.spec, job.request)
    if backup and job.point:
        # The notes and next changes belong to this target, not to the first one with this revision.
        backup = replace(backup, point=job.point.point)
    if backup and backup.point and job.replayed:
        backup = replace(backup, on_current_timeline=True)
    job.backup = backup


def _stand_in(job: Job, target: RecoveryTarget, dry_run: DryRun) -> ChosenBackup:
    def sleep(seconds: float) -> None:
        dry_run.wait(StartedPoll(wait_s=round(seconds), since=job.started_at, merging=True))

    if not dry_run.reads_snapshots and needs_wal(job.services, job.request):
        raise dry_run_error(job.spec.id)
    backup = preview_point(
        job.services, job.request, target, sleep, reads_wal=dry_run.reads_snapshots, is_down=job.is_down
    )
    return with_log_facts(job.services, job.spec, backup, new_hosts=job.request.mode == "new-hosts")


STAGE = Stage(_load, lambda job: job.needs_plan, repeats=True)
