"""Plan a restore of objects. A run stores the parts of a large plan between its calls."""

from dataclasses import dataclass

from holdfast.models.change_tasks import RestoreObjects
from holdfast.models.restore import RestorePlan, StartedPoll
from holdfast.restore.objects.plan import plan_objects, poll_object_plan
from holdfast.restore.stages.base import Job, Stage, Waiting, stored
from holdfast.restore.stages.node_plan import with_point


@dataclass(frozen=True, kw_only=True)
class PlanningParts(Waiting):
    marks = ("planned",)
    planned: int = 0


def _plan(job: Job, state: PlanningParts | None) -> PlanningParts | None:
    task = job.request.task
    if not isinstance(task, RestoreObjects):
        return None
    inputs = job.services, job.spec, job.request, task.objects, job.backup
    planned: RestorePlan | StartedPoll
    if job.dry_run:
        planned = plan_objects(*inputs, run_id=job.execution, preview=True, allow_parts=job.dry_run.allow_parts)
    else:
        planned = poll_object_plan(*inputs, job.run, stored(state))
    if isinstance(planned, StartedPoll):
        return PlanningParts.load(planned)
    job.refuse(planned.findings)
    job.known_plan = with_point(planned, job.backup, job.request)
    return None


STAGE = Stage(_plan, lambda job: job.needs_plan, PlanningParts)
