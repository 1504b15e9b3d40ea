"""The four-eyes rule and its only exception.

Users listed under `break_glass` in the access file may approve their own request, after everyone has been notified and
has had time to abort the run.
"""

from datetime import datetime, timedelta

from holdfast.common.access import break_glass_rule, interface_of
from holdfast.errors import RefusedError
from holdfast.models.access import AccessSpec, BreakGlass
from holdfast.models.approval import RunDecision
from holdfast.models.restore import ChangeRun, RestorePlan
from holdfast.models.run import Outcome
from holdfast.models.text import sanitize
from holdfast.restore.approvals.rules.four_eyes import person_name, refuse_own_request
from holdfast.runs.audit.access_file import checked_access
from holdfast.runs.services import Services


def needs_second_person(services: Services, approved_by: str) -> bool:
    """Return whether the four-eyes rule applies.

    The rule always applies in Slack, so that a single unlocked phone is not enough to start a restore.
    """
    return services.four_eyes or interface_of(approved_by) == "slack"


def break_glass_reason(
    services: Services, run: ChangeRun, plan: RestorePlan, approved_by: str, reason: str, *, announce: bool = False
) -> str:
    """Return the reason for a valid self-approval, or "" if the approver is not the requester.

    With `announce`, the first call notifies everyone. Raises RefusedError `approval_own_request`,
    `approval_requester_unknown` or `approval_approver_unknown`. During the waiting period, raises `approval_waits`.
    Raises `access_denied` if the access file is lost, because it says which identities are the same person.
    """
    access = checked_access(services)
    rule = _rule(access, plan, approved_by, reason)
    if rule is None:
        return ""
    announced_at = _announcement_time(services, run, plan, approved_by)
    if announced_at is None and announce:
        announced_at = _announce(services, run, plan, approved_by, reason, access, rule)
    earliest_start = (announced_at or services.clock()) + timedelta(minutes=rule.wait_minutes)
    if announced_at is None or services.clock() < earliest_start:
        raise RefusedError(
            "approval_waits",
            f"{approved_by} cannot approve {run.run_id} alone before {earliest_start:%Y-%m-%d %H:%M:%S} UTC",
            hint="Approve it again after that time. Everyone has been notified, and others can approve or abort it.",
        )
    return reason


def _announce(
    services: Services,
    run: ChangeRun,
    plan: RestorePlan,
    approved_by: str,
    reason: str,
    access: AccessSpec | None,
    rule: BreakGlass,
) -> datetime:
    """Announce a self-approval, and return the time of the announcement."""
    now = services.clock()
    earliest_start = now + timedelta(minutes=rule.wait_minutes)
    text = (
        f"{approved_by} requested this run and wants to approve it alone, because: {sanitize(reason)}. It can start at "
        f"{earliest_start:%H:%M} UTC. To prevent that: holdfast restore abort {run.run_id}"
    )
    # Notify first, so that the waiting period never starts unannounced.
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
            warnings=(text,),
        )
    )
    decision = RunDecision(
        what="announce",
        at=services.clock(),
        by=approved_by,
        person=person_name(approved_by, access),
        via=interface_of(approved_by),
        digest=plan.digest,
        reason=reason,
    )
    services.runs.note(run.cluster_id, run.run_id, decision)
    return decision.at


def _rule(access: AccessSpec | None, plan: RestorePlan, approved_by: str, reason: str) -> BreakGlass | None:
    """Return the rule that permits a self-approval, or None if the approver is not the requester.

    Without a rule or a reason, raises the same errors as `refuse_own_request`.
    """
    try:
        refuse_own_request(plan.requested_by, approved_by, access)
    except RefusedError as error:
        rule = break_glass_rule(access, person_name(approved_by, access))
        if error.code != "approval_own_request" or rule is None or not reason.strip():
            raise
        return rule
    return None


def _announcement_time(services: Services, run: ChangeRun, plan: RestorePlan, approved_by: str) -> datetime | None:
    """Return when this user's self-approval of this plan was announced."""
    decisions = services.runs.decisions(run.cluster_id, run.run_id)
    return next(
        (each.at for each in decisions if (each.what, each.by, each.digest) == ("announce", approved_by, plan.digest)),
        None,
    )
