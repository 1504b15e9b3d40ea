"""`holdfast report`: an HTML report on all clusters."""

import sys
from pathlib import Path
from typing import Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.ids import GroupOption, resolve_cluster, selected_clusters
from holdfast.cli.output.render import print_result, spinner
from holdfast.common.text.figures import human_bytes


def report(
    context: typer.Context,
    html: Annotated[Path, typer.Option("--html", metavar="FILE", help="Output file, - for standard output.")],
    clusters: Annotated[
        list[str] | None, typer.Argument(metavar="ID", help="Cluster ids (default: all clusters).")
    ] = None,
    group: GroupOption = None,
) -> None:
    """Write an HTML report that shows restorable clusters, recent runs and the last 30 days of backups."""
    from holdfast.cli.files.report_file import write_report
    from holdfast.fleet.pages.fleet import fleet_page
    from holdfast.fleet.status.report import fleet_report
    from holdfast.fleet.status.rules.status_text import database_only_summary, restorable_summary, tested_summary

    session = session_of(context)
    if html.is_dir() or not html.parent.is_dir():
        context.fail(f"--html {html} is not a file in an existing directory")
    if clusters and group:
        context.fail("pass either cluster ids or --group")
    with spinner("checking every cluster"):
        cluster_ids = [resolve_cluster(session, each) for each in clusters or ()]
        fleet = fleet_report(session.services, cluster_ids or selected_clusters(context, session, None, group))
        page = fleet_page(fleet)
    if str(html) == "-":
        sys.stdout.write(page)
        return
    write_report(html, page)
    size = len(page.encode())
    value = {
        "file": str(html),
        "size": size,
        "clusters": len(fleet.clusters),
        "restorable": fleet.restorable,
        "tested": fleet.tested,
        "database_only": fleet.database_only,
    }
    tested_line = tested_summary(fleet) if fleet.clusters else ""
    written = f"wrote {html} ({human_bytes(size)}): open it in a browser"
    print_result(
        {"page": value},
        lambda: [
            line for line in (restorable_summary(fleet), tested_line, database_only_summary(fleet), written) if line
        ],
        as_json=session.as_json,
    )
