"""Store and sign the plan, and release the lease, so that backups can run while the plan awaits approval."""

from holdfast.common.naming import run_key
from holdfast.distributions import distribution_of
from holdfast.restore.records.plan_signature import sign_plan
from holdfast.restore.records.run_state import PLAN, put_with_hash
from holdfast.restore.runbooks.backup_runbook import put_runbook
from holdfast.restore.runbooks.rules.runbook import runbook
from holdfast.restore.stages.base import Job, Stage, Waiting


def _store(job: Job, _: Waiting | None) -> None:
    """The manual equivalents of the plans without a runbook are `object extract` and `rancher restore --rancher`."""
    services, run, plan = job.services, job.run, job.plan
    body = plan.model_dump_json(indent=None if plan.objects and plan.objects.parts else 2).encode()
    put_with_hash(services, run, PLAN, body)
    if not plan.objects:
        sign_plan(services, run.cluster_id, run.run_id, body)
    if not (plan.objects or plan.rancher):
        rendered = runbook(plan, distribution_of(plan.driver).runbook, services.buckets(run.cluster_id))
        put_runbook(services.writer, run_key(run.cluster_id, run.run_id, ""), rendered)
    services.leases.release(run.cluster_id, run.run_id)


STAGE = Stage(_store, writes=True)
