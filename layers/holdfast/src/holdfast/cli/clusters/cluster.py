"""`holdfast cluster`: the registry of clusters and their schedules."""

import secrets
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.clusters import cluster_init
from holdfast.cli.clusters.discover import discover
from holdfast.cli.clusters.schedule_view import continuous_summary, schedule_summary, schedule_text
from holdfast.cli.confirm_option import ConfirmOption
from holdfast.cli.context import Session, session_of
from holdfast.cli.dry_run_option import NOTHING_CHANGED, DryRunOption
from holdfast.cli.errors import REFUSED
from holdfast.cli.ids import resolve_cluster
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import console, echo, key_value_table, print_result, table
from holdfast.errors import RefusedError

if TYPE_CHECKING:
    from holdfast.engine.registry.clusters import ApplyResult
    from holdfast.models.cluster import ClusterSpec

app = typer.Typer(help="Register clusters and their schedules.", no_args_is_help=True)

ClusterArgument = Annotated[str, typer.Argument(metavar="ID", help="Cluster id.")]
AbandonOption = Annotated[
    str,
    typer.Option("--abandon", metavar="RUN", help="Abandon this failed restore if it blocks the command."),
]


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def apply(
    context: typer.Context,
    file: Annotated[
        Path, typer.Option("--file", "-f", metavar="FILE", help="Cluster file (YAML), - for standard input.")
    ],
    replace: Annotated[
        bool,
        typer.Option(
            "--replace",
            help="Allow changing the driver, endpoints or storage of a cluster, or replacing a lost one.",
        ),
    ] = False,
    abandon: AbandonOption = "",
    dry_run: DryRunOption = False,
) -> None:
    """Register or update a cluster and its schedules."""
    from holdfast.cli.files.spec_file import load_cluster_spec
    from holdfast.engine.registry.clusters import apply_cluster, preview_apply
    from holdfast.planning.schedules.schedule_warnings import schedule_warnings

    session = session_of(context)
    spec = load_cluster_spec(file)
    early = schedule_warnings(spec)
    _warn(early)
    abandon = _resolve_abandoned_run(session, spec.id, abandon)
    if dry_run:
        planned, fields = preview_apply(session.services, spec, replace=replace, abandon=abandon)
        _warn(each for each in planned.warnings if each not in early)
        changes = [f"fields that would change: {', '.join(fields)}"] if fields else []
        print_result(
            {"applied": planned, "fields": fields, "dry_run": True},
            lambda: [*_applied_lines(spec, planned, f"would be {planned.change}"), *changes, NOTHING_CHANGED],
            as_json=session.as_json,
        )
        return
    applied = apply_cluster(session.services, spec, replace=replace, abandon=abandon)
    _warn(each for each in applied.warnings if each not in early)
    print_result({"applied": applied}, lambda: _applied_lines(spec, applied, applied.change), as_json=session.as_json)


def _warn(texts: Iterable[str]) -> None:
    for text in texts:
        echo(console(stderr=True), f"warning: {text}")


def _applied_line(applied: "ApplyResult", change: str) -> str:
    watch = f"; version watch: {schedule_text(applied.watch)}" if applied.watch else ""
    return f"cluster {applied.cluster_id} {change}; schedule: {schedule_text(applied.schedule)}{watch}"


def _applied_lines(spec: "ClusterSpec", applied: "ApplyResult", change: str) -> list[str]:
    lines = [_applied_line(applied, change)]
    if applied.monthly_cost is not None:
        when = " once it resumes" if spec.continuous and spec.continuous.paused else ""
        lines.append(f"continuous backup: {continuous_summary(spec)}; about ${applied.monthly_cost:.2f} a month{when}")
    lines += [f"  {note}" for note in applied.cost_notes]
    if applied.weakened:
        lines += [
            "this file weakens the cluster's protection:",
            *(f"  {each.field}: {each.text}" for each in applied.weakened),
        ]
    return lines


app.command("init")(cluster_init.init)
app.command("discover", epilog=GLOBAL_OPTIONS_HELP)(discover)


@app.command("list", epilog=GLOBAL_OPTIONS_HELP)
def list_clusters(context: typer.Context) -> None:
    """List the registered clusters."""
    from holdfast.cli.clusters.lost import lost_note

    session = session_of(context)
    specs = session.services.clusters.list()
    lost, note = lost_note(session.services, [spec.id for spec in specs])
    columns = ("ID", "DRIVER", "TRANSPORT", "SCHEDULE", "RETENTION")
    print_result(
        {"clusters": specs} | ({"lost": lost} if lost else {}),
        lambda: [table(columns, map(_row, specs)), *filter(None, [note])] if specs else [note or _NO_CLUSTERS],
        as_json=session.as_json,
    )


_NO_CLUSTERS = "no cluster is registered; to add one: holdfast cluster init ID --ssh HOST..."


def _row(spec: "ClusterSpec") -> tuple[str, str, str, str, str]:
    from holdfast.planning.lifecycle.retention import summarize_retention

    return (spec.id, spec.driver, _transport_summary(spec), schedule_summary(spec), summarize_retention(spec.retention))


def _transport_summary(spec: "ClusterSpec") -> str:
    """Return the transport and its number of endpoints."""
    transport = spec.transport
    return f"{transport.kind}, {transport.method or len(transport.addresses)}"


def _storage_summary(spec: "ClusterSpec") -> str:
    storage = spec.storage
    if storage is None:
        return "the installation's storage"
    bucket = storage.bucket or "the stack's buckets"
    folder = f"/{storage.folder}" if storage.folder else ""
    return f"{bucket}{folder}" + (f" at {storage.endpoint}" if storage.endpoint else "")


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def show(context: typer.Context, cluster: ClusterArgument) -> None:
    """Show a cluster and its schedules in EventBridge."""
    from holdfast.planning.drills.schedule import describe_schedule
    from holdfast.planning.lifecycle.retention import describe_retention

    session = session_of(context)
    spec = session.services.clusters.get(resolve_cluster(session, cluster))
    schedule = session.services.schedules.get(spec.id)
    watch = session.services.schedules.get(spec.id, "version-watch")
    print_result(
        {"cluster": spec, "schedule": schedule, "watch": watch},
        lambda: [
            key_value_table(
                (
                    ("id", spec.id),
                    ("driver", spec.driver),
                    ("description", spec.description or "-"),
                    ("transport", _transport_summary(spec)),
                    ("addresses", "\n".join(spec.transport.addresses)),
                    ("credentials", getattr(spec.transport, "credentials", "-")),
                    ("storage", _storage_summary(spec)),
                    ("schedule", schedule_text(schedule)),
                    ("version watch", schedule_text(watch)),
                    *([("continuous", continuous_summary(spec))] if spec.continuous else []),
                    ("drills", describe_schedule(spec)),
                    ("retention", describe_retention(spec.retention)),
                )
            )
        ],
        as_json=session.as_json,
    )


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def check(context: typer.Context, cluster: ClusterArgument) -> None:
    """Check members and nodes, and show what would block a backup.

    Exit code 3 if a backup would be refused.
    """
    from holdfast.cli.clusters.check_view import check_view, wait_indicator
    from holdfast.distributions import distribution_of
    from holdfast.engine.nodes.check import check_cluster

    session = session_of(context)
    spec = session.services.clusters.get(resolve_cluster(session, cluster))
    with wait_indicator() as wait:
        report = check_cluster(session.services, spec, f"check-{secrets.token_hex(6)}", wait=wait)
    rows = distribution_of(spec.driver).extra_rows(report.nodes) if report.nodes else ()
    print_result({"check": report}, lambda: check_view(report, rows), as_json=session.as_json)
    if report.refused:
        raise typer.Exit(REFUSED)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def remove(
    context: typer.Context,
    cluster: ClusterArgument,
    confirm: ConfirmOption = None,
    abandon: AbandonOption = "",
    dry_run: DryRunOption = False,
) -> None:
    """Remove a cluster and its schedules. Keeps its backups."""
    from holdfast.engine.registry.clusters import check_removal, remove_cluster

    session = session_of(context)
    abandon = _resolve_abandoned_run(session, cluster, abandon)
    if confirm is None and not dry_run and session.is_interactive() and not session.as_json:
        confirm = _prompt(session, cluster, abandon)
    if confirm not in (None, cluster):
        raise RefusedError(
            "approval_mismatch",
            f"{confirm[:60]!r} does not match the cluster {cluster}: nothing was removed",
            hint=f"To remove it: holdfast cluster remove {cluster} --confirm {cluster}",
        )
    if dry_run:
        check_removal(session.services, cluster, abandon=abandon)
        print_result(
            {"removed": cluster, "dry_run": True},
            lambda: [
                f"cluster {cluster} and its schedules would be removed; its backups would be kept",
                NOTHING_CHANGED,
            ],
            as_json=session.as_json,
        )
        return
    remove_cluster(session.services, cluster, abandon=abandon)
    print_result(
        {"removed": cluster},
        lambda: [f"cluster {cluster} and its schedules are removed; its backups are kept"],
        as_json=session.as_json,
    )


def _resolve_abandoned_run(session: Session, cluster: str, typed: str) -> str:
    """Return the full id of the run to abandon, or ""."""
    from holdfast.cli.ids import resolve_run

    return resolve_run(session, typed, cluster, mutating=True)[1] if typed else ""


def _prompt(session: Session, cluster: str, abandon: str) -> str:
    """Ask for confirmation, unless the removal would be refused anyway."""
    from holdfast.engine.registry.unfinished import refuse_unfinished

    refuse_unfinished(session.services, cluster, abandon=abandon)
    echo(
        console(stderr=True),
        f"This will remove {cluster} and its schedules. Backups will stop, but existing ones are kept.",
    )
    return session.ask("Type the cluster id to remove it").strip()
