"""Restore actions on behalf of an API caller or chat user: authorize, act, and record the decision.

The Lambda function acts with its own IAM role, so the caller's name is recorded explicitly in the request, the approval
and the run's decisions. The command line uses the user's own credentials instead (commands.py).
"""

from collections.abc import Callable
from typing import Literal

from holdfast.common.access import format_caller, interface_of
from holdfast.models.access import Caller
from holdfast.models.approval import Approval, RunDecision
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import StartedRun
from holdfast.objects.reveal import permit_reveal
from holdfast.restore.approvals.approval import approve, decline
from holdfast.restore.commands import abort_change, resume_change, start_change
from holdfast.restore.records.run_state import find_record, plan_if_intact, run_of
from holdfast.runs.idempotency import scoped_key
from holdfast.runs.permission import authorize, authorize_change
from holdfast.runs.run_spec import pin_run_storage
from holdfast.runs.services import Services


def start_for(services: Services, caller: Caller, request: ChangeRequest, seed: str, *, key: str = "") -> StartedRun:
    """Start a run. Raises RefusedError `access_denied`, and the same errors as `start_change`."""
    person = authorize_change(services, caller, "restore", request.cluster).person
    if request.objects and request.objects.is_copy:
        for cluster in dict.fromkeys((request.cluster, request.objects.from_cluster or request.cluster)):
            permit_reveal(services, caller, cluster)
    started = start_change(services, request, seed, requested_by=format_caller(caller), key=scoped_key(caller, key))
    if started.new:
        _record_decision(services, caller, person, request.cluster, started.run_id, "start", None)
    return started


def approve_for(
    services: Services,
    caller: Caller,
    cluster_id: str,
    run_id: str,
    *,
    confirmation: str,
    digest: str,
    self_approval_reason: str = "",
) -> Approval:
    """Approve a run. Raises RefusedError `access_denied`, and the same errors as `approve`."""
    person = authorize_change(services, caller, "approve", cluster_id, run_id).person

    def record_approval() -> None:
        _record_decision(services, caller, person, cluster_id, run_id, "approve", digest, self_approval_reason)

    approver = format_caller(caller)
    return approve(
        services,
        cluster_id,
        run_id,
        approved_by=approver,
        confirmation=confirmation,
        digest=digest,
        self_approval_reason=self_approval_reason,
        on_checks_passed=record_approval,
    )


def abort_for(
    services: Services, caller: Caller, cluster_id: str, run_id: str, *, sleep: Callable[[float], None]
) -> StartedRun | None:
    """Abort a run; both restorers and approvers may do so. Raises the same errors as `abort_change`."""
    person = authorize(services, caller, "restore", "approve", cluster=cluster_id, run=run_id).person
    rollback = abort_change(services, cluster_id, run_id, aborted_by=format_caller(caller), sleep=sleep)
    _record_decision(services, caller, person, cluster_id, run_id, "abort", _digest(services, cluster_id, run_id))
    return rollback


def decline_for(services: Services, caller: Caller, cluster_id: str, run_id: str) -> None:
    """Decline a run that awaits approval. Raises the same errors as `decline`.

    Unlike `abort_for`, this never stops a run that has just been approved.
    """
    person = authorize(services, caller, "restore", "approve", cluster=cluster_id, run=run_id).person
    decline(services, cluster_id, run_id, declined_by=format_caller(caller))
    _record_decision(services, caller, person, cluster_id, run_id, "abort", _digest(services, cluster_id, run_id))


def resume_for(
    services: Services, caller: Caller, cluster_id: str, run_id: str, *, sleep: Callable[[float], None]
) -> StartedRun:
    """Resume a run. Raises the same errors as `resume_change`."""
    person = authorize_change(services, caller, "restore", cluster_id, run_id).person
    started = resume_change(services, cluster_id, run_id, sleep=sleep)
    _record_decision(services, caller, person, cluster_id, run_id, "resume", _digest(services, cluster_id, run_id))
    return started


def _digest(services: Services, cluster_id: str, run_id: str) -> str | None:
    record = find_record(services, cluster_id, run_id)
    if record is None:
        return None
    pin_run_storage(services, record)
    plan = plan_if_intact(services, run_of(record), record)
    return plan.digest if plan else None


def _record_decision(
    services: Services,
    caller: Caller,
    person: str,
    cluster_id: str,
    run_id: str,
    action: Literal["start", "approve", "abort", "resume"],
    digest: str | None,
    reason: str = "",
) -> None:
    by = format_caller(caller)
    decision = RunDecision(
        what=action, at=services.clock(), by=by, person=person, via=interface_of(by), digest=digest, reason=reason
    )
    services.runs.note(cluster_id, run_id, decision)
