"""The stored state of a restore: its plan, its approval and the execution that owns it.

Nodes run the plan as root, so objects in the bucket are trusted only if their SHA-256 is in the run's DynamoDB record
(`RunRecord.bound`). The record also names the only execution that may work on the run. If the record is lost,
lost_record.py rebuilds it.

Many functions take the run's `record` as an optional argument, and read it from DynamoDB if it is omitted.
"""

import hashlib
from datetime import timedelta
from typing import Any

from pydantic import ValidationError

from holdfast.adapters.storage.base import ObjectReader, read_or_none
from holdfast.common.naming import EMERGENCY_PLAN, RUN_PLAN, cluster_of_run, run_key
from holdfast.errors import HoldfastError, PermanentError, RefusedError, none_on
from holdfast.models.approval import Approval, RunDecision
from holdfast.models.base import Model
from holdfast.models.restore import ChangeRequest, ChangeRun, ChangeState, RestorePlan, StepRecord
from holdfast.models.run import Progress, RunRecord
from holdfast.restore.outcomes.rules.restore_advice import start_command
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.rollback import refuse_rolled_back
from holdfast.restore.records.step_states import describe_no_return, past_no_return
from holdfast.runs.following import none_if_run_unknown, public_record
from holdfast.runs.leases import take_lease
from holdfast.runs.run_spec import pin_run_storage
from holdfast.runs.services import Services

# Includes the phases of the emergency backup.
BEFORE_APPROVAL = ("Started", "Snapshot", "Secrets", "Seal", "Approval")
PLAN, RUNBOOK, APPROVAL, EMERGENCY, REPORT = RUN_PLAN, "runbook.md", "approval.json", EMERGENCY_PLAN, "report.json"
GATE = "gate.json"
# Every poll renews the lease. The time between polls is at most a minute plus the duration of one Lambda invocation.
# A run that awaits approval holds no lease, so that backups can continue.
LEASE_DURATION = timedelta(minutes=20)


def put_with_hash(services: Services, run: ChangeRun, name: str, body: bytes) -> None:
    """Store one of the run's objects. Record its hash first, because readers reject an object that has none."""
    services.runs.bind(run.cluster_id, run.run_id, name, hashlib.sha256(body).hexdigest())
    services.writer.put(run_key(run.cluster_id, run.run_id, name), body)


def load_and_check_hash(services: Services, run: ChangeRun, name: str, record: RunRecord | None = None) -> bytes:
    """Read an object that `put_with_hash` stored.

    Raises RefusedError `plan_changed` if it was modified or `run_record_lost` if its hash is lost, and PermanentError
    `object_not_found`.
    """
    body = services.reader.read(run_key(run.cluster_id, run.run_id, name))
    if not _is_bound(services, run, name, body, record):
        current = find_record(services, run.cluster_id, run.run_id)
        if current is None or name not in current.bound:
            raise record_lost_error(run.cluster_id, run.run_id)
        raise RefusedError(
            "plan_changed",
            f"{run_key(run.cluster_id, run.run_id, name)} was modified after Holdfast stored it",
            hint="Check who wrote to the backups. Then restore the object's original version and resume the run, or "
            "start a new run.",
        )
    return body


def record_lost_error(cluster_id: str, run_id: str) -> RefusedError:
    run = run_id if cluster_of_run(run_id) else f"{run_id} --cluster {cluster_id}"
    return RefusedError(
        "run_record_lost",
        f"the table has lost the record of the run {run_id}; its plan and journal are in the bucket",
        hint=(
            f"If {cluster_id} is no longer registered, run: holdfast recover. With a new approval, you can then "
            f"resume or abort the run: holdfast restore resume {run}."
        ),
    )


def is_record_lost(services: Services, cluster_id: str, run_id: str) -> bool:
    """Return whether the bucket has a plan whose hash is not in the table."""

    def lacks_hash() -> bool:
        record = find_record(services, cluster_id, run_id)
        return record is None or (record.job != "backup" and PLAN not in record.bound)

    # Ask again after the listing: a run that is planning records the hash first, and then stores the plan.
    return lacks_hash() and any(services.reader.list(run_key(cluster_id, run_id, PLAN))) and lacks_hash()


def require_record(services: Services, cluster_id: str, run_id: str) -> RunRecord:
    """Return the record. Raises RefusedError `run_record_lost` or PermanentError `run_unknown`."""
    record = find_record(services, cluster_id, run_id)
    if record is None and is_record_lost(services, cluster_id, run_id):
        raise record_lost_error(cluster_id, run_id)
    return record or services.runs.get(cluster_id, run_id)


def needs_new_approval(record: RunRecord | None) -> bool:
    """Return whether the record was rebuilt and not approved since. No script may run then, not even a rollback."""
    return record is not None and record.recovery is not None and APPROVAL not in record.bound


def _is_bound(services: Services, run: ChangeRun, name: str, body: bytes, record: RunRecord | None) -> bool:
    """Return whether the object's hash is in the run's record.

    If the hash is not in `record`, the record is read again, because `record` may predate the object.
    """
    sha256 = hashlib.sha256(body).hexdigest()
    if record and record.bound.get(name) == sha256:
        return True
    record = find_record(services, run.cluster_id, run.run_id)
    return record is not None and record.bound.get(name) == sha256


def load_plan(services: Services, run: ChangeRun, record: RunRecord | None = None) -> RestorePlan:
    """Load the plan. Raises the same errors as `load_and_check_hash`."""
    return RestorePlan.from_stored(load_and_check_hash(services, run, PLAN, record))


def find_plan(services: Services, run: ChangeRun, record: RunRecord | None = None) -> RestorePlan | None:
    """Return the plan, or None if there is none yet. Raises RefusedError `plan_changed`."""
    return none_on("object_not_found", lambda: load_plan(services, run, record))


def plan_if_intact(services: Services, run: ChangeRun, record: RunRecord | None = None) -> RestorePlan | None:
    """Return the plan, or None if it is missing or tampered with, so that the outcome can still be reported."""
    try:
        return find_plan(services, run, record)
    except RefusedError as error:
        if error.code not in ("plan_changed", "run_record_lost"):
            raise
        return None


def unchecked_plan(reader: ObjectReader, cluster_id: str, run_id: str) -> RestorePlan | None:
    """Read a plan without its run's record, which the history outlives. Return None if it cannot be read."""
    try:
        return RestorePlan.from_stored(reader.read(run_key(cluster_id, run_id, PLAN)))
    except HoldfastError, ValidationError:
        return None


def find_approval(services: Services, run: ChangeRun, record: RunRecord | None = None) -> Approval | None:
    """Return the approval, or None if it is missing or was not stored by Holdfast."""
    body = read_or_none(services.reader, run_key(run.cluster_id, run.run_id, APPROVAL))
    if body is None or not _is_bound(services, run, APPROVAL, body, record):
        return None
    return Approval.model_validate_json(body)


def enter_phase(services: Services, run: ChangeRun, progress: Progress) -> None:
    """Record the progress and acquire the cluster's lease. Call `require_ownership` first.

    Raises LeaseHeldError while another run holds the lease.
    """
    services.runs.progress(run.cluster_id, run.run_id, progress)
    take_lease(services, run.cluster_id, run.run_id, LEASE_DURATION)


def record_of(run: ChangeRun, spec: str = "") -> RunRecord:
    """Build the record of a new run. `spec` is the cluster's spec as JSON."""
    return RunRecord(
        run_id=run.run_id,
        job=run.job,
        execution=run.execution,
        cluster_id=run.cluster_id,
        backup_id=run.backup_id,
        status="running",
        started_at=run.started_at,
        spec=spec,
    )


def run_of(record: RunRecord) -> ChangeRun:
    """Return the run of a record. Raises PermanentError `not_a_change` for a backup."""
    if record.job == "backup":
        raise PermanentError(
            "not_a_change",
            f"{record.run_id} is a backup, not a restore",
            hint=f"To see it: holdfast run show {record.run_id}",
        )
    fields = record.model_dump(include={"run_id", "cluster_id", "job", "backup_id", "started_at"})
    return ChangeRun.model_validate(fields | {"execution": owning_execution(record)})


def owning_execution(record: RunRecord) -> str:
    """Return the name of the execution that owns the run."""
    return record.execution or record.run_id


def find_record(services: Services, cluster_id: str, run_id: str) -> RunRecord | None:
    return none_if_run_unknown(lambda: services.runs.get(cluster_id, run_id))


def superseding_execution(services: Services, run: ChangeRun) -> str:
    """Return the execution that has superseded `run.execution`, or ""."""
    record = find_record(services, run.cluster_id, run.run_id)
    return owning_execution(record) if record and owning_execution(record) != run.execution else ""


def require_ownership(services: Services, run: ChangeRun, record: RunRecord | None = None) -> None:
    """Raise RefusedError `lease_lost` if the run has ended or another execution owns it.

    Call this at the start of every poll and before every script. A phase can keep running after its parent execution
    was stopped. The phase must then change nothing: the lease is free, and another execution may be resuming or rolling
    back the run.
    """
    record = record or require_record(services, run.cluster_id, run.run_id)
    if record.outcome is not None:
        raise RefusedError(
            "lease_lost",
            f"the run {run.run_id} has already ended ({record.status})",
            hint=f"To see how it ended: holdfast restore status {run.run_id}",
        )
    if owning_execution(record) != run.execution:
        raise _superseded_error(run, owning_execution(record))


def require_permission_to_start(services: Services, run: ChangeRun, record: RunRecord | None = None) -> None:
    """Like `require_ownership`, but also raise PermanentError `run_aborted`. A rollback does not call this."""
    record = record or require_record(services, run.cluster_id, run.run_id)
    require_ownership(services, run, record)
    if record.direction == "abort":
        raise aborted_error()


def commit(services: Services, run: ChangeRun) -> None:
    """Rule out an abort, just before the point of no return. Raises PermanentError `run_aborted` if one came first."""
    direction = services.runs.settle(run.cluster_id, run.run_id, "finish")
    if direction is None:
        raise record_lost_error(run.cluster_id, run.run_id)
    if direction == "abort":
        raise aborted_error()


def aborted_error() -> PermanentError:
    return PermanentError("run_aborted", "the run was aborted")


def refuse_superseded(services: Services, run: ChangeRun) -> None:
    """Raise RefusedError `lease_lost` if another execution owns the run."""
    other = superseding_execution(services, run)
    if other:
        raise _superseded_error(run, other)


def is_ended_or_superseded(services: Services, run: ChangeRun) -> bool:
    """Return whether the run has ended or another execution owns it."""
    record = find_record(services, run.cluster_id, run.run_id)
    return record is not None and (record.outcome is not None or owning_execution(record) != run.execution)


def take_over(services: Services, record: RunRecord, run: ChangeRun, *, aborting: bool = False) -> None:
    """Make `run.execution` the owner of the run. It has to pass the gate again, unless it is `aborting` the run.

    Raises RefusedError `run_at_work` if another execution has taken over since `record` was read.
    """
    bound = {name: sha256 for name, sha256 in record.bound.items() if name != GATE}
    direction = "abort" if aborting else None
    kept = {"progress": record.progress, "bound": bound, "recovery": record.recovery, "direction": direction}
    reopened = record_of(run, record.spec).model_copy(update=kept)
    if not services.runs.reopen(reopened, was=record):
        current = services.runs.get(run.cluster_id, run.run_id)
        # The DynamoDB client retries a write whose response was lost, and the retry then conflicts with our own write.
        if current.outcome is not None or owning_execution(current) != run.execution:
            raise run_in_progress_error(current)


def run_in_progress_error(record: RunRecord) -> RefusedError:
    return RefusedError(
        "run_at_work",
        f"the run {record.run_id} is still running (execution {owning_execution(record)})",
        hint=f"To follow it: holdfast run watch {record.run_id}",
    )


def _superseded_error(run: ChangeRun, new_owner: str) -> RefusedError:
    return RefusedError(
        "lease_lost",
        f"the execution {new_owner} has taken over the run {run.run_id} from {run.execution}",
        hint=f"To follow it: holdfast run watch {run.run_id}",
    )


def resume_or_abort(
    services: Services, request: ChangeRequest, execution: str, rebuilt: RunRecord | None = None
) -> ChangeState:
    """Run the Started state of an execution that resumes or aborts a run. `rebuilt` replaces a lost record.

    Raises RefusedError `nothing_to_resume`, `run_at_work`, `run_taken_back` or `past_no_return`.
    """
    # Imported here, since the gate needs the parsers of node output, and most users of this module do not.
    from holdfast.restore.records.outlived import refuse_outlived

    run_id = request.resume or request.abort or ""
    record = _with_requested_action(rebuilt or services.runs.get(request.cluster, run_id), request)
    pin_run_storage(services, record)
    run = run_of(record)
    plan = plan_to_resume(services, run, record)
    refuse_succeeded(record)
    if record.outcome is None and owning_execution(record) != execution:
        raise run_in_progress_error(record)
    if request.resume:
        journal = Journal(services, run)
        refuse_rolled_back(plan, journal)
        refuse_outlived(services, plan, journal, record_lost=needs_new_approval(record), record=record)
    if request.abort:
        refuse_past_no_return(services, record)
    take_lease(services, run.cluster_id, run.run_id, LEASE_DURATION)
    run = run.model_copy(update={"execution": execution})
    # An abort that needs approval goes to the Approval state first; `accept_approval` then starts the rollback.
    abort = request.abort is not None and not needs_new_approval(record)
    take_over(services, record, run, aborting=abort)
    approved = is_approved(services, run, plan, record)
    if not approved and not abort:
        services.leases.release(run.cluster_id, run.run_id)
    return ChangeState(run=run, approved=approved, abort=abort)


def _with_requested_action(record: RunRecord, request: ChangeRequest) -> RunRecord:
    """Note in a rebuilt record what the next approval is for. An approval to abort does not cover a resume."""
    if record.recovery is None:
        return record
    bound = dict(record.bound)
    if request.resume and record.recovery.action == "abort":
        bound.pop(APPROVAL, None)
    recovery = record.recovery.model_copy(update={"action": "abort" if request.abort else "resume"})
    progress = record.progress if APPROVAL in bound else Progress(phase="Started")
    return record.model_copy(update={"bound": bound, "recovery": recovery, "progress": progress})


def refuse_succeeded(record: RunRecord) -> None:
    """Raise RefusedError `nothing_to_resume` if the run has succeeded."""
    if record.status == "succeeded":
        text = f"the run {record.run_id} has already succeeded"
        raise RefusedError("nothing_to_resume", text, hint=f"To see it: holdfast restore status {record.run_id}")


def plan_to_resume(services: Services, run: ChangeRun, record: RunRecord | None = None) -> RestorePlan:
    """Return the plan. Raises RefusedError `nothing_to_resume` if the Started state never stored one."""
    plan = find_plan(services, run, record)
    if plan is None:
        # Only the plan would show that the run was for a point, for Rancher's snapshot or for another cluster's backup.
        is_unknown = run.job == "restore-objects" or (run.job == "restore" and run.backup_id is None)
        command = "repeat its command" if is_unknown else start_command(run.job, run.cluster_id, run.backup_id)
        raise RefusedError(
            "nothing_to_resume",
            f"the run {run.run_id} ended before it had a plan, and has changed nothing",
            hint=f"Start a new one: {command}",
        )
    return plan


def refuse_past_no_return(services: Services, record: RunRecord) -> None:
    """Raise RefusedError `past_no_return`, or `nothing_to_resume` if the run has succeeded."""
    refuse_succeeded(record)
    run = run_of(record)
    pin_run_storage(services, record)
    plan = find_plan(services, run, record)
    if plan and past_no_return(plan, journal := Journal(services, run)):
        raise past_no_return_error(services, record, plan, journal)


def past_no_return_error(services: Services, record: RunRecord, plan: RestorePlan, journal: Journal) -> RefusedError:
    """Return the refusal of a rollback, with what is known about each node."""
    from holdfast.restore.records.gate_facts import later_backup

    state = "restored objects are never deleted" if plan.objects else describe_no_return(plan, journal)
    hint = f"To finish it: holdfast restore resume {plan.run_id}"
    if record.outcome and not plan.objects:
        if backup := later_backup(services.reader, plan, journal):
            state += f". The cluster has run since (backup {backup})"
        irreversible = {step.name for step in plan.steps if step.no_return}
        if not any(mark.step in irreversible and mark.status == "done" for mark in journal):
            hint = (
                f"Check the nodes: holdfast member status {plan.cluster_id}. If the cluster is running on its old "
                f"data, you can leave it as it is. {hint}"
            )
    return RefusedError("past_no_return", f"the run {plan.run_id} is past its point of no return: {state}", hint=hint)


def is_approved(services: Services, run: ChangeRun, plan: RestorePlan, record: RunRecord | None = None) -> bool:
    """Return whether exactly this plan is approved."""
    approval = find_approval(services, run, record)
    return approval is not None and approval.digest == plan.digest


class ChangeStatus(Model):
    """Everything that is known about a run. `plan` is None until the Started state has stored it.

    The record contains the task token, which is enough to approve the run. Show users only `public_status`.
    """

    record: RunRecord
    plan: RestorePlan | None = None
    approval: Approval | None = None
    records: tuple[StepRecord, ...] = ()
    decisions: tuple[RunDecision, ...] = ()  # by API callers and chat users


def change_status(services: Services, cluster_id: str, run_id: str) -> ChangeStatus:
    """Load the status. Raises PermanentError `run_unknown` or `not_a_change`, and RefusedError `run_record_lost`."""
    record = require_record(services, cluster_id, run_id)
    run = run_of(record)
    pin_run_storage(services, record)
    return ChangeStatus(
        record=record,
        plan=find_plan(services, run, record),
        approval=find_approval(services, run, record),
        records=Journal(services, run).records(),
        decisions=services.runs.decisions(cluster_id, run_id),
    )


def public_status(status: ChangeStatus) -> dict[str, Any]:
    """Return the status without the task token, and with the digest that an approval must name."""
    value = status.model_dump(mode="json")
    return value | {"record": public_record(status.record), "digest": status.plan.digest if status.plan else None}
