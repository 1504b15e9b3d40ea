"""Keep the facts of the newest known state, and list what the restore undoes (undoes.py)."""

from holdfast.restore.impact.undoes import add_undoes
from holdfast.restore.stages.base import Job, Stage, Waiting


def _add(job: Job, _: Waiting | None) -> None:
    job.known_plan = add_undoes(
        job.services,
        job.spec,
        job.request,
        job.plan,
        is_preview=job.dry_run is not None,
        reads_snapshots=job.reads_snapshots,
        began_at=None if job.dry_run else job.planned_at,  # no function's time limit ends a dry run
    )


STAGE = Stage(_add)
