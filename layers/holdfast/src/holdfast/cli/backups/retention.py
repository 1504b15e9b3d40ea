"""`holdfast retention`: plan and apply retention, and accept suspicious backups."""

import secrets
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.backups.backup import BackupArgument
from holdfast.cli.clusters.cluster import ClusterArgument
from holdfast.cli.context import Session, session_of
from holdfast.cli.dry_run_option import DryRunOption
from holdfast.cli.ids import resolve_backup, resolve_cluster
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import console, echo, print_result, spinner

if TYPE_CHECKING:
    from holdfast.models.retention import RetentionPlan

app = typer.Typer(help="Show and remove expired backups.", no_args_is_help=True)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def plan(context: typer.Context, cluster: ClusterArgument) -> None:
    """Show which backups retention would keep or remove, and why. Changes nothing."""
    session = session_of(context)
    _print_plan(session, _plan(session, resolve_cluster(session, cluster)))


def _print_plan(session: Session, retention: "RetentionPlan") -> None:
    from holdfast.cli.backups.retention_view import next_steps, plan_view

    print_result(
        {"plan": retention, "digest": retention.digest, "freed": retention.freed},
        lambda: (*plan_view(retention), "", *next_steps(retention)),
        as_json=session.as_json,
    )


def _plan(session: Session, cluster: str) -> "RetentionPlan":
    from holdfast.catalogue.retention import plan_retention

    with spinner(f"checking the backups of {cluster}"):
        return plan_retention(session.services, cluster).plan


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def apply(
    context: typer.Context,
    cluster: ClusterArgument,
    digest: Annotated[
        str | None,
        typer.Option(
            "--digest", metavar="DIGEST", help="Digest of the plan to apply; refused if the plan has changed."
        ),
    ] = None,
    yes: Annotated[bool, typer.Option("--yes", help="Apply the current plan without confirmation.")] = False,
    dry_run: DryRunOption = False,
) -> None:
    """Remove the backups that retention no longer keeps.

    Exit code 3 if the plan has changed, or a run is in progress.
    """
    from holdfast.catalogue.retention import apply_retention, require_digest
    from holdfast.cli.backups.retention_view import applied_lines, removal_bar
    from holdfast.common.naming import retention_owner
    from holdfast.runs.audit.recording import caller

    session = session_of(context)
    if dry_run:
        retention = _plan(session, cluster)
        require_digest(cluster, retention, retention.digest if digest is None else digest)
        _print_plan(session, retention)
        return
    services = session.services
    plan_digest = digest
    if plan_digest is None:
        retention = _plan(session, cluster)
        if not yes:
            _confirm(session, retention)
        plan_digest = retention.digest
    owner = retention_owner(cluster, secrets.token_hex(8))
    with removal_bar(console(stderr=True)) as progress:
        applied = apply_retention(
            services, cluster, digest=plan_digest, owner=owner, progress=progress, by=caller(services)
        )
    print_result({"applied": applied}, lambda: applied_lines(applied), as_json=session.as_json)


def _confirm(session: Session, retention: "RetentionPlan") -> None:
    """Prompt for confirmation. Raises InvalidInputError `retention_unattended` or RefusedError `retention_declined`."""
    from holdfast.cli.backups.retention_view import confirmation_prompt, plan_view
    from holdfast.errors import RefusedError

    session.require_interactive(
        "retention_unattended", hint="pass --digest with the digest of the reviewed plan, or --yes"
    )
    screen = console(stderr=True)
    for part in (*plan_view(retention), ""):
        echo(screen, part)
    if (retention.removals or retention.orphans or retention.log_files) and session.ask(
        confirmation_prompt(retention)
    ).strip().lower() != "yes":
        raise RefusedError("retention_declined", "not confirmed: nothing was removed")


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def accept(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: BackupArgument,
    confirm: Annotated[
        str, typer.Option("--confirm", metavar="ID", help="Cluster id, required if the cluster was wiped.")
    ] = "",
) -> None:
    """Confirm that a suspiciously small backup is correct, so that retention resumes.

    Here, "latest" is the newest verified backup, even if it is suspicious.
    """
    from holdfast.catalogue.catalog import list_backups
    from holdfast.catalogue.suspicion import accept_backup

    session = session_of(context)
    backup = resolve_backup(session, cluster, backup, mutating=True, newest=True)
    caller = session.services.identity.caller()
    accepted = accept_backup(session.services, cluster, backup, accepted_by=caller, confirmation=confirm.strip())
    effect = "later backups will be compared with it"
    if any(each.backup_id == backup and not each.is_witness for each in list_backups(session.services.reader, cluster)):
        effect = "it was imported, so other backups are not compared with it, and their findings remain"
    print_result(
        {"accepted": accepted},
        lambda: [f"{backup} was accepted by {accepted.accepted_by}; {effect}"],
        as_json=session.as_json,
    )
