"""The end of a restore: decide on a rollback, store the report, release the lease and publish the outcome.

An old execution may be redriven after a new one has resumed its run. The old execution then reports only its own
failure, and must not touch the run's record, the lease or the nodes.
"""

from contextlib import suppress

from pydantic import ValidationError

from holdfast import distributions
from holdfast.adapters.executions.base import ExecutionView
from holdfast.catalogue.rules.data_loss import CLUSTER_LOST_DATA
from holdfast.catalogue.suspicion import mark_restored
from holdfast.common.naming import run_key
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError, PermanentError
from holdfast.models.base import is_merged
from holdfast.models.plan import Finding
from holdfast.models.restore import (
    CHANGE_PHASES,
    ChangeEndedEvent,
    ChangeFailedEvent,
    ChangeReport,
    ChangeRequest,
    ChangeRun,
    ChangeState,
    EndedState,
    ExecutionContext,
    Failure,
    FailureDecision,
    RestorePlan,
    RestoreStep,
)
from holdfast.models.run import UNKNOWN_CLUSTER, CaughtError, Outcome, Progress, StatusChangeEvent
from holdfast.objects.rules.summary import PREDICTIONS
from holdfast.restore.approvals.rules.gate import rewinds_data
from holdfast.restore.approvals.rules.preparation import describe_leftovers
from holdfast.restore.diagnosis.rules.plan_findings import OUTAGE_CAUSE
from holdfast.restore.execution.final_check import final_check_warnings
from holdfast.restore.execution.guards import switch_guards_on
from holdfast.restore.execution.rules.rancher_plan import rancher_notes
from holdfast.restore.execution.steps import SKIPPED
from holdfast.restore.impact.undoes import follow_up_tasks, tasks_after_failure
from holdfast.restore.inspection.serving import have_all_nodes_reported, serving_warnings
from holdfast.restore.objects.results import result_warnings
from holdfast.restore.outcomes.folder_tasks import folder_tasks
from holdfast.restore.outcomes.follow_up_backup import start_backup_after
from holdfast.restore.outcomes.rules.restore_advice import (
    PLAN_OUTDATED,
    caught_error,
    failed_phase,
    rerun_command,
    with_advice,
    with_step,
)
from holdfast.restore.outcomes.rules.tasks import (
    as_tasks,
    finding_task,
    is_repetition,
    is_task,
    rank_sentences,
    reported_sentences,
)
from holdfast.restore.plan.rules.checks.key_findings import KEYS_DIFFER, KEYS_RESTORED
from holdfast.restore.plan.rules.checks.worker_findings import WORKERS_LEFT_BEHIND
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.lost_record import run_without_record
from holdfast.restore.records.markers import marker_time, rancher_marker
from holdfast.restore.records.outlived import refuse_outlived
from holdfast.restore.records.rollback import current_step_name, refuse_rolled_back
from holdfast.restore.records.run_state import (
    REPORT,
    find_approval,
    find_record,
    is_approved,
    is_ended_or_superseded,
    needs_new_approval,
    owning_execution,
    plan_if_intact,
    plan_to_resume,
    refuse_superseded,
    run_in_progress_error,
    run_of,
    superseding_execution,
    take_over,
)
from holdfast.restore.records.step_states import past_no_return
from holdfast.restore.source.emergency import (
    clear_urls,
    forward_command,
    later_backup_notes,
    unsaved_files_notes,
)
from holdfast.restore.workloads.later_merged_snapshot import later_merged_snapshot_notes
from holdfast.runs.nodes.stop_node_steps import stop_node_steps
from holdfast.runs.run_spec import pin_run_storage
from holdfast.runs.services import Services

# A plan waits for at most a day.
_RECENT_RUNS = 50


def decide(services: Services, event: ChangeFailedEvent) -> Failure:
    """Run the Failed state: stop the running steps, and decide whether to roll back.

    Changes nothing if the run has ended or another execution owns it.
    """
    run = event.run or find_run(services, event.execution)
    phase = failed_phase(event.error)
    if phase in ("", "Phase"):  # "Phase" is the name of the Lambda function that runs every phase
        phase = _current_phase(services, run)
    roll_back = False
    warnings: tuple[str, ...] = ()
    if run is not None:
        pin_run_storage(services, run)
    if run is not None and not is_ended_or_superseded(services, run):
        problems = stop_node_steps(services, run.cluster_id, run.run_id) if run.job != "restore-objects" else ()
        plan, journal = plan_if_intact(services, run), Journal(services, run)
        if problems and plan and plan.preparation and not _has_begun(plan, journal):
            warnings = (describe_leftovers(plan.preparation, "; ".join(problems)),)
        if plan and past_no_return(plan, journal):
            warnings += switch_guards_on(services, run, plan, journal)
        roll_back = plan is not None and _has_begun(plan, journal) and not past_no_return(plan, journal)
        roll_back = roll_back and not needs_new_approval(find_record(services, run.cluster_id, run.run_id))
    error = caught_error(event.error, phase)
    return Failure(error=error, phase=phase, goes_back=roll_back, redrives=event.execution.redrives, warnings=warnings)


def _has_begun(plan: RestorePlan | None, journal: Journal) -> bool:
    """Return whether the run may have changed anything. The first steps of an object restore only read the cluster."""
    return past_no_return(plan, journal) if plan and plan.objects else bool(journal.marks)


def end(services: Services, event: ChangeEndedEvent) -> Outcome | ChangeState:
    """Run the Ended state: report the outcome, or resume the run if the execution was redriven.

    A redrive raises RefusedError if the run is owned by another execution, was rolled back, or has no plan.
    """
    run = event.state.run or find_run(services, event.execution)
    if run:
        pin_run_storage(services, run)
    if run and event.execution.redrives > event.state.decided.redrives:
        return _continue_redriven(services, run, event.execution)
    return _conclude(services, run, event.execution, event.state)


def _continue_redriven(services: Services, run: ChangeRun, execution: ExecutionContext) -> ChangeState:
    """Continue a redriven execution. If the execution was aborting the run, the abort continues.

    Raises the same errors as `resume_or_abort`.
    """
    record = services.runs.get(run.cluster_id, run.run_id)
    if owning_execution(record) != run.execution:
        raise run_in_progress_error(record)
    plan = plan_to_resume(services, run)
    abort = ChangeRequest.model_validate(execution.input).abort is not None
    if not abort:
        journal = Journal(services, run)
        refuse_rolled_back(plan, journal)
        refuse_outlived(services, plan, journal, record=record)
    take_over(services, record, run, aborting=abort)
    return ChangeState(run=run, approved=is_approved(services, run, plan), abort=abort)


def finish(services: Services, run: ChangeRun) -> Outcome:
    """Run the Report state, after all steps and checks have passed.

    Raises RefusedError `lease_lost` if another execution owns the run.
    """
    refuse_superseded(services, run)
    pin_run_storage(services, run)
    services.runs.progress(run.cluster_id, run.run_id, Progress(phase="Finished"))
    plan = plan_if_intact(services, run)
    if plan and plan.objects:
        manual_tasks = result_warnings(Journal(services, run).records())
    elif plan and plan.rancher:
        manual_tasks = rancher_notes(run.cluster_id, plan.rancher)
    else:
        manual_tasks = tuple(as_tasks(distribution_of(plan.driver).follow_up_actions(plan))) if plan else ()
    records = Journal(services, run).records() if plan and rewinds_data(plan) else ()
    source, at = run.backup_id, None
    if plan and plan.rancher:
        source, at = rancher_marker(plan.rancher, records)
    elif plan and run.job == "restore":
        at = marker_time(plan, records, services.clock())
    catalog_warnings = mark_restored(services, run.cluster_id, source, at) if run.job == "restore" and source else ()
    follow_up, backup_warnings = start_backup_after(services, run, plan)
    forward = forward_command(services, run, plan)
    warnings, task_machines = rank_sentences(
        (
            *serving_warnings(plan, records),
            *follow_up_tasks(services, run, plan),
            *_plan_warnings(plan),
            *later_backup_notes(services, run),
            *later_merged_snapshot_notes(records),
            *catalog_warnings,
            *as_tasks(backup_warnings),
            *_round_warnings(services, run, plan),
            *_step_warnings(services, run, plan),
            *final_check_warnings(plan, records),
            *manual_tasks,
            *folder_tasks(services, plan),
            *(_undo_warnings(services, run, plan) if plan and forward else ()),
        ),
        have_all_nodes_reported=have_all_nodes_reported(records),
    )
    outcome = Outcome(
        run_id=run.run_id,
        job=run.job,
        cluster_id=run.cluster_id,
        backup_id=run.backup_id,
        status="succeeded",
        phase="Finished",
        started_at=run.started_at,
        finished_at=services.clock(),
        warnings=warnings,
        task_machines=task_machines,
        followed_by=follow_up,
        forward_command=forward,
    )
    return _close(services, run, outcome)


def _undo_warnings(services: Services, run: ChangeRun, plan: RestorePlan) -> tuple[str, ...]:
    if any(each.code == CLUSTER_LOST_DATA for each in plan.findings):
        return ("the emergency backup is of the emptied cluster, so undoing this restore would empty it again",)
    return unsaved_files_notes(services, run, plan)


def _plan_warnings(plan: RestorePlan | None) -> tuple[str, ...]:
    if plan is None:
        return ()
    findings = (each for each in plan.findings if _applies_after_run(each) and not is_repetition(plan, each))
    return tuple(map(_as_warning, findings))


def _applies_after_run(finding: Finding) -> bool:
    before_only = (*PREDICTIONS, "cluster_healthy", KEYS_DIFFER, KEYS_RESTORED, WORKERS_LEFT_BEHIND)
    return finding.level == "warn" and finding.code not in before_only


def _as_warning(finding: Finding) -> str:
    """The run may have cured what was diagnosed."""
    if is_task(finding):
        return finding_task(finding)
    return f"before the run, {finding.text}" if finding.code == OUTAGE_CAUSE else finding.text


def _round_warnings(services: Services, run: ChangeRun, plan: RestorePlan | None) -> tuple[str, ...]:
    """Return warnings about the unfinished work of steps that run in rounds, such as unapproved CSRs."""
    repeating_steps = {step.name for step in plan.steps if step.rounds} if plan else set()
    if plan is None or not repeating_steps:
        return ()
    return distribution_of(plan.driver).unfinished_work(Journal(services, run).records_of(repeating_steps))


def _step_warnings(services: Services, run: ChangeRun, plan: RestorePlan | None) -> tuple[str, ...]:
    """Return the warnings of successful steps. The last phase only checks; any other step names what it left undone."""
    phases = {step.name: step.phase for step in plan.steps if _can_warn(step)} if plan else {}
    warnings: list[str] = []
    for record in Journal(services, run).records_of(set(phases)) if phases else ():
        sentences = reported_sentences(record.report)
        warnings += sentences if phases[record.step] == "Finished" else as_tasks(sentences, record.node)
        warnings += [str(record.report[SKIPPED])] if SKIPPED in record.report else []
    return tuple(warnings)


def _can_warn(step: RestoreStep) -> bool:
    return bool(step.script) and "warnings" in distributions.REPORTS[step.script].model_fields


def stop(services: Services, event: StatusChangeEvent) -> Outcome | None:
    """Record the end of an execution that was stopped, timed out, or failed outside any Catch.

    Nothing is rolled back, because the state machine is no longer running. Returns the stored outcome if there is one,
    or None if the event arrives late and another execution owns the run.
    """
    failure = event.as_failure()
    execution = ExecutionContext.model_validate(
        {"Name": event.detail.name, "StartTime": event.detail.started_at, "Input": failure.input}
    )
    run = find_run(services, execution) or run_without_record(services, execution)
    run_ids = (run.cluster_id, run.run_id) if run else (_cluster_id(execution), execution.name)
    record = find_record(services, *run_ids)
    if record and (record.outcome or record.execution != execution.name):
        return record.outcome
    return _conclude_stopped(services, run, execution, failure.error)


def stop_unreported(services: Services, run: ChangeRun, view: ExecutionView | None) -> Outcome:
    """Record the end of an execution if `stop` did not, because the event was lost or the Lambda function failed.

    Called before a run is resumed or aborted. `view` is None if the execution has expired from Step Functions.
    """
    status = view.status if view and view.status in ("FAILED", "TIMED_OUT") else "ABORTED"
    detail = {"name": run.execution, "status": status, "startDate": run.started_at}
    cause = {"error": view.error, "cause": view.cause} if view else {}
    failure = StatusChangeEvent.model_validate({"detail": detail | cause}).as_failure()
    execution = ExecutionContext.model_validate({"Name": run.execution, "StartTime": run.started_at})
    return _conclude_stopped(services, run, execution, failure.error)


def _conclude_stopped(
    services: Services, run: ChangeRun | None, execution: ExecutionContext, error: CaughtError
) -> Outcome:
    failure = decide(services, ChangeFailedEvent(execution=execution, run=run, error=error))
    without_rollback = failure.model_copy(update={"goes_back": False})
    return _conclude(services, run, execution, EndedState(run=run, decided=FailureDecision(failure=without_rollback)))


def find_run(services: Services, execution: ExecutionContext) -> ChangeRun | None:
    """Return the run that an execution owns, or None if the execution was refused or superseded."""
    try:
        request = ChangeRequest.model_validate(execution.input)
        record = services.runs.get(request.cluster, request.resume or request.abort or execution.name)
        return run_of(record) if record.execution == execution.name else None
    except ValidationError:
        return None
    except PermanentError as error:
        if error.code not in ("run_unknown", "not_a_change"):
            raise
        return None


def _cluster_id(execution: ExecutionContext) -> str:
    try:
        return ChangeRequest.model_validate(execution.input).cluster
    except ValidationError:
        return UNKNOWN_CLUSTER


def _report_superseded(services: Services, run: ChangeRun, state: EndedState) -> Outcome:
    """Report the failure of a superseded execution under its own name.

    Nothing is stored or published for the run's first execution. Its name is the run's id, and the execution that now
    owns the run reports its own outcome under that id.
    """
    failure = state.decided.failure
    outcome = Outcome(
        run_id=run.execution,
        job=run.job,
        cluster_id=run.cluster_id,
        backup_id=run.backup_id,
        status="refused" if failure.error.family == "refused" else "failed",
        phase=failure.phase or "Started",
        started_at=run.started_at,
        finished_at=services.clock(),
        error=failure.error,
    )
    if run.execution != run.run_id:
        services.runs.close(outcome)
        services.notifier.publish(outcome)
    return outcome


def _conclude(services: Services, run: ChangeRun | None, execution: ExecutionContext, state: EndedState) -> Outcome:
    if run and superseding_execution(services, run):
        return _report_superseded(services, run, state)
    failure = state.decided.failure
    rollback_error = caught_error(state.rollback) if state.rollback else None
    plan = plan_if_intact(services, run) if run else None
    journal = Journal(services, run) if run else None
    begun = journal is not None and _has_begun(plan, journal)
    current_step = current_step_name(plan, journal) if plan and journal and failure.phase in CHANGE_PHASES else ""
    error = with_advice(
        failure.error if plan and plan.objects else with_step(failure.error, current_step),
        run.job if run else "restore",
        run.run_id if run else execution.name,
        started=begun,
        past_no_return=bool(plan and journal and past_no_return(plan, journal)),
        rolled_back=failure.goes_back and rollback_error is None,
        rollback_started=bool(journal and journal.rollback_started) or _is_aborted(services, run),
        retry_command=rerun_command(plan) if plan else "",
        by_rancher=bool(plan and plan.rancher),
    )
    unreverted = _unreverted_changes(plan, journal)
    if unreverted:  # a notification may show nothing but the error
        error = error.model_copy(update={"hint": "\n".join((*(f"Warning: {each}" for each in unreverted), error.hint))})
    rollback_warning = (
        f"some steps could not be rolled back: {rollback_error.code}: {rollback_error.message}"
        if rollback_error
        else ""
    )
    outcome = Outcome(
        run_id=run.run_id if run else execution.name,
        job=run.job if run else "restore",
        cluster_id=run.cluster_id if run else _cluster_id(execution),
        backup_id=run.backup_id if run else None,
        status="refused" if error.family == "refused" and not begun else "failed",
        phase=failure.phase or "Started",
        started_at=run.started_at if run else execution.started_at,
        finished_at=services.clock(),
        error=error,
        warnings=(
            *unreverted,
            *((rollback_warning,) if rollback_warning else ()),
            *failure.warnings,
            *(journal.still_down_warnings() if journal else ()),
            *(
                tasks_after_failure(services, run, plan, journal)
                if run and plan and journal and error.code != PLAN_OUTDATED
                else ()
            ),
            *(later_backup_notes(services, run) if run else ()),
            *_clear_urls(services, run),
        ),
    )
    return _close(services, run, outcome)


def _unreverted_changes(plan: RestorePlan | None, journal: Journal | None) -> tuple[str, ...]:
    if plan is None or journal is None or plan.objects or plan.rancher:
        return ()
    return distribution_of(plan.driver).unreverted_changes(plan, journal)


def _is_aborted(services: Services, run: ChangeRun | None) -> bool:
    record = find_record(services, run.cluster_id, run.run_id) if run else None
    return record is not None and record.direction == "abort"


def _clear_urls(services: Services, run: ChangeRun | None) -> tuple[str, ...]:
    """Clear the presigned URLs of an unfinished emergency backup. Return a warning if that fails."""
    try:
        if run:
            clear_urls(services, run)
    except HoldfastError as error:
        return (f"the presigned URLs of an emergency backup are still stored: {error}",)
    return ()


def _close(services: Services, run: ChangeRun | None, outcome: Outcome) -> Outcome:
    """Store the report, release the lease, and only then notify, so that recipients find the lease free."""
    if run is not None:
        outcome = _store_report(services, run, outcome)
    _discard_drafts(services, outcome)
    services.runs.close(outcome)
    services.leases.release(outcome.cluster_id, outcome.run_id)
    services.notifier.publish(outcome)
    return outcome


def _discard_drafts(services: Services, outcome: Outcome) -> None:
    """A data folder's plan that was never approved leaves nothing in a store that another folder owns."""
    owner = services.folder.store_owner if services.folder else None
    if owner is None:
        return
    others = (each for each in services.runs.list(outcome.cluster_id, _RECENT_RUNS) if each.run_id != outcome.run_id)
    if not any(each.question for each in others):
        with suppress(HoldfastError):  # the end of the next plan tries again
            owner.discard_drafts(outcome.cluster_id)


def _store_report(services: Services, run: ChangeRun, outcome: Outcome) -> Outcome:
    """Store the report. A storage error is only a warning, because the journal has the same facts."""
    key = run_key(run.cluster_id, run.run_id, REPORT)
    try:
        steps, approval = Journal(services, run).records(), find_approval(services, run)
        plan = plan_if_intact(services, run) if is_merged(run.backup_id) else None
        report = ChangeReport(outcome=outcome, approval=approval, steps=steps, point=plan.point if plan else None)
        services.writer.put(key, report.model_dump_json(indent=2).encode())
    except HoldfastError as error:
        if error.code == "store_owned" and outcome.status == "refused":  # it would only be a draft
            return outcome
        return outcome.model_copy(update={"warnings": (*outcome.warnings, f"{key} was not stored: {error}")})
    return outcome


def _current_phase(services: Services, run: ChangeRun | None) -> str:
    try:
        return services.runs.get(run.cluster_id, run.run_id).progress.phase if run else "Started"
    except HoldfastError:
        return "Started"
