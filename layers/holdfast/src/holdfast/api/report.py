"""The route that serves the fleet page."""

from aws_lambda_powertools.event_handler import Response

from holdfast.api.clusters import page_cluster_ids
from holdfast.api.fields import new_router
from holdfast.api.pages import Cursor, Limit
from holdfast.api.request_context import current_request
from holdfast.runs.permission import cluster_filter

router = new_router()
_LINK_HEADER = {
    "description": "The URL of the next page, relative to this request's path",
    "schema": {"type": "string"},
}
_PAGE_RESPONSE = {
    "description": "A self-contained HTML page",
    "headers": {"Link": _LINK_HEADER},
    "content": {"text/html": {"schema": {"type": "string"}}},
}


@router.get(
    "/report",
    summary="Show the fleet page",
    tags=["clusters"],
    responses={200: _PAGE_RESPONSE},  # type: ignore[dict-item] # Powertools types a response as a TypedDict
)
def show_report(cursor: Cursor = "", limit: Limit = 200) -> Response[str]:
    """A page has at most 200 clusters, to fit API Gateway's time and size limits. `Link` points to the next page."""
    from holdfast.fleet.pages.fleet import content_policy, fleet_page
    from holdfast.fleet.status.report import fleet_report

    is_limited = cluster_filter(current_request().services, current_request().caller) is not None
    ids, next_cursor = page_cluster_ids(cursor, limit)
    is_only_page = not cursor and not next_cursor
    page = fleet_page(fleet_report(current_request().services, None if is_only_page and not is_limited else ids))
    headers: dict[str, str | list[str]] = {
        # Browsers ignore frame-ancestors in a meta element.
        "Content-Security-Policy": f"{content_policy()}; frame-ancestors 'none'",
        "X-Content-Type-Options": "nosniff",
        "Cache-Control": "no-store",
    }
    if next_cursor:
        headers["Link"] = f'<report?cursor={next_cursor}&limit={limit}>; rel="next"'
    return Response(status_code=200, content_type="text/html; charset=utf-8", body=page, headers=headers)
