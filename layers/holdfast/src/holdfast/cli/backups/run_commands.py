"""`holdfast run`: list, show and follow runs."""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import Session, session_of
from holdfast.cli.errors import FAILED, OK, REFUSED, show_error
from holdfast.cli.ids import OptionalCluster, resolve_cluster, resolve_run
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import (
    RUN_STYLES,
    console,
    format_elapsed,
    human_bytes,
    human_seconds,
    human_speed,
    key_value_table,
    moment,
    print_result,
    table,
)

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.run import Outcome, RunRecord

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
    from holdfast.engine.runs import public_record
    from holdfast.engine.short_ids import newest_runs_of_all

    session = session_of(context)
    if cluster:
        cluster = resolve_cluster(session, cluster)
        records, empty = session.services.runs.list(cluster, limit), f"cluster {cluster} has no runs yet"
        if not records:
            session.services.clusters.get(cluster)  # raises `cluster_unknown`
    else:
        records, empty = newest_runs_of_all(session.services, limit), "no registered cluster has a run yet"
    print_result(
        {"runs": [public_record(record) for record in records]},
        lambda: [run_table(records, with_cluster=not cluster) if records else empty],
        as_json=session.as_json,
    )


def run_table(records: "list[RunRecord]", *, with_cluster: bool = False) -> "RenderableType":
    from rich.text import Text

    rows = (
        (
            record.run_id,
            *((record.cluster_id,) if with_cluster else ()),
            moment(record.started_at),
            _kind(record),
            Text(record.status, style=RUN_STYLES[record.status]),
            record.outcome.phase if record.outcome else record.progress.phase,
            _duration(record.outcome),
            record.outcome.error.display_code if record.outcome and record.outcome.error else "",
            record.backup_id or "-",
            moment(record.outcome.finished_at) if record.outcome else "-",
        )
        for record in records
    )
    cluster = ("CLUSTER",) if with_cluster else ()
    columns = ("RUN", *cluster, "STARTED", "KIND", "STATUS", "PHASE", "TOOK", "ERROR", "BACKUP", "ENDED")
    drop = (*cluster, "STARTED", "PHASE", "KIND", "TOOK")
    return table(columns, rows, right=("TOOK",), drop=drop, wide=("BACKUP", "ENDED"))


def _kind(record: "RunRecord") -> str:
    if record.read_again:
        return "verification"
    return record.kind if record.job == "backup" else record.job


def _duration(outcome: "Outcome | None") -> str:
    return format_elapsed(outcome.started_at, outcome.finished_at) if outcome else ""


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def show(context: typer.Context, run: RunArgument, cluster: ClusterOption = None) -> None:
    """Show the phase or result of a run."""
    from holdfast.cli.backups.fleet import show_fleet
    from holdfast.engine.runs import public_record
    from holdfast.planning.naming import backup_of_fleet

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
    from holdfast.engine.runs import is_change
    from holdfast.planning.naming import backup_of_fleet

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
    from holdfast.cli.backups.live import show_run
    from holdfast.engine.runs import follow, public_record

    observations = follow(session.services, cluster, run, sleep=session.sleep, just_started=just_started)
    try:
        record = show_run(console(stderr=True), observations).record
    except KeyboardInterrupt:
        typer.echo(f"the run continues; to follow it again: holdfast run watch {run}", err=True)
        raise
    if record is None or record.outcome is None:
        raise ValueError("the run ended without an outcome")
    # The error itself goes to standard error, below.
    print_result({"run": public_record(record)}, lambda: run_details(record, with_error=False), as_json=session.as_json)
    raise typer.Exit(report_outcome(record.outcome, as_json=session.as_json))


def report_outcome(outcome: "Outcome", *, as_json: bool) -> int:
    """Print the error of an outcome to standard error, and return the exit code."""
    if outcome.status == "succeeded":
        return OK
    if outcome.error is not None:
        error = outcome.error
        show_error(
            error.code if as_json else error.display_code, error.family, error.message, error.hint, as_json=as_json
        )
    return REFUSED if outcome.status == "refused" else FAILED


def run_details(record: "RunRecord", *, with_error: bool = True) -> "Iterator[RenderableType]":
    lines = [*_lines(record)]
    if with_error and record.outcome and record.outcome.error:
        error = record.outcome.error
        lines += [("error", f"[{error.display_code}] {error.message}"), ("hint", error.hint or "-")]
    yield key_value_table(lines)
    for warning in record.outcome.warnings if record.outcome else ():
        yield f"warning: {warning}"


def _lines(record: "RunRecord") -> Iterator[tuple[str, str]]:
    outcome = record.outcome
    yield "run", record.run_id
    yield "cluster", record.cluster_id
    yield "backup", record.backup_id or "-"
    yield "started", f"{moment(record.started_at)} ({_kind(record)})"
    if outcome is None:
        yield "status", f"{record.status}, phase {record.progress.phase}"
        return
    yield "status", f"{outcome.status} in {_duration(outcome)}, phase {outcome.phase}"
    if outcome.followed_by:
        yield "next", f"a fresh backup has started: holdfast run watch {outcome.followed_by}"
    if outcome.figures:
        figures = outcome.figures
        speed = human_speed(figures.raw_size, figures.snapshot_seconds)
        yield "size", f"{human_bytes(figures.raw_size)}, compressed {human_bytes(figures.size)}"
        yield "snapshot", f"{human_seconds(figures.snapshot_seconds)}, {speed}"
        yield (
            "verified",
            f"in {human_seconds(figures.verify_seconds)}: revision {figures.revision}, {figures.live_keys} keys",
        )
        yield "sha256", figures.sha256
