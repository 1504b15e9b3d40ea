"""Routes for read-only checks and for holds.

Each needs a live cluster, the signing key, or both the snapshots bucket and the secrets bucket. A separate Lambda
function serves them, so that the main API function needs no cluster credentials (template.yaml).
"""

import secrets
from typing import Annotated

from aws_lambda_powertools.event_handler.openapi.params import Query
from pydantic import Field

from holdfast.api.fields import Backup, Cluster, JsonBody, RequestBody, new_router, resolved
from holdfast.api.request_context import current_request
from holdfast.api.restores import RestoreBody, request_for
from holdfast.api.time_limit import TimeLimitedCheck
from holdfast.errors import InvalidInputError
from holdfast.models import csr
from holdfast.models.backup import DamageReport, Hold, Manifest, VerificationReport
from holdfast.models.base import Model, Sha256Hex
from holdfast.models.cluster import NodeName
from holdfast.models.members import MemberReport
from holdfast.models.restore import RestorePlan
from holdfast.models.retention import RetentionPlan
from holdfast.models.signature import SignatureState

router = new_router()
_CLUSTERS, _BACKUPS = ["clusters"], ["backups"]

Nodes = Annotated[tuple[NodeName, ...], Query(max_length=100, description="New nodes that are expected to join.")]


class Retention(Model):
    plan: RetentionPlan
    digest: str
    freed: int  # bytes


class HoldBody(RequestBody):
    reason: str = Field(default="", max_length=400, description="Reason for the hold.")


DEFAULT_HOLD_BODY = HoldBody()


class Held(Model):
    backup_id: str
    held_by: str
    reason: str
    objects: int = Field(description="Number of stored objects that now have a legal hold.")


class BackupShown(Model):
    manifest: Manifest
    signature: SignatureState
    verification: VerificationReport | None
    damage: DamageReport | None
    hold: Hold | None
    failed_drill: str = Field(default="", description="The backup's last conclusive drill, if that drill failed.")


class CsrReport(csr.CsrReport):
    unreachable: tuple[str, ...] = Field(description="Control-plane nodes that were tried but did not respond.")


class Preview(Model):
    plan: RestorePlan
    digest: Sha256Hex
    refused: bool


@router.get("/clusters/<cluster>/members", summary="List etcd members and whether each can be replaced", tags=_CLUSTERS)
def show_members(cluster: Cluster) -> MemberReport:
    from holdfast.restore.diagnosis.members import inspect_members

    current_request().require("view")
    spec = current_request().services.clusters.get(cluster)
    check = TimeLimitedCheck(current_request(), f"holdfast member status {cluster}")
    query_id = f"members-{secrets.token_hex(6)}"
    return inspect_members(check.services, spec, query_id, wait=check.wait)


@router.get("/clusters/<cluster>/certificate-requests", summary="List pending certificate requests", tags=_CLUSTERS)
def show_requests(cluster: Cluster, node: Nodes = ()) -> CsrReport:
    from holdfast.restore.execution.csrs import inspect_csrs

    current_request().require("view")
    spec = current_request().services.clusters.get(cluster)
    check = TimeLimitedCheck(current_request(), f"holdfast csr list {cluster}")
    query_id = f"csrs-{secrets.token_hex(6)}"
    report = inspect_csrs(check.services, spec, query_id, expected_nodes=frozenset(node), wait=check.wait)
    return CsrReport(**dict(report), unreachable=check.unreachable)


@router.post("/clusters/<cluster>/restore-plans", summary="Preview a restore without changing anything", tags=_CLUSTERS)
def plan_restore(cluster: Cluster, body: Annotated[RestoreBody, JsonBody]) -> Preview:
    from holdfast.common.naming import backup_id, run_id
    from holdfast.restore.execution.rules.rancher_plan import rancher_arguments
    from holdfast.restore.started import preview

    current_request().require("view")
    if body.objects:  # this function can read cluster credentials, so it must not also read snapshots
        hint = f"Start a run, which stores its plan and waits for approval: POST /clusters/{cluster}/restores"
        raise InvalidInputError("input_invalid", "this route cannot plan an object restore", hint=hint)
    if body.target():  # nor the log
        hint = f"Merge the point first, and pass its backup: POST /clusters/{cluster}/points"
        raise InvalidInputError("input_invalid", "this route needs a backup id to plan a restore to a point", hint=hint)
    command = f"holdfast restore plan {cluster} {body.backup or '--quorum'}"
    if body.rancher:
        command = f"holdfast rancher restore {cluster} {rancher_arguments(body.rancher)} --dry-run"
    check = TimeLimitedCheck(current_request(), command)
    services = check.services
    spec = services.clusters.get(cluster)
    preview_run_id = run_id(cluster, backup_id(services.clock(), "manual", secrets.token_hex(8)))
    request = request_for(cluster, body)
    plan = preview(
        services,
        spec,
        request,
        preview_run_id,
        wait=lambda poll: check.wait(poll.pending),
        allow_parts=False,
        reads_snapshots=False,
    )
    refused = any(finding.level == "refuse" for finding in plan.findings)
    return Preview(plan=plan, digest=plan.digest, refused=refused)


@router.get("/clusters/<cluster>/retention", summary="Show which backups retention would remove", tags=_BACKUPS)
def plan_retention(cluster: Cluster) -> Retention:
    from holdfast.catalogue.retention import plan_retention

    current_request().require("view")
    plan = plan_retention(current_request().services, cluster).plan
    return Retention(plan=plan, digest=plan.digest, freed=plan.freed)


@router.post("/clusters/<cluster>/backups/<backup>/hold", summary="Protect a backup from removal", tags=_BACKUPS)
def hold_backup(cluster: Cluster, backup: Backup, body: Annotated[HoldBody, JsonBody] = DEFAULT_HOLD_BODY) -> Held:
    """An existing hold keeps its owner and reason. None of Holdfast's Lambda functions can release a hold."""
    from holdfast.catalogue.holds import hold
    from holdfast.common.access import format_caller

    current_request().require("backup")
    by, backup = format_caller(current_request().caller), resolved(cluster, backup)
    result = hold(current_request().services, cluster, backup, reason=body.reason, held_by=by)
    if result.existing_hold:
        by, body = result.existing_hold.held_by, HoldBody(reason=result.existing_hold.reason[:400])
    return Held(backup_id=backup, held_by=by, reason=body.reason, objects=len(result.objects))


@router.get("/clusters/<cluster>/backups/<backup>", summary="Show a backup and its verification", tags=_BACKUPS)
def show_backup(cluster: Cluster, backup: Backup) -> BackupShown:
    from holdfast.backup.verification import find_report
    from holdfast.catalogue.details import current_damage
    from holdfast.catalogue.drill_history import failed_drill_of
    from holdfast.catalogue.holds import hold_of
    from holdfast.catalogue.signing import load_signed

    current_request().require("view")
    services, backup = current_request().services, resolved(cluster, backup)
    signed = load_signed(services, cluster, backup)
    return BackupShown(
        manifest=signed.manifest,
        signature=signed.signature,
        verification=find_report(services.reader, cluster, backup),
        damage=current_damage(services, signed.manifest),
        failed_drill=failed_drill_of(services.reader, cluster, backup, services.clock()),
        hold=hold_of(services, cluster, backup),
    )
