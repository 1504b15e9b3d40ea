"""Routes that start, list and show restore drills."""

from typing import Annotated, Literal

from aws_lambda_powertools.event_handler import Response
from aws_lambda_powertools.event_handler.openapi.params import Path
from pydantic import Field

from holdfast.api.fields import Cluster, JsonBody, new_router
from holdfast.api.pages import Cursor, Limit, Page, paginate
from holdfast.api.points import PointFields
from holdfast.api.request_context import current_request
from holdfast.errors import InvalidInputError
from holdfast.models.base import BackupReference, Model
from holdfast.models.drill import DrillEntry, DrillId, DrillRecord

router = new_router()
_TAGS = ["drills"]

Drill = Annotated[DrillId, Path(description="The drill's id.")]


class Drills(Page):
    drills: tuple[DrillEntry, ...]


class DrillBody(PointFields):
    """A drill request. Set `backup`, a point (`at`, `revision` or `before_deletion`), or nothing."""

    backup: BackupReference = Field(
        default="latest", description="A backup id or name, or `latest` for the newest good backup."
    )


_DEFAULT_BODY = DrillBody()


class DrillStatus(Model):
    drill_id: DrillId
    status: Literal["running", "passed", "failed", "inconclusive"]
    record: DrillRecord | None = Field(default=None, description="Null while the drill is running.")


@router.get("/clusters/<cluster>/drills", summary="List a cluster's finished drills, newest first", tags=_TAGS)
def list_drills(cluster: Cluster, cursor: Cursor = "", limit: Limit = 50) -> Drills:
    from holdfast.catalogue import drill_records as records

    current_request().require("view")
    services = current_request().services
    # Sort by id, because drills that started in the same second are not stored in the order that the cursor expects.
    entries = sorted(records.list_drills(services.reader, cluster), key=lambda each: each.drill_id, reverse=True)
    if not entries:
        services.clusters.get(cluster)  # raises `cluster_unknown`
    page, next_cursor = paginate(entries, lambda each: each.drill_id, cursor, limit, newest_first=True)
    return Drills(drills=page, next=next_cursor)


@router.post("/clusters/<cluster>/drills", summary="Start a restore drill", tags=_TAGS, status_code=202)
def start_drill(cluster: Cluster, body: Annotated[DrillBody, JsonBody] = _DEFAULT_BODY) -> Response[DrillStatus]:
    """Restores a backup or a point in time into a temporary etcd. The cluster is not contacted."""
    from holdfast.fleet.drills.on_request import request_drill

    current_request().require("backup")
    services, target = current_request().services, body.target()
    if target and "backup" in body.model_fields_set:
        raise InvalidInputError("input_invalid", "`backup` cannot be combined with a point", hint="Omit one.")
    caller = current_request().caller
    drill_id = request_drill(services, caller, cluster, body.backup, at=services.clock(), target=target)
    return Response(
        status_code=202,
        content_type="application/json",
        body=DrillStatus(drill_id=drill_id, status="running"),
        headers={"Location": f"drills/{drill_id}"},
    )


@router.get("/clusters/<cluster>/drills/<drill>", summary="Show a drill's result, steps and checks", tags=_TAGS)
def show_drill(cluster: Cluster, drill: Drill) -> DrillStatus:
    from holdfast.fleet.drills.on_request import poll_drill

    current_request().require("view")
    record = poll_drill(current_request().services, cluster, drill)
    return DrillStatus(drill_id=drill, status=record.result if record else "running", record=record)
