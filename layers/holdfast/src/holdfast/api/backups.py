"""Routes that list, start, verify and remove backups."""

import secrets
from typing import Annotated

from aws_lambda_powertools.event_handler import Response
from pydantic import Field

from holdfast.api.fields import (
    Backup,
    Cluster,
    IdempotencyKey,
    JsonBody,
    RequestBody,
    Started,
    accepted,
    new_router,
    resolved,
)
from holdfast.api.pages import Cursor, Limit, Page, paginate
from holdfast.api.request_context import current_request
from holdfast.common.access import format_caller
from holdfast.models.backup import BackupEntry
from holdfast.models.base import Sha256Hex
from holdfast.models.retain import Applied, RetainEvent, RetentionRequest

router = new_router()
_TAGS = ["backups"]


class Backups(Page):
    backups: tuple[BackupEntry, ...]
    notes: tuple[str, ...] = ()


class BackupBody(RequestBody):
    force: bool = Field(default=False, description="Back up even during a rollout. Such a backup is never verified.")
    name: str | None = Field(default=None, max_length=200, description="A name to use in place of the backup's id.")


DEFAULT_BACKUP_BODY = BackupBody()


class RemovalBody(RequestBody):
    digest: Sha256Hex = Field(description="Digest of the reviewed retention plan.")


@router.get("/clusters/<cluster>/backups", summary="List a cluster's backups, newest first", tags=_TAGS)
def list_backups(cluster: Cluster, cursor: Cursor = "", limit: Limit = 50) -> Backups:
    from holdfast.catalogue.listing import backups_of

    current_request().require("view")
    listing = backups_of(current_request().services, cluster)
    page, next_cursor = paginate(listing.entries, lambda entry: entry.backup_id, cursor, limit, newest_first=True)
    return Backups(backups=page, notes=tuple(listing.notes), next=next_cursor)


@router.post("/clusters/<cluster>/backups", summary="Start a backup", tags=_TAGS, status_code=202)
def start_backup(
    cluster: Cluster, body: Annotated[BackupBody, JsonBody] = DEFAULT_BACKUP_BODY, key: IdempotencyKey = ""
) -> Response[Started]:
    from holdfast.backup.start_backup import start_manual
    from holdfast.runs.idempotency import scoped_key

    current_request().require("backup")
    services, caller_key = current_request().services, scoped_key(current_request().caller, key)
    started = start_manual(
        services,
        cluster,
        secrets.token_hex(8),
        force=body.force,
        key=caller_key,
        name=body.name,
        requester=format_caller(current_request().caller),
    )
    return accepted(started, f"runs/{started.run_id}")


@router.post(
    "/clusters/<cluster>/backups/<backup>/verification",
    summary="Verify a backup again",
    tags=_TAGS,
    status_code=202,
)
def verify_backup(cluster: Cluster, backup: Backup, key: IdempotencyKey = "") -> Response[Started]:
    from holdfast.backup.start_backup import start_verification
    from holdfast.runs.idempotency import scoped_key

    current_request().require("backup")
    services, caller_key = current_request().services, scoped_key(current_request().caller, key)
    backup = resolved(cluster, backup, newest=True)
    started = start_verification(services, cluster, backup, secrets.token_hex(8), key=caller_key)
    return accepted(started, f"../../runs/{started.run_id}")


@router.post("/clusters/<cluster>/retention/removal", summary="Apply the cluster's retention rule", tags=_TAGS)
def remove_backups(cluster: Cluster, body: Annotated[RemovalBody, JsonBody]) -> Applied:
    """Removes only the backups in the reviewed plan. If the request runs out of time, repeat it to remove the rest."""
    current_request().require("administer")
    by = format_caller(current_request().caller)
    request = RetentionRequest(cluster=cluster, digest=body.digest, seed=secrets.token_hex(8), by=by)
    return Applied.model_validate_json(
        current_request().services.retention_function.call(RetainEvent(request=request).model_dump_json())
    )
