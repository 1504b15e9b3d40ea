"""Routes for runs: backups, restores and member replacements."""

from datetime import datetime

from holdfast.api.fields import Cluster, Run, new_router
from holdfast.api.pages import Cursor, Limit, Page, decode_cursor, encode_cursor
from holdfast.api.request_context import current_request
from holdfast.errors import InvalidInputError
from holdfast.models.base import Sha256Hex, StoredModel, Utc
from holdfast.models.run import RunRecord

router = new_router()
_TAGS = ["runs"]


class Waiting(StoredModel):
    """A pending approval of the plan with this digest."""

    digest: Sha256Hex
    asked_at: Utc
    expires_at: Utc


class PublicRun(RunRecord):
    """A run without its task token, because anyone with the token could approve the run."""

    question: Waiting | None = None  # type: ignore[assignment]


class Runs(Page):
    runs: tuple[PublicRun, ...]


def public_run(record: RunRecord) -> PublicRun:
    from holdfast.runs.following import public_record

    return PublicRun.model_validate(public_record(record))


@router.get("/clusters/<cluster>/runs", summary="List a cluster's runs, newest first", tags=_TAGS)
def list_runs(cluster: Cluster, cursor: Cursor = "", limit: Limit = 50) -> Runs:
    current_request().require("view")
    services = current_request().services
    # One extra record shows whether there is another page.
    records = services.runs.list(cluster, limit + 1, after=_parse_cursor(cursor))
    if not records and not cursor:
        services.clusters.get(cluster)  # raises `cluster_unknown`
    last = records[limit - 1] if len(records) > limit else None
    next_cursor = encode_cursor(last.started_at.isoformat(), last.run_id) if last else ""
    return Runs(runs=tuple(map(public_run, records[:limit])), next=next_cursor)


def _parse_cursor(cursor: str) -> tuple[datetime, str] | None:
    if not cursor:
        return None
    started_at, run = decode_cursor(cursor, 2)
    try:
        return datetime.fromisoformat(started_at), run[:80]
    except ValueError:
        raise InvalidInputError("cursor_invalid", "invalid cursor", hint="Start again without a cursor.") from None


@router.get("/clusters/<cluster>/runs/<run>", summary="Show a run's progress or outcome", tags=_TAGS)
def show_run(cluster: Cluster, run: Run) -> PublicRun:
    from holdfast.runs.following import starting_record

    current_request().require("view")
    services = current_request().services
    return public_run(starting_record(services, cluster, run) or services.runs.get(cluster, run))
