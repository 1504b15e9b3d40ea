"""Collect the data of the fleet page (fleet/pages/fleet.py): each cluster's status and history.

In addition to its status, each cluster needs one LIST of its catalogue, one query for its runs, one Step Functions call
per unfinished run, two reads per recent restore, and seven requests for the backup that a restore would use.

The fleet page counts a cluster as restorable if it uses transport `ssh` or `ssm` and has a verified backup from the
last 24 hours. The page uses the newest one that is not suspicious, which must pass the guardrails that need no
connection to the nodes. Clusters with `drill_failed` do not count.

A cluster is proven restorable if its last drill passed and left no value encrypted, and a drill in the last 26 hours
restored a backup that was then at most 26 hours old.
"""

from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Literal

from holdfast.catalogue.catalog import list_backups
from holdfast.catalogue.rules.backup_days import DAYS, backup_days
from holdfast.common.naming import parse_backup_id
from holdfast.common.schedules.schedule import schedule_request
from holdfast.common.text.step_labels import JOB_NAMES
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError
from holdfast.fleet.status.freshness import THREADS, LogCheck, log_check, registered_specs
from holdfast.fleet.status.run_findings import CHANGE_UNFINISHED
from holdfast.fleet.status.status import cluster_status, severity_key, unreadable_status
from holdfast.models.backup import BackupEntry
from holdfast.models.cluster import ClusterSpec
from holdfast.models.report import BackupFigures, ClusterReport, FleetReport, PhaseReport, RunReport, StepReport
from holdfast.models.restore import RestorePlan
from holdfast.models.run import ErrorInfo, Figures, RunRecord, RunStatus
from holdfast.models.status import ClusterStatus
from holdfast.models.text import sanitize
from holdfast.objects.find import recent_deletions
from holdfast.objects.rules.summary import cli_arguments
from holdfast.restore.inspection.acceptance import restore_refusal
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.run_state import owning_execution, plan_if_intact, run_of
from holdfast.restore.records.step_states import StepState, step_states
from holdfast.runs.following import Observation, none_if_run_unknown
from holdfast.runs.rules.lost_nodes import describe_unreachable
from holdfast.runs.run_spec import pin_run_storage
from holdfast.runs.services import Services

# A page with this many clusters is about 15 MB, which browsers still open within seconds.
MAX_CLUSTERS = 2000
# 50 days of runs, at one backup every six hours.
_RUNS_TO_READ = 200
_SHOWN_RUNS = 5
# In these phases a restore holds the lease only briefly, so it does not block another restore.
_PHASES_BEFORE_CHANGES = ("Started", "Approval")
_RESTORE_JOBS = ("restore", "restore-quorum")


def fleet_report(services: Services, clusters: Sequence[str] | None = None) -> FleetReport:
    """Report on the named clusters (default: all). An error in one cluster is reported with that cluster.

    Raises PermanentError `cluster_unknown` or InvalidInputError `report_too_large`.
    """
    specs, unreadable = registered_specs(services, clusters)
    count = len(specs) + len(unreadable)
    if count > MAX_CLUSTERS:
        raise InvalidInputError(
            "report_too_large",
            f"one page shows at most {MAX_CLUSTERS} clusters, not {count}",
            hint="Select fewer clusters: holdfast report ID ID … --html FILE",
        )
    check_log = log_check(services, specs)
    with ThreadPoolExecutor(max_workers=THREADS) as pool:
        reports = list(pool.map(lambda spec: _cluster_report(services, spec, check_log), specs))
    reports += [ClusterReport(status=unreadable_status(name, error)) for name, error in unreadable.items()]
    return FleetReport(
        checked_at=services.clock(), clusters=tuple(sorted(reports, key=lambda each: severity_key(each.status)))
    )


def _cluster_report(services: Services, spec: ClusterSpec, check_log: LogCheck) -> ClusterReport:
    status = cluster_status(services, spec, check_log)
    refusal = _result_or_error(lambda: _refusal(services, spec, status))
    report = ClusterReport(status=status, description=spec.description, group=spec.group or "", refusal=refusal)
    result = _result_or_error(lambda: _with_history(services, spec, report))
    return report.model_copy(update={"history_error": result}) if isinstance(result, ErrorInfo) else result


def _refusal(services: Services, spec: ClusterSpec, status: ClusterStatus) -> ErrorInfo | None:
    """Return why a restore would be refused now, or None if it would be accepted or there is no backup."""
    for finding in status.findings:
        if finding.code == CHANGE_UNFINISHED:
            return ErrorInfo(code=finding.code, family="refused", message=finding.text, hint=finding.hint)
    for run in status.runs:
        if run.job != "backup" and run.phase not in _PHASES_BEFORE_CHANGES:
            return ErrorInfo(
                code="run_at_work",
                family="refused",
                message=f"the {JOB_NAMES[run.job]} {run.run_id} {run.text}",
                hint=run.hint,
            )
    backup = status.last_good.backup_id if status.last_good else status.backup_id
    return restore_refusal(services, spec, backup) if backup else None


def _result_or_error[T](action: Callable[[], T]) -> T | ErrorInfo:
    """Return the result or the error, so that one broken cluster or run does not hide the others."""
    try:
        return action()
    except HoldfastError as error:
        return ErrorInfo.of(error)
    except Exception as error:  # noqa: BLE001 - an unexpected error must not hide the other results
        return ErrorInfo.of(PermanentError("unclassified", f"{type(error).__name__}: {error}"[:500]))


def _with_history(services: Services, spec: ClusterSpec, report: ClusterReport) -> ClusterReport:
    entries = list_backups(services.reader, spec.id)
    records = services.runs.list(spec.id, _RUNS_TO_READ)
    deletions = _result_or_error(lambda: recent_deletions(services.reader, spec.id, entries, services.clock()))
    has_all_runs = len(records) < _RUNS_TO_READ
    last_restore = next((each for each in records if each.job in _RESTORE_JOBS and each.outcome), None)
    return report.model_copy(
        update={
            "days": backup_days(schedule_request(spec), entries, records, services.clock(), runs_complete=has_all_runs),
            "backups": _figures(entries, records),
            "runs": tuple(_run_report(services, record) for record in records[:_SHOWN_RUNS]),
            "last_restore": _run_summary(last_restore, last_restore.status) if last_restore else None,
            "last_object_restore": _last_object_restore(services, records),
            "all_runs": has_all_runs,
            "deletions_error" if isinstance(deletions, ErrorInfo) else "deletions": deletions,
        }
    )


def _last_object_restore(services: Services, records: Iterable[RunRecord]) -> RunReport | None:
    record = next((each for each in records if each.job == "restore-objects" and each.outcome), None)
    if record is None:
        return None
    plan = _result_or_error(lambda: _plan(services, record))
    selection = cli_arguments(plan.objects.request) if isinstance(plan, RestorePlan) and plan.objects else ""
    return _run_summary(record, record.status).model_copy(update={"selection": sanitize(selection)})


def _figures(entries: Iterable[BackupEntry], records: Iterable[RunRecord]) -> tuple[BackupFigures, ...]:
    """Return the statistics of each day's last backup. For removed backups, use the run records."""
    by_backup = {each.backup_id: _figures_from_entry(each) for each in entries if each.raw_size}
    for record in records:
        outcome = record.outcome
        if outcome and outcome.backup_id and outcome.figures and not outcome.is_merge:
            known = by_backup.get(outcome.backup_id) or _figures_from_run(outcome.backup_id, outcome.figures)
            duration_s = (outcome.finished_at - outcome.started_at).total_seconds()
            by_backup[outcome.backup_id] = known.model_copy(update={"took_s": duration_s})
    last_of_day = {each.taken_at.date(): each for each in sorted(by_backup.values(), key=lambda each: each.taken_at)}
    return tuple(last_of_day.values())[-DAYS:]


def _figures_from_entry(entry: BackupEntry) -> BackupFigures:
    fields = entry.model_dump(include={"backup_id", "taken_at", "raw_size", "size", "live_keys"})
    return BackupFigures.model_validate(fields)


def _figures_from_run(backup_id: str, figures: Figures) -> BackupFigures:
    return BackupFigures(
        backup_id=backup_id,
        taken_at=parse_backup_id(backup_id)[0],
        raw_size=figures.raw_size,
        size=figures.size,
        live_keys=figures.live_keys,
    )


def _run_report(services: Services, record: RunRecord) -> RunReport:
    outcome = record.outcome
    is_backup = record.job == "backup"
    executions = services.executions if is_backup else services.restore_executions
    execution = None if outcome else none_if_run_unknown(lambda: executions.view(owning_execution(record)))
    observed = Observation(record, execution)
    steps = () if is_backup else _result_or_error(lambda: _step_reports(services, record))
    return _run_summary(record, record.status if outcome or observed.is_running else "lost").model_copy(
        update={
            "phases": tuple(_phase_report(observed, name) for name in observed.phases) if is_backup else (),
            "steps": () if isinstance(steps, ErrorInfo) else steps,
            "steps_error": steps if isinstance(steps, ErrorInfo) else None,
        }
    )


def _run_summary(record: RunRecord, status: RunStatus | Literal["lost"]) -> RunReport:
    """Return the run without its phases and steps."""
    outcome = record.outcome
    return RunReport(
        run_id=record.run_id,
        job=record.job,
        kind=record.kind,
        backup_id=record.backup_id,
        status=status,
        phase=outcome.phase if outcome else record.progress.phase,
        started_at=record.started_at,
        finished_at=outcome.finished_at if outcome else None,
        error=outcome.error if outcome else None,
    )


def _phase_report(observed: Observation, name: str) -> PhaseReport:
    outcome = observed.record.outcome if observed.record else None
    if name not in observed.entered_phases:
        return PhaseReport(name=name, state="open")
    if name == observed.phase and (outcome is None or outcome.status != "succeeded"):
        return PhaseReport(name=name, state="failed" if outcome else "at work")
    figures = outcome.figures if outcome else None
    durations = {"Snapshot": figures.snapshot_seconds, "Verify": figures.verify_seconds} if figures else {}
    return PhaseReport(name=name, state="done", took_s=durations.get(name))


def _plan(services: Services, record: RunRecord) -> RestorePlan | None:
    pin_run_storage(services, record)
    return plan_if_intact(services, run_of(record), record)


def _step_reports(services: Services, record: RunRecord) -> tuple[StepReport, ...]:
    plan = _plan(services, record)
    states = step_states(plan, Journal(services, run_of(record)).marks) if plan else ()
    return tuple(_step_report(state, record) for state in states)


def _step_report(state: StepState, record: RunRecord) -> StepReport:
    step, progress = state.step, record.progress
    is_current = record.outcome is None and progress.step == step.name
    return StepReport(
        name=step.name,
        phase=step.phase,
        title=step.title,
        state=state.state,
        nodes=dict(state.nodes),
        progress_lines=progress.progress_lines if is_current else {},
        away=describe_unreachable(progress.away) if is_current else (),
        no_return=step.no_return,
    )
