"""The one rule for a run that outlives an update: a plan of another format is shown and rolled back, but never run."""

from collections.abc import Iterator

from pydantic import ValidationError

from holdfast.common.naming import run_key
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.restore import PLAN_FORMAT, RestorePlan
from holdfast.models.run import RunRecord
from holdfast.restore.outcomes.rules.restore_advice import rerun_command
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.rollback import is_rolled_back
from holdfast.restore.records.run_state import BEFORE_APPROVAL, GATE, RUNBOOK, plan_if_intact, run_of
from holdfast.restore.records.step_states import past_no_return
from holdfast.runs.run_spec import pin_run_storage
from holdfast.runs.services import Services

# Six weeks of hourly backups.
_RECENT_RUNS = 1000
_CONTROL_PLANE_JOBS = ("restore", "restore-quorum", "replace-member")


def require_current_format(services: Services, plan: RestorePlan, journal: Journal) -> None:
    """Raise RefusedError `plan_changed` if the plan has another format."""
    if plan.plan_format == PLAN_FORMAT:
        return
    text = f"another release of Holdfast made the plan of {plan.run_id}, in a format that this one does not run"
    raise RefusedError("plan_changed", text, hint=_way_out(services, plan, journal))


def _way_out(services: Services, plan: RestorePlan, journal: Journal) -> str:
    if not past_no_return(plan, journal):
        return f"Cancel the run: holdfast restore abort {plan.run_id}. Then plan again: {rerun_command(plan)}"
    if plan.objects or plan.rancher:
        return f"Plan again for what is left: {rerun_command(plan)}"
    runbook = run_key(plan.cluster_id, plan.run_id, RUNBOOK)
    if services.folder:
        runbook = f"{services.buckets(plan.cluster_id).snapshots}/{runbook}"
    return f"The run is past its point of no return. Resume it with that release, or follow its runbook {runbook}"


def require_safe_update(services: Services) -> None:
    """Raise RefusedError `cluster_at_work` if this release could not finish a run that has passed the gate.

    Also raises the errors of the table.
    """
    for spec in services.clusters.readable()[0]:
        for record in _runs_past_the_gate(services, spec.id):
            if not _can_finish(services, record):
                action = f"Finish it with the stack's release: holdfast restore resume {record.run_id}"
                if record.outcome is None:
                    action = f"Wait for it: holdfast run watch {record.run_id}"
                raise RefusedError(
                    "cluster_at_work",
                    f"the run {record.run_id} has begun to change {spec.id}, and this release could not finish it",
                    hint=f"{action}. If the cluster works again, take a backup: holdfast backup run {spec.id} --wait",
                )


def _runs_past_the_gate(services: Services, cluster_id: str) -> Iterator[RunRecord]:
    """A later backup or restore that has succeeded shows that the cluster no longer needs a failed run."""
    for record in services.runs.list(cluster_id, _RECENT_RUNS):
        if record.status == "succeeded" and record.job in ("backup", *_CONTROL_PLANE_JOBS):
            return
        is_under_way = record.outcome is None and record.progress.phase not in BEFORE_APPROVAL
        was_cleared = GATE in record.bound or record.direction == "finish"
        if record.job in _CONTROL_PLANE_JOBS and (is_under_way or was_cleared):
            yield record


def _can_finish(services: Services, record: RunRecord) -> bool:
    """The deployer may lack access to the plan, whose format is then unknown."""
    try:
        pin_run_storage(services, record)
        plan = plan_if_intact(services, run_of(record), record)
        if plan is None:
            return False
        if plan.plan_format == PLAN_FORMAT:
            return True
        return record.outcome is not None and is_rolled_back(plan, Journal(services, run_of(record)))
    except HoldfastError, ValidationError:
        return False
