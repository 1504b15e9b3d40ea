"""`holdfast timeline`: what a cluster's continuous log can recover."""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.ids import resolve_cluster
from holdfast.cli.output.render import age, print_result, table

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.timeline import TimelineReport


def timeline(context: typer.Context, cluster: Annotated[str, typer.Argument(metavar="ID", help="Cluster id.")]) -> None:
    """Show which points in time can be recovered."""
    from holdfast.engine.continuous.timeline import report_timeline

    session = session_of(context)
    report = report_timeline(session.services, resolve_cluster(session, cluster))
    print_result(dict(report), lambda: _view(report), as_json=session.as_json)


def _view(report: "TimelineReport") -> "Iterator[RenderableType]":
    from holdfast.planning.continuous.timeline_text import timeline_rows
    from holdfast.planning.continuous.times import format_time

    if report.ranges:
        yield table(("FROM", "TO", "STATE", "DETAILS"), timeline_rows(report, None))
        yield ""
    else:
        yield f"no point in time can be recovered; to list the backups: holdfast backup list {report.cluster_id}"
    if report.captured_until:
        yield f"Last capture: {format_time(report.captured_until, None)}, {age(report.lag_s)} ago"
    if report.ranges:
        yield f"To plan a restore: holdfast restore plan {report.cluster_id} --at TIME"
    for finding in report.findings:
        yield f"{'note' if finding.level == 'info' else 'warning'}: {finding.text} ({finding.code})"
        yield f"hint: {finding.hint}"
