"""Start, resume and abort runs. These functions only control executions; the state machine does the work."""

import logging
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from pydantic import ValidationError

from holdfast.adapters.executions.base import ExecutionView
from holdfast.common.naming import backup_id, idempotent_run_id, run_id, run_key
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError, RefusedError, TransientError
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.models.run import RunRecord, StartedRun
from holdfast.models.text import sanitize
from holdfast.restore.approvals.approval import approval_hint, decline, recovery_notes
from holdfast.restore.inspection.acceptance import require_spec_allows
from holdfast.restore.objects.source_access import record_source_access
from holdfast.restore.outcomes.outcome import stop_unreported
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.outlived import refuse_outlived
from holdfast.restore.records.plan_format import require_current_format
from holdfast.restore.records.rollback import is_rolled_back, refuse_rolled_back, rolled_back_error
from holdfast.restore.records.run_state import (
    APPROVAL,
    ChangeStatus,
    find_plan,
    find_record,
    is_record_lost,
    needs_new_approval,
    owning_execution,
    plan_to_resume,
    refuse_past_no_return,
    refuse_succeeded,
    run_in_progress_error,
    run_of,
)
from holdfast.restore.records.step_states import past_no_return
from holdfast.runs.data_folder import allow_planning, take_over
from holdfast.runs.following import none_if_run_unknown
from holdfast.runs.idempotency import start_once
from holdfast.runs.run_spec import pin_run_storage
from holdfast.runs.services import Services

# When an execution is stopped, an event triggers a function that records its outcome. If the outcome has not arrived
# after this many polls, the event was lost or the function failed.
_MAX_OUTCOME_POLLS, _POLL_S = 60, 1.0
_MAX_RECORD_POLLS = 20
# The maximum length of an execution name. A run started in the console may have a name this long.
_MAX_NAME_LENGTH = 80
_LOG = logging.getLogger(__name__)


def change_request(**fields: Any) -> ChangeRequest:
    """Build a request. Raises InvalidInputError `input_invalid`, for example if an id is malformed."""
    try:
        return ChangeRequest(**fields)
    except ValidationError as error:
        first = error.errors(include_input=False, include_url=False)[0]
        name = ".".join(map(str, first["loc"])) or "input"
        raise InvalidInputError("input_invalid", f"{name}: {first['msg']}") from None


def start_change(
    services: Services, request: ChangeRequest, seed: str, *, requested_by: str = "", key: str = ""
) -> StartedRun:
    """Start a run on behalf of `requested_by` (default: the owner of the credentials).

    `seed` distinguishes runs that start in the same second. With an idempotency `key`, the run's name depends only on
    the key. Raises PermanentError `cluster_unknown`, and any error from `require_spec_allows`, `Identity.caller`
    and `record_source_access`.
    """
    spec = services.clusters.get(request.cluster)
    require_spec_allows(spec, request)
    allow_planning(services, spec.id)
    request = request.model_copy(update={"requested_by": sanitize(requested_by or services.identity.caller())})
    name = idempotent_run_id(spec.id, key) if key else run_id(spec.id, backup_id(services.clock(), "manual", seed))
    record_source_access(services, request, name)
    if key:
        return start_once(services.restore_executions, name, _input(request))
    return StartedRun(run_id=name, new=services.restore_executions.start(name, _input(request)))


def resume_change(
    services: Services, cluster_id: str, run: str, *, sleep: Callable[[float], None], unsigned_plan: bool = False
) -> StartedRun:
    """Resume a run that failed or was stopped.

    Raises RefusedError `nothing_to_resume` if it succeeded, has no plan or is outdated, `run_at_work` if it is running,
    and `run_taken_back` if it was rolled back. Any other refusal is reported later by the new execution.

    If the run's record is lost, the run needs a new approval, and any error of `rebuilt_record` is raised too.
    `unsigned_plan` overrides `plan_unsigned`.
    """
    allow_planning(services, cluster_id)
    if is_record_lost(services, cluster_id, run):
        _stop_executions(services, cluster_id, run, "its record was lost", sleep)
        return _start_recovery(
            services, ChangeRequest(cluster=cluster_id, resume=run, unsigned_plan=unsigned_plan), sleep
        )
    record = services.runs.get(cluster_id, run)
    refuse_succeeded(record)
    pin_run_storage(services, record)
    if record.outcome is None:
        if _is_running(_execution(services, record)):
            raise run_in_progress_error(record)
        _wait_for_outcome(services, record, sleep)
    plan, journal = plan_to_resume(services, run_of(record), record), Journal(services, run_of(record))
    refuse_rolled_back(plan, journal)
    require_current_format(services, plan, journal)
    refuse_outlived(services, plan, journal, record=record)
    if APPROVAL in record.bound:
        take_over(services, cluster_id)
    return _start_execution(services, ChangeRequest(cluster=cluster_id, resume=run), run)


def abort_change(
    services: Services,
    cluster_id: str,
    run: str,
    *,
    aborted_by: str,
    sleep: Callable[[float], None],
    unsigned_plan: bool = False,
) -> StartedRun | None:
    """Stop a run and roll it back. Return None if it had no plan yet, or was awaiting approval.

    The run's record is marked first, so no step starts after that. If the run is past its point of no return, raises
    RefusedError `past_no_return` and does not stop the run. Raises `nothing_to_resume` if the run succeeded,
    `run_taken_back` if it was already rolled back, and `unfinished_restore` if another run was in its way.

    If the run's record is lost, the rollback needs a new approval, as in `resume_change`.
    """
    if is_record_lost(services, cluster_id, run):
        allow_planning(services, cluster_id)
        _stop_executions(services, cluster_id, run, f"{aborted_by} aborted it", sleep)
        request = ChangeRequest(cluster=cluster_id, abort=run, unsigned_plan=unsigned_plan)
        return _start_recovery(services, request, sleep) if _has_journal(services, cluster_id, run) else None
    record = services.runs.get(cluster_id, run)
    if record.question is not None and record.recovery and _has_journal(services, cluster_id, run):
        # This run awaits approval halfway through, so declining is not enough.
        refuse_past_no_return(services, record)
        if _try_decline(services, record, aborted_by):
            _wait_for_outcome(services, record, sleep)
            record = services.runs.get(cluster_id, run)
    elif record.question is not None and _try_decline(services, record, aborted_by):
        return None
    allow_planning(services, cluster_id)  # a rollback changes the cluster too
    refuse_past_no_return(services, record)
    if record.outcome is not None:
        if (error := record.outcome.error) and error.code == "unfinished_restore":
            text = f"the run {run} changed nothing, because it was refused: {error.message}"
            raise RefusedError("unfinished_restore", text, hint=error.hint)
        if find_plan(services, run_of(record), record) is None and not _has_journal(services, cluster_id, run):
            return None
        _refuse_rolled_back(services, record)
    _mark_aborted(services, record)
    if record.outcome is None:
        if _is_running(_execution(services, record)):
            services.restore_executions.stop(owning_execution(record), f"{aborted_by} aborted it")
        _wait_for_outcome(services, record, sleep)
        plan = find_plan(services, run_of(record))
        if plan is None:
            return None
        # If the record could not be marked, the phase continued until the outcome was recorded.
        if not plan.objects and past_no_return(plan, Journal(services, run_of(record))):
            raise RefusedError(
                "past_no_return",
                f"the run {run} passed its point of no return while it was being stopped; it is no longer running, and "
                "the control plane may be down",
                hint=f"The old data is kept on the nodes. To finish the run: holdfast restore resume {run}",
            )
    return _start_execution(services, ChangeRequest(cluster=cluster_id, abort=run), run)


def _mark_aborted(services: Services, record: RunRecord) -> None:
    """Mark the record. Raises RefusedError `past_no_return` if the running execution has just ruled out an abort."""
    if needs_new_approval(record):
        return  # no script can run, and the next approval decides between resume and abort
    try:
        direction = services.runs.settle(record.cluster_id, record.run_id, "abort")
    except HoldfastError as error:
        _LOG.warning("warning: %s may start more steps until it has stopped: %s", record.run_id, error.message)
        return
    if direction == "finish" and record.outcome is None and _is_running(_execution(services, record)):
        raise RefusedError(
            "past_no_return",
            f"the run {record.run_id} has just reached its point of no return, and continues",
            hint=f"To follow it: holdfast run watch {record.run_id}",
        )


def _has_journal(services: Services, cluster_id: str, run: str) -> bool:
    return any(services.reader.list(run_key(cluster_id, run, "steps/")))


def _stop_executions(services: Services, cluster_id: str, run: str, cause: str, sleep: Callable[[float], None]) -> None:
    """Stop the executions of a run whose record is lost. One that awaits approval would otherwise wait for a day."""
    executions = services.restore_executions
    for name in (run, *_execution_names(run)):
        view = none_if_run_unknown(partial(executions.view, name))
        if view is None and name != run:
            break
        if _is_running(view):
            executions.stop(name, cause)
            # Let its outcome arrive now, or it could overwrite the rebuilt record.
            for _ in range(_MAX_OUTCOME_POLLS):
                if any((record := find_record(services, cluster_id, each)) and record.outcome for each in (run, name)):
                    break
                sleep(_POLL_S)


def _start_recovery(services: Services, request: ChangeRequest, sleep: Callable[[float], None]) -> StartedRun:
    """Start an execution for a run whose record is lost, and wait until it has rebuilt the record.

    Only that execution checks the plan's signature and writes to the table, so its refusal is raised here.
    """
    run = request.resume or request.abort or ""
    remains = find_record(services, request.cluster, run)
    if remains:
        refuse_succeeded(remains)
        if remains.outcome is None:
            stop_unreported(services, run_of(remains), _execution(services, remains))
    started = _start_execution(services, request, run)
    for _ in range(_MAX_OUTCOME_POLLS):
        if not is_record_lost(services, request.cluster, run):
            return started
        refused = find_record(services, request.cluster, started.execution)
        ended = refused is not None and refused.outcome is not None and refused.outcome.error
        if ended:
            family = RefusedError if ended.family == "refused" else PermanentError
            raise family(ended.code, ended.message, hint=ended.hint)
        sleep(_POLL_S)
    text = f"the execution {started.execution} has not rebuilt the record of {run} yet"
    raise TransientError("plan_unfinished", text, hint=f"Check it again: holdfast restore status {run}")


def _refuse_rolled_back(services: Services, record: RunRecord) -> None:
    """Refuse a second rollback, which would have no effect other than blocking a new run."""
    run = run_of(record)
    plan, journal = find_plan(services, run, record), Journal(services, run)
    if plan and journal.rollback_started and is_rolled_back(plan, journal):
        raise rolled_back_error(plan)


def wait_for_record(services: Services, cluster_id: str, run: str, *, sleep: Callable[[float], None]) -> None:
    """Wait briefly until a new run has a record, so that `latest` refers to it. A timeout is not an error."""
    for _ in range(_MAX_RECORD_POLLS):
        if none_if_run_unknown(lambda: services.runs.get(cluster_id, run)):
            return
        sleep(_POLL_S)


def _try_decline(services: Services, record: RunRecord, declined_by: str) -> bool:
    """Decline the run. Return False if it has just been approved."""
    try:
        decline(services, record.cluster_id, record.run_id, declined_by=declined_by)
    except PermanentError as error:
        if error.code != "question_closed":
            raise
        return False
    return True


def _execution_names(run: str) -> Iterator[str]:
    """Yield the names for the executions that resume or abort a run, in the order in which they are used."""
    for number in range(2, 1000):
        suffix = f"-{number}"
        yield f"{run[: _MAX_NAME_LENGTH - len(suffix)]}{suffix}"


def _start_execution(services: Services, request: ChangeRequest, run: str) -> StartedRun:
    for name in _execution_names(run):
        if services.restore_executions.start(name, _input(request)):
            return StartedRun(run_id=run, new=True, execution=name)
    raise PermanentError(
        "executions_refused", f"{run} has reached the limit of 999 executions", hint="Start a new run."
    )


def _input(request: ChangeRequest) -> str:
    return request.model_dump_json(exclude_defaults=True)


def _execution(services: Services, record: RunRecord) -> ExecutionView | None:
    return none_if_run_unknown(lambda: services.restore_executions.view(owning_execution(record)))


def _is_running(view: ExecutionView | None) -> bool:
    return view is not None and view.status == "RUNNING"


def _wait_for_outcome(services: Services, record: RunRecord, sleep: Callable[[float], None]) -> None:
    """Wait for the outcome of a stopped execution, and record it here if it does not arrive."""
    for _ in range(_MAX_OUTCOME_POLLS):
        if services.runs.get(record.cluster_id, record.run_id).outcome is not None:
            return
        sleep(_POLL_S)
    view = _execution(services, record)
    if _is_running(view):
        raise run_in_progress_error(record)
    stop_unreported(services, run_of(record), view)


def next_steps(status: ChangeStatus) -> tuple[str, ...]:
    """Return what the user can do next, with the commands."""
    run, outcome = status.record.run_id, status.record.outcome
    if outcome is None and status.record.question is not None:
        return (
            *recovery_notes(status.record),
            f"it {approval_hint(run, status.record.question)}",
            f"to cancel it: holdfast restore abort {run}",
        )
    if outcome is None:
        follow = f"it is running; to follow it: holdfast run watch {run}"
        if status.plan is None or past_no_return(status.plan, status.records):
            return (follow,)
        return follow, f"to stop it and roll back: holdfast restore abort {run}"
    if outcome.error and outcome.error.hint:
        return (outcome.error.hint,)
    if outcome.status != "succeeded" or outcome.job == "restore-objects":
        return ()
    fresh = (f"a fresh backup has started: holdfast run watch {outcome.followed_by}",) if outcome.followed_by else ()
    undo = (f"to undo this restore: {outcome.forward_command}",) if outcome.forward_command else ()
    return *fresh, *undo, f"to check the members and nodes: holdfast cluster check {status.record.cluster_id}"


def steps_after_approval(plan: RestorePlan) -> tuple[str, ...]:
    """Return what the user can do after approving the plan."""
    first, run = plan.steps[0], plan.run_id
    nodes = ", ".join(each.node for each in first.commands) or "no node"
    lines = (
        f"next: {first.phase}, {first.name} on {nodes}",
        f"follow it: holdfast run watch {run}",
    )
    irreversible = next((step.name for step in plan.steps if step.no_return), None)
    if irreversible is None or plan.objects:
        return lines
    return (
        *lines,
        f"to roll back before {irreversible} begins: holdfast restore abort {run}",
        f"to continue if the run fails after that: holdfast restore resume {run}",
    )
