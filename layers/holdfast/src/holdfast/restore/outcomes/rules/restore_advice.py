"""Explain why a restore failed and what to do next."""

import json
import shlex

from holdfast.common.text.failure import AWS_ERRORS, error_of, phase_of
from holdfast.common.times import target_options
from holdfast.models.restore import Change, RestorePlan
from holdfast.models.restore_options import RestoreMode
from holdfast.models.run import CaughtError, ErrorInfo, Job
from holdfast.objects.rules.summary import cli_arguments
from holdfast.restore.execution.rules.rancher_plan import RANCHER_FAILED, rancher_arguments

# How an error message refers to a step.
STEP_LABEL = "the step"
PLAN_OUTDATED = "plan_outdated"
_DECLINED = "Holdfast.Declined"
_ANOTHER_RUN_BY_JOB: dict[Change, str] = {"replace-member": "another replacement"}


def innermost_error(caught: CaughtError) -> CaughtError:
    """Return a nested execution's own error, which startExecution.sync wraps in a description of that execution."""
    try:
        description = json.loads(caught.cause)
    except ValueError:
        return caught
    if not isinstance(description, dict) or "ExecutionArn" not in description:
        return caught
    inner = {
        "Error": str(description.get("Error") or f"Execution.{description.get('Status', '')}"),
        "Cause": str(description.get("Cause") or ""),
    }
    return innermost_error(CaughtError.model_validate(inner))


def caught_error(caught: CaughtError, phase: str = "") -> ErrorInfo:
    inner = innermost_error(caught)
    if inner.name == _DECLINED:
        return ErrorInfo(code="approval_declined", family="refused", message=inner.cause[:500])
    if inner.name == "States.Timeout" and phase == "Approval":
        return ErrorInfo(code="approval_timeout", family="refused", message="the plan was not approved in time")
    error = error_of(inner.name, inner.cause)
    # The hints in AWS_ERRORS are written for backups, so drop them. `with_advice` adds a hint for the restore.
    return error.model_copy(update={"hint": ""}) if inner.name in AWS_ERRORS else error


def failed_phase(caught: CaughtError) -> str:
    return phase_of(innermost_error(caught).cause)


def with_step(error: ErrorInfo, step: str) -> ErrorInfo:
    """Add the current step to an error that names none, as happens when an execution is stopped."""
    if not step or error.step:
        return error
    return error.model_copy(update={"message": f"{error.message}, at {STEP_LABEL} {step}", "step": step})


def with_advice(
    error: ErrorInfo,
    job: Change,
    run_id: str,
    *,
    started: bool,
    past_no_return: bool,
    rolled_back: bool,
    rollback_started: bool,
    retry_command: str = "",
    by_rancher: bool = False,
) -> ErrorInfo:
    """Add the cluster's current state and the next command to the error's hint.

    `started` is true once any step has started. If `rollback_started` is true, the run can no longer be resumed.
    `retry_command` starts an equivalent run.
    """
    if error.code == "run_record_lost":  # the cluster's state is unknown, and the hint already has the commands
        return error
    start_again = (
        f"start a new one: {retry_command}" if retry_command else f"start {_ANOTHER_RUN_BY_JOB.get(job, 'another run')}"
    )
    if error.code == PLAN_OUTDATED:  # the hint ends with the command for a new plan
        state = _outdated_state(run_id, started=started, past_no_return=past_no_return, rolled_back=rolled_back)
        if by_rancher and started:
            state = "Rancher does not have this run's request."
        return error.model_copy(update={"hint": f"{state} {error.hint}"})
    if not started:
        next_step = "Nothing was changed."
    elif by_rancher and error.code in (RANCHER_FAILED, "rancher_work_replaced", "rancher_asked_meanwhile"):
        next_step = f"If the cluster still needs a restore, {start_again}"
    elif by_rancher:
        next_step = f"Rancher may still be restoring. To follow it and record its end: holdfast restore resume {run_id}"
    elif rolled_back:
        next_step = f"The run was rolled back: the cluster is as it was before. Fix the cause, then {start_again}"
    elif error.code == "objects_not_ready":
        next_step = f"The application is not ready. Fix the cause, then check again: holdfast restore resume {run_id}"
    elif job == "restore-objects":
        next_step = f"Restored objects stay in place. Fix the cause, then run it again: {retry_command}"
    elif past_no_return:
        next_step = f"The old data is kept on the nodes. Fix the cause, then: holdfast restore resume {run_id}"
    elif rollback_started:
        next_step = f"Some steps have not been rolled back. Fix the cause, then: holdfast restore abort {run_id}"
    else:
        next_step = f"To continue: holdfast restore resume {run_id}. To roll back: holdfast restore abort {run_id}"
    hint = error.hint.rstrip()
    separator = " " if hint.endswith(".") else "\n"  # a command must end its line, so that it can be pasted
    return error.model_copy(update={"hint": f"{hint}{separator}{next_step}".strip()})


def _outdated_state(run_id: str, *, started: bool, past_no_return: bool, rolled_back: bool) -> str:
    if not started:
        return "Nothing was changed."
    if past_no_return:
        return "The old data is kept on the nodes."
    return "The run was rolled back." if rolled_back else f"Roll it back first: holdfast restore abort {run_id}."


def rerun_command(plan: RestorePlan) -> str:
    """Return the command that starts a new run with this plan's options."""
    backup = target_options(plan.unmerged) if plan.unmerged else plan.backup_id
    command = start_command(plan.job, plan.cluster_id, backup, mode=plan.mode, node=plan.replaced)
    if plan.source:  # the newest state may be another one by then
        quorum = " --quorum" if plan.source.is_quorum_restore else ""
        mode = f" --mode {plan.mode}" if plan.mode not in (None, "etcd") else ""
        command = f"holdfast restore run {plan.cluster_id}{quorum}{mode}"
    if plan.rancher:
        command = f"holdfast rancher restore {plan.cluster_id} {rancher_arguments(plan.rancher.request)}"
    if plan.objects:
        request = plan.objects.request
        if any(each.code == "object_encrypted" for each in plan.objects.items):  # or they would fail again
            request = request.model_copy(update={"decrypt": True})
        source, into = (
            (request.from_cluster, f" --into {plan.cluster_id}") if request.from_cluster else (plan.cluster_id, "")
        )
        verb = "undo" if request.undo else f"restore {source} {backup}"
        if request.deleted_with:  # which names the point too
            verb = f"restore {source}"
        command = f"holdfast object {verb} {cli_arguments(request)}{into}"
    if plan.hosts and plan.hosts.api_address:
        command += f" --api-address {shlex.quote(plan.hosts.api_address)}"
    if plan.undoes and plan.undoes.prevention_requested and not plan.rancher:
        command += " --prevent-dangers"
    if plan.applications and plan.applications.exact_requested and not plan.rancher:
        command += " --exact"
    return command + "".join(f" --allow {code}" for code in plan.allowed)


def start_command(
    job: Job, cluster: str, backup: str | None, *, mode: RestoreMode | None = None, node: str = ""
) -> str:
    if job == "replace-member":
        return f"holdfast member replace {cluster} {node or 'NODE'}"
    if job == "restore-quorum":
        return f"holdfast restore run {cluster} --quorum"
    if job == "restore-objects":
        return f"holdfast object restore {cluster} {backup} -n NAMESPACE"
    if job == "approve-csrs":
        return f"holdfast csr approve {cluster}"
    mode_option = f" --mode {mode}" if mode not in (None, "etcd") else ""
    return f"holdfast restore run {cluster}{f' {backup}' if backup else ''}{mode_option}"
