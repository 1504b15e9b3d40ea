"""Keep the plan's surveys for the gate (records/kept_surveys.py)."""

from holdfast.restore.approvals.rules.gate import assumed_authorities
from holdfast.restore.inspection.observe import transport_of
from holdfast.restore.records.kept_surveys import store_surveys
from holdfast.restore.source.rules.kept_answers import surveys_to_keep
from holdfast.restore.stages.base import Job, Stage, Waiting


def _keep(job: Job, _: Waiting | None) -> None:
    nodes = [each.name for each in transport_of(job.spec).nodes]
    if job.observed is None:
        return
    surveys, authorities = surveys_to_keep(job.observed, nodes), assumed_authorities(job.observed, job.plan)
    if surveys or authorities:
        store_surveys(job.services, job.run, surveys, authorities)


STAGE = Stage(_keep, lambda job: job.observed and job.plan.assumes, writes=True)
