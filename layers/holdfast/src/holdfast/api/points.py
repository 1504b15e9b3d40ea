"""Routes that merge a point of the continuous log into a backup, which every other route then accepts."""

import secrets
from datetime import UTC, timedelta
from typing import Annotated, Literal

from aws_lambda_powertools.event_handler import Response
from pydantic import Field

from holdfast.api.fields import Cluster, IdempotencyKey, JsonBody, RequestBody, Run, Started, accepted, new_router
from holdfast.api.request_context import current_request
from holdfast.errors import InvalidInputError
from holdfast.models.base import BackupId, Model
from holdfast.models.continuous import RecoveryPoint, RecoveryTarget
from holdfast.models.restore_options import Allowance

router = new_router()
_TAGS = ["backups"]


class PointFields(RequestBody):
    """The fields that name a point. Set at most one."""

    at: str | None = Field(
        default=None, max_length=100, description="A time (default zone: UTC), or `latest` for the newest point."
    )
    revision: int | None = Field(default=None, description="An etcd revision.")
    before_deletion: str | None = Field(
        default=None, max_length=600, description="A deleted object: KIND/NAME or KIND/NAMESPACE/NAME."
    )

    def target(self, namespace: str = "") -> RecoveryTarget | None:
        if (self.at, self.revision, self.before_deletion) == (None, None, None):
            return None
        from holdfast.continuous.rules.targets import parse_target

        now = current_request().services.clock()
        return parse_target(self.at, self.revision, self.before_deletion, namespace, now=now, zone=UTC)


class PointBody(PointFields):
    """A request to merge a point. Set `at`, `revision` or `before_deletion`."""

    allow: tuple[Allowance, ...] = Field(default=(), max_length=20, description="Codes of the checks to override.")


class PointStatus(Model):
    status: Literal["running", "succeeded"]
    backup_id: BackupId | None = None
    point: RecoveryPoint | None = None


@router.post("/clusters/<cluster>/points", summary="Merge a point in time into a backup", tags=_TAGS, status_code=202)
def start_merge(cluster: Cluster, body: Annotated[PointBody, JsonBody], key: IdempotencyKey = "") -> Response[Started]:
    """Poll the response's `Location` until it has a `backup_id`. A point is merged only once."""
    from holdfast.common.naming import idempotent_run_id
    from holdfast.continuous.merge_runs import merge_run_id, request_merge
    from holdfast.runs.idempotency import earlier_input, scoped_key

    current_request().require("backup")
    services, target = current_request().services, body.target()
    if target is None:
        raise InvalidInputError(
            "input_invalid", "the request names no point", hint="Set at, revision or before_deletion."
        )
    name = merge_run_id(cluster, services.clock(), secrets.token_hex(8))
    if caller_key := scoped_key(current_request().caller, key):
        name = idempotent_run_id(cluster, caller_key)
        target = repeated_target(target, body, earlier_input(services.executions, cluster, caller_key))
    return accepted(request_merge(services, cluster, target, name, body.allow), f"points/{name}")


def repeated_target(target: RecoveryTarget, body: PointFields, earlier: dict[str, object]) -> RecoveryTarget:
    """Return the target of an earlier request with the same key, if this one's time is relative, like "10m ago"."""
    from holdfast.common.times import parse_time

    if not (body.at and target.at and earlier.get("target")):
        return target
    first, later = (
        RecoveryTarget.model_validate(earlier["target"]),
        current_request().services.clock() + timedelta(minutes=1),
    )
    return first if first.at and parse_time(body.at, now=later, zone=UTC) != target.at else target


@router.get("/clusters/<cluster>/points/<run>", summary="Show the result of a merge", tags=_TAGS)
def show_merge(cluster: Cluster, run: Run) -> PointStatus:
    """If the merge failed or was refused, the response is that error."""
    from holdfast.continuous.merge_runs import merge_result

    current_request().require("view")
    merged = merge_result(current_request().services, cluster, run)
    if merged is None:
        return PointStatus(status="running")
    return PointStatus(status="succeeded", backup_id=merged.backup_id, point=merged.point)
