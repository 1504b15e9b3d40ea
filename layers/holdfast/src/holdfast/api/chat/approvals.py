"""The Approve and Deny buttons.

A button carries only a run id and the digest of the plan that the user saw. This module checks the user's permissions
and verifies that the plan is still current.
"""

from typing import NamedTuple

from holdfast.adapters.slack.blocks import Block, Markup, Message
from holdfast.adapters.slack.dialogs import approval, refusal
from holdfast.api.chat.answers import error_message
from holdfast.api.chat.rules.chat_command import normalize_id
from holdfast.api.chat.run_message import brief_status, impact_lines
from holdfast.catalogue.short_ids import resolve_run_id
from holdfast.common.access import break_glass_rule, format_caller, person_of
from holdfast.common.text.figures import minute
from holdfast.errors import HoldfastError, InvalidInputError, RefusedError
from holdfast.models.access import Caller
from holdfast.models.restore import RestorePlan
from holdfast.restore.approvals.approval import plan_to_approve
from holdfast.restore.approvals.rules.four_eyes import refuse_own_request
from holdfast.restore.authorized import approve_for, decline_for
from holdfast.restore.records.run_state import ChangeStatus
from holdfast.runs.permission import authorize
from holdfast.runs.services import Services


class ApprovalTarget(NamedTuple):
    """The run and plan that a button refers to."""

    cluster_id: str
    run_id: str
    digest: str


def approval_target(services: Services, value: str) -> ApprovalTarget:
    """Parse a button's value. Raises InvalidInputError `input_invalid`."""
    run, _, digest = value.partition(" ")
    if not run or not digest:
        raise InvalidInputError("input_invalid", "the button has no run id or plan digest")
    posted = services.chat_notes.message(run)
    cluster = posted.cluster_id if posted else resolve_run_id(services, run)[0]
    return ApprovalTarget(cluster, run, digest)


def pending_plan(services: Services, target: ApprovalTarget) -> RestorePlan:
    """Return the pending plan if the button refers to it.

    Raises PermanentError `nothing_to_approve`, or RefusedError `plan_changed` or `already_approved`.
    """
    status = brief_status(services, services.runs.get(target.cluster_id, target.run_id))
    if status.record.question is None and (summary := _approval_summary(status)):
        raise RefusedError("already_approved", summary, hint=f"To follow it: holdfast run watch {target.run_id}")
    plan = plan_to_approve(status)
    if status.record.question is not None and status.record.question.digest != target.digest:
        raise RefusedError(
            "plan_changed",
            f"this button belongs to an earlier plan of {target.run_id}",
            hint="Use the buttons in the run's message, which shows the current plan.",
        )
    return plan


def _approval_summary(status: ChangeStatus) -> str:
    """Describe who approved the run and when. Return "" if it is not approved or has ended."""
    approved = status.approval
    if approved is None or status.record.outcome is not None:
        return ""
    return f"{approved.approved_by} approved it at {minute(approved.approved_at)}"


def approval_dialog(services: Services, caller: Caller, target: ApprovalTarget) -> Block:
    """Build the approval dialog, which shows either the plan's impact or why the caller may not approve it."""
    try:
        authorize(services, caller, "approve", cluster=target.cluster_id)
        plan = pending_plan(services, target)
        needs_reason = _needs_reason(services, caller, plan)
    except HoldfastError as error:
        return refusal(section_lines(error_message(error, "", caller)))
    return approval(f"{target.run_id} {target.digest}", impact_lines(plan), reason=needs_reason)


def section_lines(message: Message) -> list[Markup]:
    return [Markup(block["text"]["text"]) for block in message.blocks if block["type"] == "section"]


def _needs_reason(services: Services, caller: Caller, plan: RestorePlan) -> bool:
    """Return whether the caller is approving their own request under the break-glass rule.

    Raises RefusedError `approval_own_request` if it is their own request and no such rule applies to them.
    """
    access = services.access.get()
    try:
        refuse_own_request(plan.requested_by, format_caller(caller), access)
    except RefusedError as error:
        if error.code != "approval_own_request" or break_glass_rule(access, person_of(access, caller)) is None:
            raise
        return True
    return False


def approve_run(services: Services, caller: Caller, target: ApprovalTarget, *, typed: str, reason: str) -> None:
    """Approve the run. Raises the same errors as `pending_plan` and `approve_for`."""
    authorize(services, caller, "approve", cluster=target.cluster_id)
    pending_plan(services, target)
    approve_for(
        services,
        caller,
        target.cluster_id,
        target.run_id,
        confirmation=normalize_id(typed),
        digest=target.digest,
        self_approval_reason=reason,
    )


def deny(services: Services, caller: Caller, target: ApprovalTarget) -> None:
    """Decline a run that awaits approval. Raises the same errors as `pending_plan`.

    If the run has just been approved, it is not stopped.
    """
    authorize(services, caller, "approve", "restore", cluster=target.cluster_id)
    pending_plan(services, target)
    decline_for(services, caller, target.cluster_id, target.run_id)
