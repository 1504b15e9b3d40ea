"""Finding, in a bucket alone, a restore that was interrupted.

A copy in another region can lack the last steps of the journal, and an abort would not roll those back. Until you
resume or abort the run, repeating `holdfast recover` copies the steps that have arrived since.
"""

from pydantic import ValidationError

from holdfast.adapters.storage.base import ObjectReader, read_or_none
from holdfast.common.naming import cluster_prefix, run_key
from holdfast.errors import PermanentError
from holdfast.models.recovery import InterruptedRun
from holdfast.models.restore import ChangeRun, RestorePlan
from holdfast.models.run import ErrorInfo, Outcome
from holdfast.restore.records.gate_facts import later_backup
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.lost_record import reported_success
from holdfast.restore.records.rollback import is_rolled_back, is_step_finished
from holdfast.restore.records.run_state import PLAN, find_record, record_lost_error
from holdfast.runs.services import Services


def find_interrupted(services: Services, reader: ObjectReader, cluster_id: str) -> InterruptedRun | None:
    """Return the last run that changed the cluster's nodes, if it ended halfway and its record is lost.

    The plan is not trusted here: resuming or aborting the run checks its signature. Raises PermanentError
    `not_a_change` if a plan is unreadable.
    """
    prefix = f"{cluster_prefix(cluster_id)}runs/"
    paths = (info.key.removeprefix(prefix).split("/") for info in reader.list(prefix))
    plans = [_plan(reader, cluster_id, run) for run in {path[0] for path in paths if path[1:2] == ["steps"]}]
    on_nodes = (plan for plan in plans if plan and plan.job not in ("approve-csrs", "restore-objects"))
    plan = max(on_nodes, key=lambda each: each.made_at, default=None)
    record = find_record(services, cluster_id, plan.run_id) if plan else None
    if plan is None or (record and (PLAN in record.bound or record.status == "succeeded")):
        return None
    run = ChangeRun(
        run_id=plan.run_id, execution=plan.run_id, cluster_id=cluster_id, job=plan.job, started_at=plan.made_at
    )
    journal = Journal(services, run, reader)
    if journal.rollback_started:
        has_ended = is_rolled_back(plan, journal)
    else:
        has_ended = all(is_step_finished(journal, step, undo=False) for step in plan.steps if step.commands)
    if has_ended:
        return None
    return InterruptedRun(
        run_id=run.run_id,
        job=run.job,
        started_at=run.started_at,
        backups=tuple(filter(None, (plan.backup_id, plan.emergency))),
        later_backup=later_backup(reader, plan, journal),
    )


def is_behind(services: Services, source: ObjectReader, cluster_id: str, run_id: str) -> bool:
    """Return whether the source's journal continues the installation's, and nobody has taken over the run here."""
    record = find_record(services, cluster_id, run_id)
    prefix = run_key(cluster_id, run_id, "steps/")
    theirs, ours = ({info.key for info in each.list(prefix)} for each in (source, services.reader))
    return ours < theirs and not (record and PLAN in record.bound)


def _plan(reader: ObjectReader, cluster_id: str, run_id: str) -> RestorePlan | None:
    key = run_key(cluster_id, run_id, PLAN)
    body = read_or_none(reader, key)
    try:
        return None if body is None else RestorePlan.model_validate_json(body)
    except ValidationError:
        raise PermanentError("not_a_change", f"{key} is not a restore plan that this version can read") from None


def record_interrupted(services: Services, cluster_id: str, run: InterruptedRun) -> None:
    """Record the run as failed, so that `holdfast status` shows it. The record vouches for none of its objects."""
    if find_record(services, cluster_id, run.run_id) is None:
        outcome = Outcome(
            run_id=run.run_id,
            job=run.job,
            cluster_id=cluster_id,
            status="failed",
            phase="Started",
            started_at=run.started_at,
            finished_at=services.clock(),
            error=ErrorInfo.of(record_lost_error(cluster_id, run.run_id)),
        )
        services.runs.close(outcome)


def record_success(services: Services, cluster_id: str, run_id: str) -> None:
    """Close the record of a run that was taken for interrupted, if its report shows that it succeeded."""
    if outcome := reported_success(services.reader, cluster_id, run_id):
        services.runs.close(outcome)
