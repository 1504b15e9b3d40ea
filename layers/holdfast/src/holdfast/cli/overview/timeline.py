"""`holdfast timeline`: a cluster's recent incidents, and what its log can recover."""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.ids import resolve_cluster
from holdfast.cli.output.render import print_result, spinner, table
from holdfast.common.text.figures import age

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.timeline import IncidentReport, TimelineReport


def timeline(
    context: typer.Context,
    cluster: Annotated[str, typer.Argument(metavar="ID", help="Cluster id.")],
    since: Annotated[
        str | None,
        typer.Option(
            metavar="TIME",
            help="Search from this time (default: 6 hours of a continuous log, or the whole write-ahead log).",
        ),
    ] = None,
    limit: Annotated[
        int, typer.Option(metavar="N", min=0, max=1000, help="Show at most N incidents; 0 skips the search.")
    ] = 20,
) -> None:
    """Show what was deleted or overwritten, and which points in time can be recovered."""
    from holdfast.common.times import parse_time
    from holdfast.continuous.catching_up import catch_up_without_waiting
    from holdfast.continuous.timeline import report_timeline
    from holdfast.fleet.status.incidents import report_incidents
    from holdfast.models.timeline import IncidentReport

    session = session_of(context)
    cluster, asked_at = resolve_cluster(session, cluster), session.services.clock()
    start = parse_time(since, now=asked_at, zone=None) if since else None
    if limit:
        with spinner("capturing the newest changes"):
            catch_up_without_waiting(session.services, cluster)
    report, changes = report_timeline(session.services, cluster), IncidentReport()
    if limit:
        with spinner("searching the log"):
            changes = report_incidents(session.services, cluster, session.sleep, asked_at, limit=limit, since=start)
    print_result(dict(report) | {"changes": changes}, lambda: _view(report, changes), as_json=session.as_json)


def _view(report: "TimelineReport", changes: "IncidentReport") -> "Iterator[RenderableType]":
    from holdfast.cli.overview.incident_view import incident_lines
    from holdfast.common.times import format_time
    from holdfast.continuous.rules.timeline_text import timeline_rows

    if report.ranges:
        yield table(("FROM", "TO", "STATE", "DETAILS"), timeline_rows(report, None))
        yield ""
    elif not changes.searched:
        backups = f"holdfast backup list {report.cluster_id}"
        yield f"no point in time can be recovered from a continuous log; to list the backups: {backups}"
    if report.captured_until:
        is_misdated = any(finding.code == "clock_suspect" for finding in report.findings)
        since = "" if is_misdated else f", {age(report.lag_s)} ago"
        yield f"Last capture: {format_time(report.captured_until, None)}{since}"
    if report.ranges:
        yield f"To plan a restore: holdfast restore plan {report.cluster_id} --at TIME"
    for finding in report.findings:
        yield f"{'note' if finding.level == 'info' else 'warning'}: {finding.text} ({finding.code})"
        yield f"hint: {finding.hint}"
    if changes.searched or changes.notes:
        yield from ("", *incident_lines(changes))
    if changes.notes and not changes.searched:
        yield f"To compare the cluster with its last backup: holdfast object diff {report.cluster_id} latest live"
