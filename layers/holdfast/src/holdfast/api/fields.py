"""Fields shared by several routes."""

from typing import Annotated, Any

from aws_lambda_powertools.event_handler import Response
from aws_lambda_powertools.event_handler.api_gateway import Router
from aws_lambda_powertools.event_handler.openapi.params import Body, Header, Path
from pydantic import ConfigDict, Field

from holdfast.api.request_context import current_request
from holdfast.models.base import BackupReference, ClusterId, Model, RunId
from holdfast.models.cluster import NodeName
from holdfast.models.run import StartedRun

Cluster = Annotated[ClusterId, Path(description="The cluster's id.")]
Backup = Annotated[BackupReference, Path(description="The backup's id or name.")]
Run = Annotated[RunId, Path(description="The run's id.")]
Node = Annotated[NodeName, Path(description="The node's name.")]
IdempotencyKey = Annotated[
    str,
    Header(
        alias="Idempotency-Key",
        max_length=200,
        description="Any unique text. Requests with the same key within 90 days start only one run.",
    ),
]
# `embed` is not set, so a model's fields are at the top level of the JSON body.
JsonBody = Body(description="Parameters of the request.")


def resolved(cluster: str, backup: str, *, newest: bool = False) -> str:
    """Return the id of the backup that a request refers to. Check the caller's permission first."""
    from holdfast.catalogue.short_ids import resolve_backup_id

    return resolve_backup_id(current_request().services, cluster, backup, newest=newest)


def new_router() -> Router:
    return Router()  # type: ignore[no-untyped-call]


class RequestBody(Model):
    """A request body. Whitespace around strings is stripped."""

    model_config = ConfigDict(frozen=True, extra="forbid", hide_input_in_errors=True, str_strip_whitespace=True)


class Started(Model):
    run_id: RunId
    new: bool = Field(description="False if an earlier request with the same idempotency key started the run.")


def accepted(started: StartedRun, location: str) -> Response[Started]:
    """Return a 202 response. `location` is relative, because the path's prefix depends on the stage or domain."""
    headers: dict[str, Any] = {"Location": location}
    body = Started(run_id=started.run_id, new=started.new)
    return Response(status_code=202, content_type="application/json", body=body, headers=headers)
