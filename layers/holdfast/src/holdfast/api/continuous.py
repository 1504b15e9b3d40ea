"""Routes that read the continuous log. Those that read objects are served by the same function as `objects.py`."""

from datetime import UTC
from functools import partial
from typing import TYPE_CHECKING, Annotated, Literal

from aws_lambda_powertools.event_handler.openapi.params import Query

from holdfast.api.fields import Cluster, new_router
from holdfast.api.objects import Kind, Name, ObjectResponse, open_indexed
from holdfast.api.pages import Cursor, Limit, Page, decode_cursor, encode_cursor
from holdfast.api.request_context import current_request
from holdfast.errors import InvalidInputError
from holdfast.models.continuous import RecoveryPoint
from holdfast.models.timeline import ObjectHistory, TimelineReport

if TYPE_CHECKING:
    from holdfast.continuous.past_objects import PastObjects

router = new_router()
_TAGS = ["objects"]
# A page of history searches about a day of roll-ups, at four requests each.
_MAX_BATCHES = 30

OneNamespace = Annotated[str, Query(max_length=63, description="Namespace (default: any).")]
Allow = Annotated[Literal["", "log_unsigned"], Query(description="Code of the check to override.")]


class HistoryPage(ObjectHistory, Page):
    """A page of an object's versions, newest first."""


class PastObjectResponse(ObjectResponse):
    point: RecoveryPoint


@router.get("/clusters/<cluster>/timeline", summary="Show what the continuous log can recover", tags=["backups"])
def show_timeline(cluster: Cluster) -> TimelineReport:
    from holdfast.continuous.timeline import report_timeline

    current_request().require("view")
    return report_timeline(current_request().services, cluster)


@router.get("/clusters/<cluster>/object-history", summary="List an object's versions in the log", tags=_TAGS)
def list_versions(
    cluster: Cluster,
    kind: Kind,
    name: Name,
    namespace: OneNamespace = "",
    cursor: Cursor = "",
    limit: Limit = 50,
    allow: Allow = "",
) -> HistoryPage:
    """Each request searches about a day of the log, so it may return fewer versions. Continue until `next` is empty."""
    from holdfast.continuous.history import Position, object_history

    current_request().require("view")
    start = None
    if cursor:
        timeline, revision, found_in = decode_cursor(cursor, 3)
        if not revision.isdecimal() or len(revision) > 19:
            raise InvalidInputError("cursor_invalid", "invalid cursor", hint="Start again without a cursor.")
        start = Position(timeline, int(revision), found_in)
    with _open(cluster, allow) as objects:
        history, following = object_history(
            objects, kind, name, namespace, limit=limit, max_batches=_MAX_BATCHES, start=start
        )
    return HistoryPage(**dict(history), next=encode_cursor(*map(str, following)) if following else "")


@router.get("/clusters/<cluster>/object", summary="Show an object at a point in time, with secrets masked", tags=_TAGS)
def get_past_object(
    cluster: Cluster,
    kind: Kind,
    name: Name,
    namespace: OneNamespace = "",
    at: Annotated[str | None, Query(max_length=100, description="A time (default zone: UTC).")] = None,
    revision: Annotated[int | None, Query(description="An etcd revision.")] = None,
    before_deletion: Annotated[str | None, Query(max_length=600, description="A deleted object, as KIND/NAME.")] = None,
    allow: Allow = "",
) -> PastObjectResponse:
    """Set one of `at`, `revision` and `before_deletion`. To reveal a Secret, merge the point into a backup first."""
    from holdfast.continuous.points import find_point
    from holdfast.continuous.rules.targets import parse_target
    from holdfast.formats.kubernetes.masking import masked

    current_request().require("restore", "approve")
    target = parse_target(at, revision, before_deletion, namespace, now=current_request().services.clock(), zone=UTC)
    if target is None:
        raise InvalidInputError(
            "input_invalid", "the request names no point", hint="Set at, revision or before_deletion."
        )
    with _open(cluster, allow) as objects:
        point = find_point(objects, target, f"holdfast object get {cluster} {kind}/{name}")
        stored = objects.get(point, kind, name, [namespace] if namespace else None)
    content, unknown_fields = stored.decoded()
    return PastObjectResponse(
        object=masked(content, stored.resource), unknown_fields=tuple(unknown_fields), point=point
    )


def _open(cluster: str, allow: str) -> "PastObjects":
    """Open the log. A search that outlasts the request ends with `answer_takes_longer`."""
    from holdfast.continuous.cluster_log import ClusterLog
    from holdfast.continuous.past_objects import PastObjects

    request = current_request()
    log = ClusterLog(request.services, cluster, [allow], on_progress=partial(request.sleep, 0))
    return PastObjects(log, partial(open_indexed, cluster))
