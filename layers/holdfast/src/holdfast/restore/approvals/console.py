"""Requests and approvals from the AWS console, where no Holdfast program resolves `latest` or names the caller.

Step Functions does not report who sent an input or an approval, so both carry a proof of identity
(adapters/identity/proof.py). docs/how-to/console.md has the lines that make one.
"""

from holdfast.catalogue.short_ids import resolve_backup_id
from holdfast.errors import RefusedError
from holdfast.models.approval import Approval, ProvenApproval
from holdfast.models.restore import ChangeRequest, ChangeRun, RestorePlan, StartedPoll
from holdfast.models.run import RunRecord
from holdfast.models.text import sanitize
from holdfast.restore.records.run_state import PLAN, find_record
from holdfast.runs.services import Services


def resolved_request(
    services: Services, request: ChangeRequest, run_id: str, poll: StartedPoll | None
) -> ChangeRequest:
    """Return the request with a backup id and the proven requester. Both stay the same in later polls.

    Raises the errors of `Identity.signer` and `resolve_backup_id`.
    """
    if request.proof:
        known = poll.requested_by if poll else ""
        requester = known or sanitize(services.identity.signer(request.proof, f"holdfast:request:{run_id}"))
        request = request.model_copy(update={"requested_by": requester})
    if request.backup and not request.backup_id:
        record = find_record(services, request.cluster, run_id)
        source = (request.objects and request.objects.from_cluster) or request.cluster
        if record is None:
            services.clusters.get(source)  # a mistyped cluster must not be reported as one without backups
        backup = (record and record.backup_id) or resolve_backup_id(services, source, request.backup)
        request = request.model_copy(update={"backup": backup})
    return request


def proven_approval(
    services: Services, run: ChangeRun, plan: RestorePlan, record: RunRecord, sent: ProvenApproval
) -> Approval:
    """Return the approval in its signer's name. `plan` was loaded with `record`, so it has the recorded hash.

    Raises RefusedError `approval_mismatch` or `approval_of_other_plan`, and the errors of `Identity.signer`.
    """
    if sent.cluster != run.cluster_id:
        text = f"the run would change {run.cluster_id}, but the approval names {sent.cluster[:60]!r}"
        raise RefusedError("approval_mismatch", text, hint="Start a new run, and confirm it with the cluster's id.")
    if sent.plan_sha256 != record.bound.get(PLAN):
        text = f"the approval is for a different plan than the one stored for {run.run_id}"
        raise RefusedError("approval_of_other_plan", text, hint="Start a new run and approve its plan.")
    approver = services.identity.signer(sent.proof, f"holdfast:approve:{sent.plan_sha256}")
    return Approval(cluster=run.cluster_id, digest=plan.digest, approved_by=approver, approved_at=services.clock())
