"""`holdfast run`: list, show and follow runs."""

from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.backups.run_view import report_outcome, run_details, run_table
from holdfast.cli.context import Session, session_of
from holdfast.cli.ids import OptionalCluster, resolve_cluster, resolve_run
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import (
    console,
    print_result,
)

if TYPE_CHECKING:
    from holdfast.models.run import RunRecord

app = typer.Typer(help="List and follow backups and restores.", no_args_is_help=True)

RunArgument = Annotated[
    str,
    typer.Argument(metavar="RUN", help='Run id (or its prefix or last 6 characters), or "latest" for the newest run.'),
]
ClusterOption = Annotated[
    str | None, typer.Option("--cluster", metavar="ID", help="Cluster to search when RUN is abbreviated.")
]


@app.command("list", epilog=GLOBAL_OPTIONS_HELP)
def list_runs(
    context: typer.Context,
    cluster: OptionalCluster = None,
    limit: Annotated[int, typer.Option(metavar="N", min=1, max=1000, help="Show only the newest N runs.")] = 20,
) -> None:
    """List the runs of one or all clusters, newest first."""
    from holdfast.catalogue.short_ids import newest_runs_of_all
    from holdfast.cli.clusters.lost import warn_of_lost
    from holdfast.runs.following import public_record

    session = session_of(context)
    if cluster:
        cluster = resolve_cluster(session, cluster)
        records, empty = session.services.runs.list(cluster, limit), f"cluster {cluster} has no runs yet"
        if not records:
            session.services.clusters.get(cluster)  # raises `cluster_unknown`
    else:
        records, empty = newest_runs_of_all(session.services, limit), "no registered cluster has a run yet"
        warn_of_lost(session.services)
    print_result(
        {"runs": [public_record(record) for record in records]},
        lambda: [run_table(records, with_cluster=not cluster) if records else empty],
        as_json=session.as_json,
    )


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def show(context: typer.Context, run: RunArgument, cluster: ClusterOption = None) -> None:
    """Show the phase or result of a run."""
    from holdfast.cli.backups.fleet import show_fleet
    from holdfast.common.naming import backup_of_fleet
    from holdfast.runs.following import public_record

    session = session_of(context)
    if backup_of_fleet(run):
        show_fleet(session, run)
        return
    cluster, run = resolve_run(session, run, cluster)
    record = session.services.runs.get(cluster, run)
    print_result({"run": public_record(record)}, lambda: run_details(record), as_json=session.as_json)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def watch(context: typer.Context, run: RunArgument, cluster: ClusterOption = None) -> None:
    """Follow a run until it ends.

    Exit code 1 if the run failed, 3 if it was refused.
    """
    from holdfast.cli.backups.fleet import watch_fleet
    from holdfast.cli.restores.change_watch import watch_change
    from holdfast.common.naming import backup_of_fleet
    from holdfast.runs.following import is_change

    session = session_of(context)
    if backup_of_fleet(run):
        watch_fleet(session, run)
        return
    cluster, run = resolve_run(session, run, cluster)
    if is_change(session.services, cluster, run):
        watch_change(session, cluster, run, just_started=True)
    else:
        watch_backup(session, cluster, run)


def watch_backup(session: Session, cluster: str, run: str, *, just_started: bool = False) -> None:
    """Follow a backup run and exit with its result."""
    exit_with_result(session, follow_backup(session, cluster, run, just_started=just_started))


def follow_backup(session: Session, cluster: str, run: str, *, just_started: bool) -> "RunRecord":
    from holdfast.cli.backups.live import show_run
    from holdfast.runs.following import follow

    session.has_followed_run = True
    observations = follow(session.services, cluster, run, sleep=session.sleep, just_started=just_started)
    try:
        record = show_run(console(stderr=True), observations).record
    except KeyboardInterrupt:
        session.note_detached(f"the run continues; to follow it again: holdfast run watch {run}")
        raise
    if record is None:
        raise ValueError("the run ended without a record")
    return record


def exit_with_result(session: Session, record: "RunRecord") -> None:
    from holdfast.runs.following import public_record

    if record.outcome is None:
        raise ValueError("the run ended without an outcome")
    # The error itself goes to standard error, below.
    print_result({"run": public_record(record)}, lambda: run_details(record, with_error=False), as_json=session.as_json)
    raise typer.Exit(report_outcome(record.outcome, as_json=session.as_json))
