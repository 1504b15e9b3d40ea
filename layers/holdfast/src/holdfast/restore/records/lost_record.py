"""Rebuilding the record of a restore from its objects in the bucket.

The record's hashes made the stored plan and approval trustworthy. Without them, the plan's signature vouches for the
plan. Nothing vouches for the old approval, so no script runs, not even to roll back, until there is a new one.
"""

import hashlib

from pydantic import ValidationError

from holdfast.adapters.storage.base import ObjectReader, read_or_none
from holdfast.common.naming import run_key
from holdfast.errors import PermanentError, RefusedError, none_on
from holdfast.models.restore import ChangeReport, ChangeRequest, ChangeRun, ExecutionContext, RestorePlan
from holdfast.models.run import Outcome, Recovery, RunRecord
from holdfast.restore.outcomes.rules.restore_advice import rerun_command
from holdfast.restore.records.gate_facts import later_backup
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.outlived import refuse_outlived
from holdfast.restore.records.plan_signature import plan_signature
from holdfast.restore.records.run_state import (
    PLAN,
    REPORT,
    ChangeStatus,
    change_status,
    find_record,
    is_record_lost,
    record_of,
)
from holdfast.runs.services import Services

_RUNBOOK_HINT = "To finish the restore manually: holdfast explain restore-by-hand"


def rebuilt_record(services: Services, request: ChangeRequest, execution: str) -> RunRecord | None:
    """Return a new record for the run to resume or abort, without storing it. Return None unless its record is lost.

    Raises RefusedError `plan_changed`, `plan_unsigned` or `nothing_to_resume`, and PermanentError `cluster_unknown` or
    `not_a_change`.
    """
    cluster_id, run_id = request.cluster, request.resume or request.abort or ""
    if not is_record_lost(services, cluster_id, run_id):
        return None
    spec = none_on("cluster_unknown", lambda: services.clusters.get(cluster_id))
    if spec is None:
        text = f"the record of {run_id} is lost, and {cluster_id} is not registered"
        raise PermanentError("cluster_unknown", text, hint="To register it: holdfast recover")
    body = services.reader.read(run_key(cluster_id, run_id, PLAN))
    plan = _parse_plan(body, cluster_id, run_id)
    signed = _check_signature(services, request, plan, body)
    # An execution that outlived the record leaves a record with only an outcome.
    remains = find_record(services, cluster_id, run_id)
    run = ChangeRun(
        run_id=run_id,
        execution=execution,
        cluster_id=cluster_id,
        job=plan.job,
        backup_id=plan.backup_id,
        started_at=remains.started_at if remains else plan.made_at,
    )
    if reported_success(services.reader, cluster_id, run_id):
        text = f"the run {run_id} has already succeeded, according to {run_key(cluster_id, run_id, REPORT)}"
        raise RefusedError("nothing_to_resume", text, hint=f"To repeat it, start a new one: {rerun_command(plan)}")
    journal = Journal(services, run)
    if request.resume:
        refuse_outlived(services, plan, journal, record_lost=True)
    later = later_backup(services.reader, plan, journal)
    recovery = Recovery(action="abort" if request.abort else "resume", signed=signed, later_backup=later)
    kept = {"execution": remains.execution, "status": remains.status, "outcome": remains.outcome} if remains else {}
    bound = {PLAN: hashlib.sha256(body).hexdigest()}
    spec = spec.with_instances(plan.instances)
    return record_of(run, spec.model_dump_json()).model_copy(update=kept | {"bound": bound, "recovery": recovery})


def reported_success(reader: ObjectReader, cluster_id: str, run_id: str) -> Outcome | None:
    """Return the outcome in the run's report if the run succeeded. An unreadable report counts as none."""
    body = read_or_none(reader, run_key(cluster_id, run_id, REPORT))
    try:
        outcome = ChangeReport.model_validate_json(body or b"").outcome
    except ValidationError:
        return None
    is_own = (outcome.cluster_id, outcome.run_id) == (cluster_id, run_id)
    return outcome if is_own and outcome.status == "succeeded" else None


def explained_status(services: Services, cluster_id: str, run_id: str) -> ChangeStatus:
    """Like `change_status`, but do not advise resuming a run that succeeded before its record was lost.

    This reads the run's report, which most functions' roles may not do.
    """
    try:
        return change_status(services, cluster_id, run_id)
    except RefusedError as error:
        if error.code != "run_record_lost":
            raise
        if not none_on("storage_access_denied", lambda: reported_success(services.reader, cluster_id, run_id)):
            raise
        text = f"the table has no record of the run {run_id}; according to its report, it succeeded"
        hint = f"To check the cluster: holdfast member status {cluster_id}"
        raise RefusedError("run_record_lost", text, hint=hint) from error


def _parse_plan(body: bytes, cluster_id: str, run_id: str) -> RestorePlan:
    key = run_key(cluster_id, run_id, PLAN)
    try:
        plan = RestorePlan.from_stored(body)
    except ValidationError:
        text = f"{key} is not a restore plan that this version can read"
        raise PermanentError("not_a_change", text, hint="Check the run's id and Holdfast's version.") from None
    if (plan.cluster_id, plan.run_id) != (cluster_id, run_id):
        text = f"{key} is the plan of another run, {plan.run_id}"
        raise RefusedError("plan_changed", text, hint=f"Check who wrote to the backups. {_RUNBOOK_HINT}")
    if plan.objects:
        text = f"the record of {run_id} is lost, but a new run can restore the remaining objects"
        raise RefusedError("nothing_to_resume", text, hint=f"Start one: {rerun_command(plan)}")
    return plan


def _check_signature(services: Services, request: ChangeRequest, plan: RestorePlan, body: bytes) -> bool:
    """Return whether the plan is signed. An invalid signature is refused, with no override."""
    key = run_key(plan.cluster_id, plan.run_id, PLAN)
    state = plan_signature(services.reader, services.signing, plan.cluster_id, plan.run_id, body)
    if state is None:
        raise RefusedError(
            "plan_changed",
            f"{key} was modified, or signed with a key that this installation does not trust",
            hint="If the signing key has changed, trust the old one (docs/reference/signing.md). Otherwise check who "
            f"wrote to the backups, and restore the object's original version. {_RUNBOOK_HINT}",
        )
    if state != "valid" and not request.unsigned_plan:
        raise RefusedError(
            "plan_unsigned",
            f"the record of {plan.run_id} is lost, and no signature shows that Holdfast wrote {key}",
            hint="Nodes run the plan as root. Check that the object has only one version, then repeat the command with "
            f"--unsigned-plan. {_RUNBOOK_HINT}",
        )
    return state == "valid"


def run_without_record(services: Services, execution: ExecutionContext) -> ChangeRun | None:
    """Return the run of a stopped execution if the run has a journal but no record."""
    try:
        request = ChangeRequest.model_validate(execution.input)
        run = ChangeRun(
            run_id=request.resume or request.abort or execution.name,
            execution=execution.name,
            cluster_id=request.cluster,
            job=request.job,
            backup_id=request.backup_id,
            started_at=execution.started_at,
        )
    except ValidationError:
        return None
    return run if find_record(services, run.cluster_id, run.run_id) is None and Journal(services, run).marks else None
