"""Approval of a plan: request it, record the decision, and verify it before anything is changed."""

import json
from collections.abc import Callable
from datetime import timedelta

from holdfast.common.naming import run_key
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.approval import Approval, ApprovalRequest, ApprovalResponse, ProvenApproval
from holdfast.models.restore import PLAN_FORMAT, ChangeRun, RestorePlan
from holdfast.models.run import Outcome, Progress, RunRecord
from holdfast.restore.approvals.break_glass import break_glass_reason, needs_second_person
from holdfast.restore.approvals.console import proven_approval
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.plan_format import require_current_format
from holdfast.restore.records.run_state import (
    APPROVAL,
    BEFORE_APPROVAL,
    ChangeStatus,
    find_approval,
    load_plan,
    needs_new_approval,
    put_with_hash,
    require_ownership,
    require_record,
    run_of,
)
from holdfast.runs.data_folder import allow_planning, take_over
from holdfast.runs.run_spec import pin_run_storage
from holdfast.runs.services import Services

# Equals TimeoutSeconds of the Approval state; a test compares them.
APPROVAL_TIMEOUT = timedelta(hours=24)


def request_approval(services: Services, run: ChangeRun, token: str) -> ApprovalRequest:
    """Store the pending approval with its task token, and notify the operators. Safe to retry.

    Raises RefusedError `lease_lost` if the run has ended or another execution owns it. That can happen if an
    execution is stopped in this state and then redriven.
    """
    from holdfast.restore.approvals.approval_summary import (
        summary_lines,  # imported late, because it loads the drivers
    )

    record = services.runs.get(run.cluster_id, run.run_id)
    require_ownership(services, run, record)
    pin_run_storage(services, run, record)
    now = services.clock()
    plan = load_plan(services, run, record)
    summary = summary_lines(plan)
    # The console's approver reads this file. Nothing else does, so it needs no hash in the run's record.
    stored = json.dumps({"summary": [*summary, *recovery_notes(record)]}, indent=2, ensure_ascii=False)
    services.writer.put(run_key(run.cluster_id, run.run_id, "summary.json"), stored.encode())
    question = ApprovalRequest(token=token, digest=plan.digest, asked_at=now, expires_at=now + APPROVAL_TIMEOUT)
    services.runs.progress(run.cluster_id, run.run_id, Progress(phase="Approval"))
    services.runs.ask(run.cluster_id, run.run_id, question)
    services.notifier.publish(
        Outcome(
            run_id=run.run_id,
            job=run.job,
            cluster_id=run.cluster_id,
            backup_id=run.backup_id,
            status="running",
            phase="Approval",
            started_at=run.started_at,
            finished_at=now,
            summary=summary,
            warnings=(
                f"needs approval by {question.expires_at:%Y-%m-%d %H:%M} UTC: holdfast restore approve {run.run_id}",
                *recovery_notes(record),
            ),
        )
    )
    return question


def recovery_notes(record: RunRecord) -> tuple[str, ...]:
    """Return what the approver of a run must know if its record was rebuilt."""
    if record.recovery is None:
        return ()
    effect = (
        "rolls back its steps" if record.recovery.action == "abort" else "continues it after its last finished step"
    )
    notes: tuple[str, ...] = (
        f"the record of this run was lost, and the plan was not checked against the cluster again; approving {effect}",
    )
    if later := record.recovery.later_backup:
        notes += (f"the cluster has run since the last step (backup {later}): make sure that it still needs this run",)
    unsigned = "the plan has no signature, and nodes run it as root: check every step's arguments"
    return notes if record.recovery.signed else (*notes, unsigned)


def approval_hint(run_id: str, question: ApprovalRequest) -> str:
    return f"{deadline_text(question)}: holdfast restore approve {run_id}"


def deadline_text(question: ApprovalRequest) -> str:
    return f"needs approval by {question.expires_at:%Y-%m-%d %H:%M}Z"


def plan_to_approve(status: ChangeStatus) -> RestorePlan:
    """Return the plan that awaits approval. Raises PermanentError `nothing_to_approve`."""
    if status.record.question is None or status.plan is None:
        raise _nothing_to_approve(status.record)
    return status.plan


def approve(
    services: Services,
    cluster_id: str,
    run_id: str,
    *,
    approved_by: str,
    confirmation: str,
    digest: str,
    self_approval_reason: str = "",
    on_checks_passed: Callable[[], None] = lambda: None,
    dry_run: bool = False,
) -> Approval:
    """Approve a run, so that it continues.

    `digest` identifies the plan that the approver saw. `self_approval_reason` is the approver's reason for approving
    their own request under the break-glass rule. `on_checks_passed` is called once all checks have passed. With
    `dry_run`, the checks are made, but nothing is approved or announced.

    Raises RefusedError `approval_mismatch` if `confirmation` is not the cluster id. Raises `plan_changed` unless
    `digest`, the stored plan and the approval request all refer to the same plan. If the four-eyes rule applies, raises
    any error from `break_glass_reason`. Also raises PermanentError `nothing_to_approve` or `question_closed`.
    """
    record = services.runs.get(cluster_id, run_id)
    question = _pending_request(record)
    if confirmation != cluster_id:
        raise RefusedError(
            "approval_mismatch",
            f"the run would change {cluster_id}, but you typed {confirmation[:60]!r}",
            hint="Type the id of the cluster to change.",
        )
    pin_run_storage(services, record)
    allow_planning(services, cluster_id)
    plan = load_plan(services, run_of(record), record)
    if plan.plan_format != PLAN_FORMAT and not (record.recovery and record.recovery.action == "abort"):
        require_current_format(services, plan, Journal(services, run_of(record)))
    if {digest, plan.digest} != {question.digest}:
        raise RefusedError(
            "plan_changed",
            f"the plan of {run_id} differs from the plan submitted for approval",
            hint="Abort the run, check who wrote to the backups, and start a new run.",
        )
    if needs_second_person(services, approved_by):
        self_approval_reason = break_glass_reason(
            services, run_of(record), plan, approved_by, self_approval_reason, announce=not dry_run
        )
    else:
        self_approval_reason = ""
    approval = Approval(
        cluster=cluster_id,
        digest=digest,
        approved_by=approved_by,
        approved_at=services.clock(),
        alone=self_approval_reason,
    )
    if not dry_run:
        from holdfast.catalogue.recovery_files import keep_recovery_files  # the state Approval starts without it

        on_checks_passed()
        take_over(services, cluster_id)
        if services.folder:
            keep_recovery_files(services, cluster_id)  # the key that has signed the plan
        services.restore_executions.answer(question.token, approval.model_dump_json())
    return approval


def decline(services: Services, cluster_id: str, run_id: str, *, declined_by: str) -> None:
    """End a run that awaits approval. Raises PermanentError `nothing_to_approve` or `question_closed`."""
    question = _pending_request(services.runs.get(cluster_id, run_id))
    services.restore_executions.decline(question.token, "Holdfast.Declined", f"{declined_by} aborted it")


def accept_approval(
    services: Services,
    run: ChangeRun,
    plan: RestorePlan,
    approval: ApprovalResponse | None,
    record: RunRecord | None = None,
) -> None:
    """Verify that either `approval` or the stored approval is for exactly this plan.

    If only `approval` matches the plan's digest, it replaces the stored approval. That happens when a newer release
    computes a different digest for the same plan and requests approval again. The four-eyes rule is enforced here too,
    regardless of which program sent the approval.

    If the approval is for aborting a run whose record was rebuilt, raises PermanentError `run_aborted`, so that the
    Failed state rolls the run back.
    """
    stored = find_approval(services, run, record)
    if isinstance(approval, ProvenApproval):
        # Every phase receives the same proof, which has expired by then. Only the first needs it.
        if stored and stored.digest == plan.digest:
            approval = None
        else:
            record = record or require_record(services, run.cluster_id, run.run_id)
            approval = proven_approval(services, run, plan, record, approval)
    approvals = [each for each in (stored, approval) if each]
    if not approvals:
        raise PermanentError(
            "approval_missing",
            f"the plan of {run.run_id} has not been approved",
            hint="Start the run through the restore state machine.",
        )
    matching = [each for each in approvals if (each.digest, each.cluster) == (plan.digest, run.cluster_id)]
    if not matching:
        raise RefusedError(
            "approval_of_other_plan",
            f"{approvals[-1].approved_by} approved a different plan than the one stored for {run.run_id}",
            hint="Start a new run and approve its plan.",
        )
    accepted = matching[0]
    if accepted != stored:
        # Checked only once, so that a later change to the access file cannot interrupt a restore.
        if needs_second_person(services, accepted.approved_by):
            break_glass_reason(services, run, plan, accepted.approved_by, accepted.alone)
        put_with_hash(services, run, APPROVAL, accepted.model_dump_json(indent=2).encode())
        services.runs.ask(run.cluster_id, run.run_id, None)
    record = record or require_record(services, run.cluster_id, run.run_id)
    if record.recovery and record.recovery.action == "abort":
        raise PermanentError("run_aborted", "the run was aborted")


def require_new_approval(record: RunRecord) -> None:
    """Raise PermanentError `approval_missing` if the record was rebuilt and not approved since."""
    if needs_new_approval(record):
        text = f"the record of {record.run_id} was lost, so a rollback needs a new approval"
        raise PermanentError("approval_missing", text, hint=f"Request one: holdfast restore abort {record.run_id}")


def _pending_request(record: RunRecord) -> ApprovalRequest:
    if record.question is None:
        raise _nothing_to_approve(record)
    return record.question


def _nothing_to_approve(record: RunRecord) -> PermanentError:
    if record.outcome:
        text, command = f"has ended ({record.status})", "restore status"
    elif record.progress.phase in BEFORE_APPROVAL:
        text, command = "is still planning", "run watch"
    else:
        text, command = f"is approved and running ({record.progress.phase})", "run watch"
    return PermanentError(
        "nothing_to_approve",
        f"the run {record.run_id} {text}, so there is nothing to approve",
        hint=f"To {'see how it ended' if record.outcome else 'follow it'}: holdfast {command} {record.run_id}",
    )
