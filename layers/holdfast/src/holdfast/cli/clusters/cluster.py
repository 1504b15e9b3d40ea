"""`holdfast cluster`: the registry of clusters and their schedules."""

import secrets
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.clusters import cluster_init
from holdfast.cli.clusters.apply_view import applied_lines, scheduler_lines, store_lines, without_file_lines
from holdfast.cli.clusters.discover import discover
from holdfast.cli.clusters.schedule_view import continuous_summary, schedule_summary, schedule_text
from holdfast.cli.confirm_option import ConfirmOption
from holdfast.cli.context import Session, session_of
from holdfast.cli.dry_run_option import NOTHING_CHANGED, DryRunOption
from holdfast.cli.errors import REFUSED
from holdfast.cli.ids import resolve_cluster
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import console, echo, key_value_table, print_result, table
from holdfast.common.text.command_lines import as_prose
from holdfast.common.text.name_lists import summarize
from holdfast.errors import RefusedError

if TYPE_CHECKING:
    from holdfast.fleet.registry.clusters import ApplyResult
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
        list[Path],
        typer.Option(
            "--file", "-f", metavar="FILE", help="Cluster file (YAML) or folder, - for standard input. Repeatable."
        ),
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
    validate: Annotated[bool, typer.Option("--validate", help="Only check the files. Needs no AWS access.")] = False,
    # The shell turns `-f clusters/*.yaml` into one option and these arguments.
    more_files: Annotated[list[Path] | None, typer.Argument(metavar="[FILE]...", help="More files.")] = None,
) -> None:
    """Register or update clusters and their schedules.

    All files are checked before any is applied. No cluster is removed.
    """
    from holdfast.cli.files.spec_files import load_clusters
    from holdfast.fleet.registry.clusters import check_storage_for_aws, check_together
    from holdfast.fleet.status.rules.schedule_warnings import schedule_warnings
    from holdfast.runs.rules.shared_nodes import SharedNodes

    session, paths = session_of(context), [*file, *(more_files or ())]
    session.creates_folder = not dry_run
    loaded = load_clusters(paths)
    specs, has_folder = loaded.specs, any(each.is_dir() for each in paths)
    is_batch = has_folder or len(specs) > 1
    _warn(f"{each} was not read; to apply it too, add -f {each}" for each in loaded.skipped_folders)
    for spec in specs:
        _warn(schedule_warnings(spec), spec.id if is_batch else "")
    check_together(specs)
    if not validate and any(spec.transport.kind == "ssm" for spec in specs):
        session.require_aws("the transport ssm", "Use SSH: holdfast cluster init ID --ssh HOST...")
    if not session.options.data:
        for spec in specs:
            check_storage_for_aws(spec)
    elif not validate and any(spec.storage for spec in specs):
        from holdfast.cli.admin.recovery_keys import ensure_recovery_key
        from holdfast.cli.clusters.store_setup import set_up_stores

        set_up_stores(session, specs, dry_run=dry_run)
        ensure_recovery_key(session, specs, dry_run=dry_run)
    if validate:
        shared = SharedNodes(specs)
        _warn(text for spec in specs for text in shared.warnings(spec))
        ids = [spec.id for spec in specs]
        print_result({"valid": ids}, lambda: [f"cluster {each} is valid" for each in ids], as_json=session.as_json)
    elif not is_batch:
        _apply_one(session, specs[0], replace=replace, abandon=abandon, dry_run=dry_run)
    elif abandon:
        context.fail("--abandon needs a single cluster file")
    else:
        _apply_batch(session, specs, replace=replace, dry_run=dry_run, is_whole_fleet=has_folder)


def _apply_one(session: Session, spec: "ClusterSpec", *, replace: bool, abandon: str, dry_run: bool) -> None:
    from holdfast.fleet.registry.clusters import apply_cluster, preview_apply

    abandon, on_aws = _resolve_abandoned_run(session, spec.id, abandon), not session.options.data
    if dry_run:
        planned, fields = preview_apply(session.services, spec, replace=replace, abandon=abandon)
        _warn(_later_warnings(spec, planned))
        print_result(
            {"applied": planned, "fields": fields, "dry_run": True},
            lambda: [*applied_lines(spec, planned, fields, dry_run=True, on_aws=on_aws), NOTHING_CHANGED],
            as_json=session.as_json,
        )
        return
    applied = apply_cluster(session.services, spec, replace=replace, abandon=abandon)
    _warn(_later_warnings(spec, applied))
    lines = [*applied_lines(spec, applied, on_aws=on_aws), *store_lines(session, [spec])]
    lines += scheduler_lines(session, [spec])
    print_result({"applied": applied}, lambda: lines, as_json=session.as_json)


def _apply_batch(
    session: Session, specs: Sequence["ClusterSpec"], *, replace: bool, dry_run: bool, is_whole_fleet: bool
) -> None:
    from holdfast.fleet.registry.batch import apply_all, clusters_without_file

    without_file = clusters_without_file(session.services, specs) if is_whole_fleet else ()
    results = apply_all(session.services, specs, replace=replace, dry_run=dry_run)
    warned: dict[str, list[str]] = {}
    lines: list[str] = []
    for spec, (applied, fields) in zip(specs, results, strict=True):
        for text in _later_warnings(spec, applied):
            warned.setdefault(text, []).append(spec.id)
        lines += applied_lines(
            spec, applied, fields if dry_run else (), dry_run=dry_run, on_aws=not session.options.data
        )
    for text, cluster_ids in warned.items():
        _warn([text], summarize(cluster_ids))
    clusters = [{"applied": applied, "fields": fields} for applied, fields in results]
    closing = [NOTHING_CHANGED] if dry_run else [*store_lines(session, specs), *scheduler_lines(session, specs)]
    print_result(
        {"clusters": clusters, "without_file": without_file, "dry_run": dry_run},
        lambda: [*lines, *without_file_lines(without_file), *closing],
        as_json=session.as_json,
    )


def _later_warnings(spec: "ClusterSpec", applied: "ApplyResult") -> list[str]:
    """Return the warnings that were not already shown before AWS was called."""
    from holdfast.fleet.status.rules.schedule_warnings import schedule_warnings

    return [each for each in applied.warnings if each not in schedule_warnings(spec)]


def _warn(texts: Iterable[str], subject: str = "") -> None:
    for text in texts:
        echo(console(stderr=True), f"warning: {subject}: {text}" if subject else f"warning: {text}")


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
    from holdfast.catalogue.rules.retention import summarize_retention

    return (spec.id, spec.driver, _transport_summary(spec), schedule_summary(spec), summarize_retention(spec.retention))


def _transport_summary(spec: "ClusterSpec") -> str:
    """Return the transport and its number of endpoints."""
    transport = spec.transport
    return f"{transport.kind}, {'tags' if transport.open_tags else transport.method or len(transport.addresses)}"


def _storage_summary(spec: "ClusterSpec") -> str:
    storage = spec.storage
    if storage is None:
        return "the installation's storage"
    bucket = storage.bucket or "the installation's storage"
    folder = f"/{storage.folder}" if storage.folder else ""
    return f"{bucket}{folder}" + (f" at {storage.endpoint}" if storage.endpoint else "")


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def show(context: typer.Context, cluster: ClusterArgument) -> None:
    """Show a cluster and its schedules in EventBridge."""
    from holdfast.catalogue.rules.retention import describe_retention
    from holdfast.fleet.drills.rules.schedule import describe_schedule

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
                    ("description", as_prose(spec.description or "-")),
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

    On a stack, also checks that its functions reach the nodes. Exit code 3 if a backup would be refused.
    """
    from holdfast.backup.preflight.check import check_cluster, check_with_stack
    from holdfast.cli.clusters.check_view import check_view, wait_indicator
    from holdfast.distributions import distribution_of

    session = session_of(context)
    spec = session.services.clusters.get(resolve_cluster(session, cluster))
    run_check = check_cluster if session.options.data else check_with_stack
    with wait_indicator() as wait:
        report = run_check(session.services, spec, f"check-{secrets.token_hex(6)}", wait=wait)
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
    from holdfast.fleet.registry.clusters import check_removal, removal_warnings, remove_cluster

    session = session_of(context)
    abandon = _resolve_abandoned_run(session, cluster, abandon)
    _warn(removal_warnings(session.services, cluster))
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
    from holdfast.fleet.registry.unfinished import refuse_unfinished

    refuse_unfinished(session.services, cluster, abandon=abandon)
    echo(
        console(stderr=True),
        f"This will remove {cluster} and its schedules. Backups will stop, but existing ones are kept.",
    )
    return session.ask("Type the cluster id to remove it").strip()
