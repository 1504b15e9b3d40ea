"""Dry runs of `restore resume` and `restore abort`: the same refusals, and the steps that would run."""

from holdfast.models.restore import RestoreStep
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.outlived import refuse_outlived
from holdfast.restore.records.rollback import (
    is_rolled_back,
    refuse_rolled_back,
    rolled_back_error,
    steps_to_undo,
)
from holdfast.restore.records.run_state import (
    find_plan,
    is_record_lost,
    owning_execution,
    plan_to_resume,
    refuse_past_no_return,
    refuse_succeeded,
    run_in_progress_error,
    run_of,
)
from holdfast.restore.records.step_states import step_states
from holdfast.runs.following import none_if_run_unknown
from holdfast.runs.run_spec import pin_run_storage
from holdfast.runs.services import Services


def steps_if_resumed(services: Services, cluster_id: str, run: str) -> tuple[RestoreStep, ...] | None:
    """Return the steps that are not done on every node. Raises the same refusals as `resume_change`.

    Return None if the run's record is lost: only the state machine can then check that the plan is genuine.
    """
    if is_record_lost(services, cluster_id, run):
        return None
    record = services.runs.get(cluster_id, run)
    refuse_succeeded(record)
    pin_run_storage(services, record)
    if record.outcome is None:
        view = none_if_run_unknown(lambda: services.restore_executions.view(owning_execution(record)))
        if view is not None and view.status == "RUNNING":
            raise run_in_progress_error(record)
    plan, journal = plan_to_resume(services, run_of(record), record), Journal(services, run_of(record))
    refuse_rolled_back(plan, journal)
    refuse_outlived(services, plan, journal, record=record)
    done = {state.step.name for state in step_states(plan, journal.marks) if state.state == "done"}
    return tuple(step for step in plan.steps if step.name not in done)


def steps_if_aborted(services: Services, cluster_id: str, run: str) -> tuple[RestoreStep, ...] | None:
    """Return the steps to roll back, in that order, or None if the run's record is lost.

    Raises the same refusals as `abort_change`.
    """
    if is_record_lost(services, cluster_id, run):
        return None
    record = services.runs.get(cluster_id, run)
    refuse_past_no_return(services, record)
    plan, journal = find_plan(services, run_of(record), record), Journal(services, run_of(record))
    if plan is None:
        return ()
    if record.outcome is not None and journal.rollback_started and is_rolled_back(plan, journal):
        raise rolled_back_error(plan)
    return steps_to_undo(plan, journal)
