"""`holdfast status`: all clusters in one table, problems first."""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.clusters.schedule_view import SCHEDULER_HINT
from holdfast.cli.context import Session, session_of
from holdfast.cli.errors import FAILED
from holdfast.cli.ids import GroupOption, selected_clusters
from holdfast.cli.output.render import moment, print_result, table
from holdfast.cli.overview.freshness import NO_CLUSTERS_MESSAGE, STYLES, finding_lines, last_restored_id
from holdfast.planning.text.step_labels import JOB_NAMES

if TYPE_CHECKING:
    from rich.console import RenderableType
    from rich.text import Text

    from holdfast.models.status import ClusterStatus, FleetStatus


def status(
    context: typer.Context,
    cluster: Annotated[str | None, typer.Argument(metavar="ID", help="Cluster id (default: all clusters).")] = None,
    group: GroupOption = None,
) -> None:
    """Show the last and next backup, current runs and problems of each cluster.

    Exit code 1 if a cluster needs attention.
    """
    from holdfast.engine.overview.status import fleet_status

    session = session_of(context)
    cluster_ids = selected_clusters(context, session, cluster, group)
    fleet = fleet_status(session.services, cluster_ids, bundles=True)
    scheduler, warnings = _scheduler(session)
    print_result(fleet.model_dump() | scheduler, lambda: (*warnings, *_view(fleet)), as_json=session.as_json)
    if fleet.needing_attention:
        raise typer.Exit(FAILED)


def _scheduler(session: Session) -> tuple[dict[str, object], tuple[str, ...]]:
    """Return the JSON field and the warning about a data folder's scheduler."""
    if not session.has_open_folder:
        return {}, ()
    from holdfast.standalone.scheduler import is_neglected, last_heartbeat

    last, neglected = last_heartbeat(session.folder), is_neglected(session.folder)
    since = f"since {moment(last)}" if last else "yet"
    warning = (
        f"warning: nothing has run the schedules {since}, so no backup starts by itself",
        SCHEDULER_HINT,
        "",
    )
    return {"scheduler": {"last_run_at": last, "missing": neglected}}, warning if neglected else ()


def _view(fleet: "FleetStatus") -> "Iterator[RenderableType]":
    if not fleet.clusters:
        yield NO_CLUSTERS_MESSAGE
        return
    from holdfast.planning.text.log_text import log_summary
    from holdfast.planning.text.status_text import COLUMNS, describe_database_only, headline, objects_only_summary

    yield headline(fleet.clusters)
    yield from filter(None, [objects_only_summary(fleet.clusters)])
    for each in fleet.clusters:
        yield from finding_lines(each)
        for run in each.runs:
            if run.job != "backup":
                yield ""
                yield f"{each.cluster_id}: the {JOB_NAMES[run.job]} {run.run_id} {run.text}"
                yield f"hint: {run.hint}"
    yield ""
    drop = ("EXPECTED", "DRIVER", "NEXT BACKUP")
    wide = ("BACKUP", "MISSED", "DRILLED BACKUP")
    log = ("LOG",) if any(each.log for each in fleet.clusters) else ()
    rows = (
        (
            *_row(each),
            *((log_summary(each.log),) if log else ()),
            *(each.backup_id or "-", str(each.missed), last_restored_id(each)),
        )
        for each in fleet.clusters
    )
    yield table((*COLUMNS, *log, *wide), rows, right=("LAST VERIFIED", "MISSED"), drop=drop, wide=wide)
    if note := describe_database_only([each.cluster_id for each in fleet.clusters if each.database_only]):
        yield from ("", note)


def _row(cluster: "ClusterStatus") -> "tuple[str | Text, ...]":
    from rich.text import Text

    from holdfast.planning.text.status_text import status_cells

    cells = status_cells(cluster)
    coloured = {"state": Text(cells.state, style="bold red" if cluster.lost_data else STYLES[cluster.state])}
    return tuple((cells._asdict() | coloured).values())
