"""Routes that start, approve, abort and resume restores, member replacements and certificate approvals."""

import secrets
from typing import Annotated

from aws_lambda_powertools.event_handler import Response
from pydantic import Field

from holdfast.api.fields import Cluster, IdempotencyKey, JsonBody, Node, RequestBody, Run, Started, accepted, new_router
from holdfast.api.points import PointFields, repeated_target
from holdfast.api.request_context import current_request
from holdfast.api.runs import PublicRun, public_run
from holdfast.errors import InvalidInputError
from holdfast.models.approval import Approval, RunDecision
from holdfast.models.base import BackupReference, ClusterId, Model, Sha256Hex, id_or_none
from holdfast.models.cluster import NodeName
from holdfast.models.hosts import ApiAddress
from holdfast.models.object_restore import ObjectRequest
from holdfast.models.rancher_restore import RancherRequest
from holdfast.models.restore import ChangeRequest, RestorePlan, StepRecord
from holdfast.models.restore_options import Allowance, RestoreMode
from holdfast.runs.permission import authorize

router = new_router()
_TAGS = ["restores"]

Overrides = Annotated[tuple[Allowance, ...], Field(max_length=20, description="Codes of the checks to override.")]


class RestoreBody(PointFields):
    """A restore request. Set `backup`, a point (`at`, `revision` or `before_deletion`), `quorum` or `objects.undo`.

    With none of these, Holdfast chooses the newest undamaged data.
    For a cluster that Rancher restores, set `rancher` instead.
    """

    backup: BackupReference | None = Field(
        default=None, description="A backup id or name, or `latest` for the newest verified backup."
    )
    mode: RestoreMode = "etcd"
    quorum: bool = False
    allow: Overrides = ()
    objects: ObjectRequest | None = Field(default=None, description="Restore only these objects of the backup.")
    rancher: RancherRequest | None = Field(default=None, description="Have Rancher restore one of its snapshots.")
    prevent_dangers: bool = Field(
        default=False,
        description="Suspend Jobs that would run again, keep retained volumes safe from deletion, and remove access "
        "that was revoked since the backup.",
    )
    api_address: ApiAddress = Field(default="", description="In mode `new-hosts`: the API's new HOST[:PORT].")
    exact: bool = Field(default=False, description="Also rewind the Nodes and pods, so that every newer pod stops.")


class ReplacementBody(RequestBody):
    allow: Overrides = ()


NO_OVERRIDES = ReplacementBody()


class RequestsBody(RequestBody):
    nodes: tuple[NodeName, ...] = Field(default=(), max_length=100, description="New machines that may join.")


NO_NEW_NODES = RequestsBody()


class ApprovalBody(RequestBody):
    cluster: ClusterId = Field(description="The cluster id, as confirmation.")
    digest: Sha256Hex = Field(description="Digest of the reviewed plan.")
    alone: str = Field(default="", max_length=400, description="Reason for approving your own request.")


class RestoreStatus(Model):
    record: PublicRun
    plan: RestorePlan | None
    digest: Sha256Hex | None = Field(description="Digest of the plan, required to approve it.")
    approval: Approval | None
    records: tuple[StepRecord, ...]
    decisions: tuple[RunDecision, ...]
    omitted_objects: int = Field(
        default=0,
        description="How many objects of a large object restore are left out of `plan` and `records`, so that the "
        "response fits. Those that are overwritten or have problems are kept first. The CLI shows all.",
    )


class Aborted(Model):
    run_id: str
    taking_back: bool = Field(description="Whether the run is being rolled back. False if it had changed nothing.")
    execution: str = Field(description="The execution that rolls the run back, if any.")


def request_for(cluster: str, body: RestoreBody, key: str = "") -> ChangeRequest:
    """Build the restore's request. Raises the same errors as `change_request` and `resolve_backup_id`."""
    from holdfast.catalogue.short_ids import resolve_backup_id
    from holdfast.restore.commands import change_request
    from holdfast.restore.objects.request import backup_of_run
    from holdfast.runs.idempotency import earlier_input

    if body.objects and body.objects.from_cluster:
        authorize(current_request().services, current_request().caller, "view", cluster=body.objects.from_cluster)
    arguments = {"cluster": cluster, "allow": body.allow, "quorum": body.quorum, "objects": body.objects}
    arguments["prevent_dangers"] = body.prevent_dangers
    arguments["api_address"] = body.api_address
    arguments["exact"] = body.exact
    if body.rancher:
        return change_request(
            **arguments, rancher=body.rancher, backup=body.backup, target=body.target(), mode=body.mode
        )
    backup = body.backup
    if body.objects and body.objects.undo:
        backup = backup_of_run(current_request().services, cluster, body.objects.undo)
    if body.objects and body.objects.deleted_with:
        if body.before_deletion not in (None, body.objects.deleted_with):
            text = "`before_deletion` and `objects.deleted_with` name different objects"
            raise InvalidInputError("input_invalid", text, hint="Omit `before_deletion`.")
        body = body.model_copy(update={"before_deletion": body.objects.deleted_with})
    if target := body.target(body.objects.namespace if body.objects else ""):
        earlier = earlier_input(current_request().services.restore_executions, cluster, key) if key else {}
        if backup:
            raise InvalidInputError("input_invalid", "`backup` cannot be combined with a point", hint="Omit one.")
        return change_request(**arguments, target=repeated_target(target, body, earlier), mode=body.mode)
    if backup is None:
        return change_request(**arguments, mode=body.mode)
    if not id_or_none(backup):
        # A repeated request must select the same backup, even if a newer one exists by then.
        earlier = earlier_input(current_request().services.restore_executions, cluster, key) if key else {}
        source = (body.objects and body.objects.from_cluster) or cluster
        backup = earlier.get("backup") or resolve_backup_id(current_request().services, source, backup)
    return change_request(**arguments, backup=backup, mode=body.mode)


def _start(request: ChangeRequest, key: str, location: str) -> Response[Started]:
    from holdfast.restore.authorized import start_for

    started = start_for(current_request().services, current_request().caller, request, secrets.token_hex(8), key=key)
    return accepted(started, f"{location}/{started.run_id}")


@router.post("/clusters/<cluster>/restores", summary="Request a restore", tags=_TAGS, status_code=202)
def start_restore(
    cluster: Cluster, body: Annotated[RestoreBody, JsonBody], key: IdempotencyKey = ""
) -> Response[Started]:
    """The run inspects the cluster, makes a plan, and waits for approval before it changes anything."""
    from holdfast.runs.idempotency import scoped_key

    current_request().require("restore")
    return _start(request_for(cluster, body, scoped_key(current_request().caller, key)), key, "restores")


@router.get("/clusters/<cluster>/restores/<run>", summary="Show the plan, its approval and each step", tags=_TAGS)
def show_restore(cluster: Cluster, run: Run) -> RestoreStatus:
    from holdfast.restore.objects.results import abridged
    from holdfast.restore.records.run_state import change_status
    from holdfast.runs.following import starting_record

    current_request().require("view")
    if starting := starting_record(current_request().services, cluster, run):
        return RestoreStatus(
            record=public_run(starting), plan=None, digest=None, approval=None, records=(), decisions=()
        )
    status = change_status(current_request().services, cluster, run)
    plan, records, omitted = abridged(status.plan, status.records)
    return RestoreStatus(
        record=public_run(status.record),
        plan=plan,
        digest=status.plan.digest if status.plan else None,
        approval=status.approval,
        records=records,
        omitted_objects=omitted,
        decisions=status.decisions,
    )


@router.post("/clusters/<cluster>/restores/<run>/approval", summary="Approve a restore", tags=_TAGS)
def approve_restore(cluster: Cluster, run: Run, body: Annotated[ApprovalBody, JsonBody]) -> Approval:
    from holdfast.restore.authorized import approve_for

    return approve_for(
        current_request().services,
        current_request().caller,
        cluster,
        run,
        confirmation=body.cluster,
        digest=body.digest,
        self_approval_reason=body.alone,
    )


@router.post("/clusters/<cluster>/restores/<run>/abort", summary="Abort and roll back a restore", tags=_TAGS)
def abort_restore(cluster: Cluster, run: Run) -> Aborted:
    from holdfast.restore.authorized import abort_for

    rollback = abort_for(
        current_request().services, current_request().caller, cluster, run, sleep=current_request().sleep
    )
    return Aborted(run_id=run, taking_back=rollback is not None, execution=rollback.execution if rollback else "")


@router.post("/clusters/<cluster>/restores/<run>/resume", summary="Resume a failed run", tags=_TAGS, status_code=202)
def resume_restore(cluster: Cluster, run: Run) -> Response[Started]:
    from holdfast.restore.authorized import resume_for

    return accepted(
        resume_for(current_request().services, current_request().caller, cluster, run, sleep=current_request().sleep),
        f"../{run}",
    )


@router.post(
    "/clusters/<cluster>/members/<node>/replacement",
    summary="Request a member replacement",
    tags=_TAGS,
    status_code=202,
)
def replace_member(
    cluster: Cluster, node: Node, body: Annotated[ReplacementBody, JsonBody] = NO_OVERRIDES, key: IdempotencyKey = ""
) -> Response[Started]:
    """Like a restore, the run waits for approval before it changes anything."""
    from holdfast.restore.commands import change_request

    return _start(change_request(cluster=cluster, replace=node, allow=body.allow), key, "../../restores")


@router.post(
    "/clusters/<cluster>/certificate-requests/approval",
    summary="Start a run that approves kubelet certificate requests",
    tags=_TAGS,
    status_code=202,
)
def approve_requests(
    cluster: Cluster, body: Annotated[RequestsBody, JsonBody] = NO_NEW_NODES, key: IdempotencyKey = ""
) -> Response[Started]:
    """Like a restore, the run waits for approval before it changes anything."""
    from holdfast.restore.commands import change_request
    from holdfast.restore.execution.csrs import require_csr_support

    current_request().require("restore")
    require_csr_support(current_request().services.clusters.get(cluster))
    return _start(change_request(cluster=cluster, csrs=True, nodes=body.nodes), key, "../restores")
