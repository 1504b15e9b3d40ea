"""Plan a restore that Rancher carries out."""

from holdfast.models.restore import StartedPoll
from holdfast.restore.plan.rancher_planner import poll_rancher_plan
from holdfast.restore.stages.base import Job, Stage, stored
from holdfast.restore.stages.inspection import Inspecting


def _plan(job: Job, state: Inspecting | None) -> Inspecting | None:
    wanted = job.request.rancher
    planned = wanted and poll_rancher_plan(job.services, job.spec, job.request, wanted, job.run, stored(state))
    if isinstance(planned, StartedPoll):
        return Inspecting.load(planned)
    if planned:
        job.refuse(planned.plan.findings)
        job.known_plan, job.emergency = planned.plan, planned.emergency
    return None


STAGE = Stage(_plan, lambda job: job.needs_plan and job.request.rancher, Inspecting)
