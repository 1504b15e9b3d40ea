"""`holdfast drill`: run, list and show restore drills."""

import os
import platform
import tempfile
import uuid
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.clusters.cluster import ClusterArgument
from holdfast.cli.context import Session, session_of
from holdfast.cli.drills import tools
from holdfast.cli.duration_option import duration_parser
from holdfast.cli.errors import FAILED, REFUSED, show_error
from holdfast.cli.ids import resolve_backup, resolve_cluster
from holdfast.cli.output.render import console, echo, print_result, spinner
from holdfast.cli.point_backup import target_of
from holdfast.cli.target_options import AtOption, BeforeDeletionOption, RevisionOption
from holdfast.cli.usage.windows import require_posix

if TYPE_CHECKING:
    from holdfast.models.drill import DrillRecord, DrillRequest

app = typer.Typer(help="Test and time restores, without touching the cluster.", no_args_is_help=True)
app.add_typer(tools.app, name="tools")


@app.command()
def run(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: Annotated[
        str, typer.Argument(metavar="BACKUP", help='Backup id (or its prefix or last 6 characters), or "latest".')
    ] = "latest",
    wait: Annotated[bool, typer.Option("--wait", help="Wait for the result.")] = False,
    here: Annotated[bool, typer.Option("--here", help="Run on this Linux machine instead of in Lambda.")] = False,
    work_dir: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR",
            exists=True,
            file_okay=False,
            writable=True,
            help="With --here: directory with space for twice the database size (default: $TMPDIR).",
        ),
    ] = None,
    timeout: Annotated[
        int | None,
        typer.Option(
            metavar="TIME", parser=duration_parser("s", 86_400), help="With --here: time limit (default: 1h)."
        ),
    ] = None,
    at: AtOption = None,
    revision: RevisionOption = None,
    before_deletion: BeforeDeletionOption = None,
) -> None:
    """Restore a backup or a point in time into a throw-away etcd and check it.

    The cluster is not contacted. Databases over 4 GiB need --here. With --wait or --here, the exit code is 1 if the
    drill failed and 3 if it was inconclusive.
    """
    from holdfast.catalogue.rules.drill_record_key import new_drill_id
    from holdfast.cli.drills.view import drill_details
    from holdfast.fleet.drills.lookup import wait_for_drill
    from holdfast.fleet.drills.start import drill_request, point_request, start_drill

    if not here and (work_dir or timeout):
        context.fail("--work-dir and --timeout need --here")
    if here:
        require_posix("a drill on this machine")
    target = target_of(context, at, revision, before_deletion)
    if target and backup != "latest":
        context.fail("pass either BACKUP or one of --at, --revision and --before-deletion")
    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    if target:
        request = point_request(session.services, cluster, target, started_by=session.services.identity.caller())
    else:
        backup_id, caller = resolve_backup(session, cluster, backup), session.services.identity.caller()
        request = drill_request(session.services, cluster, backup_id, typed=backup, started_by=caller)
    drill_id = new_drill_id(session.services.clock(), uuid.uuid4().hex)
    if here:
        record = _run_here(session, request, drill_id, work_dir, timeout)
    else:
        start_drill(session.services, request, drill_id)
        note = f"drill {drill_id} started; to see its result: holdfast drill show {request.cluster} {drill_id}"
        if not wait:
            started = {"cluster_id": request.cluster, "drill_id": drill_id, "backup_id": request.backup}
            print_result({"drill": started}, lambda: [note], as_json=session.as_json)
            return
        if not session.as_json:
            echo(console(stderr=True), note)
        with spinner(f"restoring {_subject(request)}"):
            session.has_followed_run = True
            record = wait_for_drill(session.services, request.cluster, drill_id, session.sleep)
    print_result({"drill": record}, lambda: drill_details(record, with_error=False), as_json=session.as_json)
    if error := record.error:
        show_error(error.code, error.family, error.message, error.hint, as_json=session.as_json)
        raise typer.Exit(FAILED if record.result == "failed" else REFUSED)


def _subject(request: "DrillRequest") -> str:
    return request.backup or "the point"


def _run_here(
    session: Session, request: "DrillRequest", drill_id: str, work_dir: Path | None, timeout: int | None
) -> "DrillRecord":
    from holdfast.fleet.drills.drill import Runner, run_drill
    from holdfast.runtime.workstation.etcd_binaries import etcd_folder
    from holdfast.runtime.workstation.signals import termination_as_interrupt

    with termination_as_interrupt(), spinner(f"restoring {_subject(request)}") as status:
        runner = Runner(
            name=platform.node(),
            work_dir=work_dir or Path(tempfile.gettempdir()),
            search_path=tuple(Path(folder) for folder in (etcd_folder(), *os.get_exec_path()) if folder),
            timeout_s=timeout or Runner.timeout_s,
            on_step=lambda step: status.update(f"restoring {_subject(request)}: {step}"),
        )
        return run_drill(session.services, request, drill_id, runner)


@app.command("list")
def list_drills(
    context: typer.Context,
    cluster: Annotated[str | None, typer.Argument(metavar="ID", help="Cluster id (default: all clusters).")] = None,
    limit: Annotated[
        int | None,
        typer.Option(
            metavar="N", min=1, max=100_000, help="Drills per cluster (default: 20, or 1 if no cluster is given)."
        ),
    ] = None,
) -> None:
    """List finished drills, newest first."""
    from holdfast.cli.clusters.lost import warn_of_lost
    from holdfast.cli.drills.view import drill_table
    from holdfast.fleet.drills.lookup import newest_drills

    session = session_of(context)
    services = session.services
    if cluster:
        clusters = [resolve_cluster(session, cluster)]
    else:
        specs, unreadable = services.clusters.readable()
        clusters = sorted([*(spec.id for spec in specs), *unreadable])
        warn_of_lost(services)
    entries, notes = newest_drills(services, clusters, limit or (20 if cluster else 1))
    if cluster and not entries:
        services.clusters.get(clusters[0])  # raises `cluster_unknown`
    empty = f"no drills yet; to run one: holdfast drill run {clusters[0] if clusters else 'CLUSTER'} --wait"
    print_result(
        {"drills": entries},
        lambda: [drill_table(entries, with_cluster=not cluster) if entries else empty],
        as_json=session.as_json,
    )
    for note in notes:
        echo(console(stderr=True), f"note: {note}")


@app.command()
def show(
    context: typer.Context,
    cluster: ClusterArgument,
    drill: Annotated[
        str, typer.Argument(metavar="DRILL", help='Drill id (or its prefix or last 6 characters), or "latest".')
    ] = "latest",
    log: Annotated[bool, typer.Option("--log", help="Print the output of etcd and kube-apiserver instead.")] = False,
) -> None:
    """Show a drill's result, times and checks."""
    from holdfast.cli.drills.view import drill_details
    from holdfast.fleet.drills.lookup import load_log, resolve_drill

    session = session_of(context)
    record = resolve_drill(session.services, resolve_cluster(session, cluster), drill)
    if log:
        text = load_log(session.services, record)
        print_result({"log": text}, lambda: text.splitlines() or ["the drill has no log"], as_json=session.as_json)
    else:
        print_result({"drill": record}, lambda: drill_details(record), as_json=session.as_json)
