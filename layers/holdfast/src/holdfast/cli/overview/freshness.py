"""`holdfast freshness`: the age of the last verified backups, read from the bucket."""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import session_of
from holdfast.cli.errors import FAILED
from holdfast.cli.ids import GroupOption, selected_clusters
from holdfast.cli.output.render import print_result, table
from holdfast.common.text.figures import age, moment

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.freshness import Freshness, FreshnessReport, FreshnessState

STYLES: "dict[FreshnessState, str]" = {
    "fresh": "green",
    "stale": "bold red",
    "never": "bold red",
    "unknown": "yellow",
    "paused": "",
    "unscheduled": "",
}
_LEVEL_PREFIXES = {"refuse": "", "warn": "warning: ", "info": "note: "}
NO_CLUSTERS_MESSAGE = "no cluster is registered; to add one: holdfast cluster init ID --ssh HOST..."


def freshness(
    context: typer.Context,
    cluster: Annotated[str | None, typer.Argument(metavar="ID", help="Cluster id (default: all clusters).")] = None,
    group: GroupOption = None,
) -> None:
    """Show each cluster's last verified backup, the last backup that a drill restored, and any problems.

    Exit code 1 if a cluster needs attention.
    """
    from holdfast.fleet.status.freshness import check_freshness

    session = session_of(context)
    session.refuse_missing_folder()
    cluster_ids = selected_clusters(context, session, cluster, group)
    report = check_freshness(session.services, cluster_ids, copies=True)
    print_result(
        {"checked_at": report.checked_at, "clusters": report.clusters}, lambda: _view(report), as_json=session.as_json
    )
    if any(each.needs_attention for each in report.clusters):
        raise typer.Exit(FAILED)


def _view(report: "FreshnessReport") -> "Iterator[RenderableType]":
    if not report.clusters:
        yield NO_CLUSTERS_MESSAGE
        return
    from rich.text import Text

    from holdfast.fleet.status.rules.status_text import expected_age, last_restored

    wide = ("TAKEN", "MISSED", "DRILLED BACKUP")
    columns = ("CLUSTER", "LAST VERIFIED", "AGE", "EXPECTED", "STATE", "FINDINGS", "LAST DRILL", *wide)
    rows = (
        (
            each.cluster_id,
            each.backup_id or "-",
            age(each.age_s),
            expected_age(each),
            Text(each.state, style=STYLES[each.state]),
            ", ".join(sorted({finding.code for finding in each.findings})) or "-",
            last_restored(each),
            moment(each.at) if each.at else "-",
            str(each.missed),
            last_restored_id(each),
        )
        for each in report.clusters
    )
    yield table(columns, rows, right=("AGE", "EXPECTED", "MISSED"), drop=("EXPECTED", "FINDINGS"), wide=wide)
    for each in report.clusters:
        yield from finding_lines(each)


def last_restored_id(cluster: "Freshness") -> str:
    return cluster.last_restored.backup_id if cluster.last_restored else "-"


def finding_lines(cluster: "Freshness") -> Iterator[str]:
    """Yield each finding with its hint, after an empty line."""
    for finding in cluster.causes:
        yield ""
        yield f"{cluster.cluster_id}: {_LEVEL_PREFIXES[finding.level]}{finding.text} ({finding.code})"
        if finding.hint:
            yield f"hint: {finding.hint}"
