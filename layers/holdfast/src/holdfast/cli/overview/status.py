"""`holdfast status`: all clusters in one table, problems first."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import Session, session_of
from holdfast.cli.errors import FAILED
from holdfast.cli.ids import GroupOption, selected_clusters
from holdfast.cli.options import OutputFormat
from holdfast.cli.output.render import print_result, table
from holdfast.cli.overview.freshness import NO_CLUSTERS_MESSAGE, STYLES, finding_lines, last_restored_id
from holdfast.common.text.step_labels import JOB_NAMES

if TYPE_CHECKING:
    from datetime import datetime

    from rich.console import RenderableType
    from rich.text import Text

    from holdfast.models.plan import Finding
    from holdfast.models.status import ClusterStatus, FleetStatus
    from holdfast.runtime.encrypted_copy.health import CopyStatus


def status(
    context: typer.Context,
    cluster: Annotated[str | None, typer.Argument(metavar="ID", help="Cluster id (default: all clusters).")] = None,
    group: GroupOption = None,
) -> None:
    """Show the last and next backup, current runs and problems of each cluster.

    Exit code 1 if a cluster needs attention, or if a data folder is missing, has lost its scheduler, drops
    notifications or has a stale copy. For node_exporter's textfile collector, pass -o prometheus.
    """
    from holdfast.fleet.status.status import fleet_status

    session = session_of(context)
    session.refuse_missing_folder()
    cluster_ids = selected_clusters(context, session, cluster, group)
    fleet = fleet_status(session.services, cluster_ids, bundles=True)
    last_round, findings = _folder_health(session)
    copy = _copy_status(session)
    findings += copy.findings if copy else ()
    if session.options.output is OutputFormat.prometheus:
        from holdfast.cli.overview.metrics import metrics_text

        typer.echo(metrics_text(fleet, findings, last_round, copy.copied_at if copy else None), nl=False)
    else:
        scheduler = {"last_run_at": last_round, "missing": any(each.code == "scheduler_stopped" for each in findings)}
        of_folder = {"scheduler": scheduler, "findings": findings, "copy": copy} if session.has_open_folder else {}
        value = fleet.model_dump() | of_folder
        shown, fleet_shown = _for_people(findings, fleet)
        print_result(
            value,
            lambda: (*folder_lines(shown), *_view(fleet_shown), *_copy_lines(session, copy)),
            as_json=session.as_json,
        )
    if fleet.needing_attention or any(each.level == "refuse" for each in findings):
        raise typer.Exit(FAILED)


def _for_people(findings: "Sequence[Finding]", fleet: "FleetStatus") -> "tuple[Sequence[Finding], FleetStatus]":
    """Put the ownership first. Advise the scheduler only once, and never in a rehearsal or a replaced folder."""
    codes = [finding.code for finding in findings]
    only_reads = "folder_copy_taken" in codes or 0 < len(fleet.clusters) <= codes.count("store_owned")
    if not (only_reads or "scheduler_stopped" in codes):
        return findings, fleet
    shown = [finding for finding in findings if not (only_reads and finding.code == "scheduler_stopped")]
    shown.sort(key=lambda finding: finding.code not in ("folder_copy_taken", "store_owned"))

    def without_advice(cluster: "ClusterStatus") -> "ClusterStatus":
        kept = (
            finding.model_copy(update={"hint": ""}) if finding.code in ("log_not_started", "log_lagging") else finding
            for finding in cluster.findings
            if (finding.code, finding.level) != ("log_not_started", "info")
        )
        return cluster.model_copy(update={"findings": tuple(kept)})

    return shown, fleet.model_copy(update={"clusters": tuple(map(without_advice, fleet.clusters))})


def _folder_health(session: Session) -> "tuple[datetime | None, tuple[Finding, ...]]":
    """Return when a data folder's scheduler last ran, and the findings about the folder."""
    if not session.has_open_folder:
        return None, ()
    from holdfast.runtime.data_folder.health import folder_findings
    from holdfast.runtime.data_folder.scheduler import last_heartbeat

    return last_heartbeat(session.folder), folder_findings(session.folder)


def _copy_status(session: Session) -> "CopyStatus | None":
    if not session.has_open_folder:
        return None
    from holdfast.runtime.encrypted_copy.health import copy_status

    return copy_status(session.folder)


def _copy_lines(session: Session, copy: "CopyStatus | None") -> tuple[str, ...]:
    if not session.has_open_folder:
        return ()
    from holdfast.runtime.encrypted_copy.health import only_copy_note

    line = copy.summary(session.services.clock()) if copy else only_copy_note(session.folder)
    return ("", line) if line else ()


def folder_lines(findings: "Sequence[Finding]") -> Iterator[str]:
    for finding in findings:
        yield f"warning: {finding.text}" if finding.level == "warn" else f"{finding.text} ({finding.code})"
        yield f"hint: {finding.hint}"
        yield ""


def _view(fleet: "FleetStatus") -> "Iterator[RenderableType]":
    if not fleet.clusters:
        yield NO_CLUSTERS_MESSAGE
        return
    from holdfast.fleet.status.rules.log_text import log_summary
    from holdfast.fleet.status.rules.status_text import COLUMNS, describe_database_only, headline, objects_only_summary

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

    from holdfast.fleet.status.rules.status_text import status_cells

    cells = status_cells(cluster)
    coloured = {"state": Text(cells.state, style="bold red" if cluster.lost_data else STYLES[cluster.state])}
    return tuple((cells._asdict() | coloured).values())
