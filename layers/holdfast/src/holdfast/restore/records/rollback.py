"""The state of a rollback.

A run cannot be resumed once its rollback has begun, and cannot be aborted once the rollback is complete.
"""

from holdfast.errors import RefusedError
from holdfast.models.restore import RestorePlan, RestoreStep
from holdfast.restore.outcomes.rules.restore_advice import rerun_command
from holdfast.restore.records.journal import Journal, refuse_rollback_begun


def steps_to_undo(plan: RestorePlan, journal: Journal) -> tuple[RestoreStep, ...]:
    """Return the started steps that have an `undo`, in reverse order."""
    return tuple(step for step in reversed(_started_steps(plan, journal)) if step.undo)


def is_rolled_back(plan: RestorePlan, journal: Journal) -> bool:
    """Return whether every started step is rolled back."""
    return all(is_step_finished(journal, step, undo=True) for step in steps_to_undo(plan, journal))


def current_step_name(plan: RestorePlan, journal: Journal) -> str:
    """Return the name of the last step that has started but not finished, or ""."""
    return next(
        (
            step.name
            for step in reversed(_started_steps(plan, journal))
            if not is_step_finished(journal, step, undo=False)
        ),
        "",
    )


def is_step_finished(journal: Journal, step: RestoreStep, *, undo: bool) -> bool:
    """Return whether the step is done on all its nodes. With `undo`, return whether it is rolled back instead."""
    if undo:
        return all(journal.is_undone(step, each.node) for each in step.commands if journal.was_started(step, each.node))
    return all(journal.is_done(step, each.node) for each in step.commands) and journal.is_agreed(step)


def refuse_rolled_back(plan: RestorePlan, journal: Journal) -> None:
    """Raise RefusedError `run_taken_back` if the run was fully or partly rolled back."""
    if journal.rollback_started and is_rolled_back(plan, journal):
        raise rolled_back_error(plan)
    refuse_rollback_begun(journal, plan.run_id)


def rolled_back_error(plan: RestorePlan) -> RefusedError:
    """Return the error for a run that has nothing left to resume or roll back."""
    return RefusedError(
        "run_taken_back",
        f"the run {plan.run_id} was rolled back, and the cluster is as it was before",
        hint=f"Start a new one: {rerun_command(plan)}",
    )


def _started_steps(plan: RestorePlan, journal: Journal) -> tuple[RestoreStep, ...]:
    return tuple(step for step in plan.steps if any(journal.was_started(step, each.node) for each in step.commands))
