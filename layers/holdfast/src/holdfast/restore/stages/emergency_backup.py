"""Take the emergency backup of a running member."""

from dataclasses import dataclass, replace

from holdfast.backup.rules.backup_plan import raise_if_refused
from holdfast.errors import HoldfastError
from holdfast.models.etcd import EndpointFailure
from holdfast.models.plan import BackupPlan
from holdfast.models.restore import RestorePlan
from holdfast.models.run import BackupState
from holdfast.restore.plan.rules.checks.restore_findings import emergency_backup_failed, override_and_sort
from holdfast.restore.source import emergency
from holdfast.restore.stages.base import Job, Stage, Waiting
from holdfast.runs.rules.waiting import wait_for_save


@dataclass(frozen=True, kw_only=True)
class BackingUp(Waiting):
    marks = ("emergency",)
    emergency: BackupState


def _back_up(job: Job, state: BackingUp | None) -> BackingUp | None:
    services, run = job.services, job.run
    job.planned_at = job.planned_at or services.clock()
    if state is None:
        if not isinstance(job.emergency, BackupPlan):
            return None
        begun = emergency.begin(services, run, emergency.EmergencyPlans(backup=job.emergency, plan=job.plan))
        state = BackingUp(wait_s=1, since=job.plan.made_at, emergency=begun)
    plans = emergency.load(services, run)
    try:
        backup = emergency.poll(services, job.spec, run, plans.backup, state.emergency)
    except HoldfastError as error:
        if not emergency.is_final(error):
            raise
        emergency.abandon(services, run, plans.backup)
        job.known_plan = _without_emergency(plans.plan, error)
        return None
    if backup.pending is not None:
        wait_s = wait_for_save(backup.pending, has_just_started=state.emergency.pending is None)
        return replace(state, emergency=backup, wait_s=wait_s)
    job.known_plan = plans.plan
    return None


def _without_emergency(plan: RestorePlan, error: HoldfastError) -> RestorePlan:
    """Drop the emergency backup from the plan. Raises RefusedError `no_emergency_snapshot` unless overridden."""
    findings = override_and_sort(plan.allowed, (*plan.findings, emergency_backup_failed(EndpointFailure.of("", error))))
    raise_if_refused(findings)
    return plan.model_copy(update={"emergency": None, "findings": findings})


STAGE = Stage(_back_up, waits_in=BackingUp, writes=True)
