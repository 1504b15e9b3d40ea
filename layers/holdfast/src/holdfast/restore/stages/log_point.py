"""Have a point of the continuous log merged into a backup. From then on, the request names that backup."""

from dataclasses import dataclass

from holdfast.models.continuous import MergedPoint
from holdfast.models.restore import StartedPoll
from holdfast.restore.source.point import poll_merge
from holdfast.restore.stages.base import Job, Stage, Waiting


@dataclass(frozen=True, kw_only=True)
class Merging(Waiting):
    marks = ("merging",)
    merging: bool = True


def _merge(job: Job, _: Merging | None) -> Merging | None:
    """With a later stage's poll, this only reads the merge's result."""
    target = job.request.target
    merged: MergedPoint | StartedPoll | None = job.replayed
    if target and not merged:
        merged = poll_merge(job.services, job.request, target, job.run, job.poll, is_down=job.is_down)
    if isinstance(merged, StartedPoll):
        return Merging.load(merged)
    if merged:
        job.point, job.request = merged, job.request.model_copy(update={"backup": merged.backup_id})
        job.has_lease = False
    return None


STAGE = Stage(_merge, lambda job: job.request.target and not job.is_stored, Merging, writes=True, repeats=True)
