"""`holdfast restore`: plan, start, follow, approve, abort and resume restores."""

import secrets
from enum import StrEnum
from typing import TYPE_CHECKING, Annotated, get_args

import typer

from holdfast.cli.backups.run_commands import ClusterOption, RunArgument
from holdfast.cli.clusters.cluster import ClusterArgument
from holdfast.cli.confirm_option import ConfirmOption
from holdfast.cli.context import session_of
from holdfast.cli.dry_run_option import NOTHING_CHANGED, DryRunOption
from holdfast.cli.errors import REFUSED
from holdfast.cli.ids import resolve_backup, resolve_cluster, resolve_run
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import print_result, spinner
from holdfast.cli.point_backup import target_of
from holdfast.cli.target_options import AtOption, BeforeDeletionOption, RevisionOption
from holdfast.models.restore_options import Allowance, RestoreMode

if TYPE_CHECKING:
    from collections.abc import Iterator

    from holdfast.cli.context import Session
    from holdfast.models.continuous import RecoveryTarget
    from holdfast.models.restore import ChangeRequest, RestoreStep
    from holdfast.models.run import StartedRun

app = typer.Typer(help="Plan, start, approve and resume restores.", no_args_is_help=True)

# Typer accepts a list of enum members, but not a list of literals.
OverrideCode = StrEnum("Allowed", get_args(Allowance))  # type: ignore[misc]


ModeOption = Annotated[
    RestoreMode,
    typer.Option(
        "--mode",
        metavar="MODE",
        help="What to restore: etcd (the database, on all members at once), full (also certificates, keys and"
        " manifests), one-first (one member, which the others then join) or new-hosts (like full, on empty hosts).",
    ),
]
NewHostsOption = Annotated[bool, typer.Option("--new-hosts", help="Same as --mode new-hosts.")]
ApiAddressOption = Annotated[
    str,
    typer.Option(
        "--api-address",
        metavar="HOST[:PORT]",
        help="With --new-hosts: new address of the API, such as a new load balancer's (default: the old one).",
        show_default=False,
    ),
]
AllowOption = Annotated[
    list[OverrideCode] | None,
    typer.Option("--allow", metavar="CODE", help="Code of a check to override; repeatable."),
]
OptionalBackup = Annotated[
    str | None,
    typer.Argument(
        metavar="BACKUP", help='Backup id or "latest" (default: the newest undamaged data, wherever it is).'
    ),
]
QuorumOption = Annotated[
    bool,
    typer.Option("--quorum", help="Restore only the nodes' own data, never a backup."),
]
VerboseOption = Annotated[bool, typer.Option("--verbose", "-v", help="Also show the steps, hashes and reasons.")]
UnsignedPlanOption = Annotated[
    bool, typer.Option("--unsigned-plan", help="If the run's record is lost, accept a plan that has no signature.")
]
PreventOption = Annotated[
    bool,
    typer.Option(
        "--prevent-dangers",
        help="Suspend Jobs that would run again, keep retained volumes safe from deletion, and remove access that was "
        "revoked since the backup.",
    ),
]
ExactOption = Annotated[
    bool, typer.Option("--exact", help="Also rewind the Nodes and pods, so that every newer pod stops at once.")
]
WaitOption = Annotated[bool, typer.Option("--wait", help="Show progress until the run ends.")]


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def plan(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: OptionalBackup = None,
    mode: ModeOption = "etcd",
    new_hosts: NewHostsOption = False,
    quorum: QuorumOption = False,
    allow: AllowOption = None,
    verbose: VerboseOption = False,
    commands: Annotated[bool, typer.Option("--commands", help="Also show the source code of every script.")] = False,
    at: AtOption = None,
    revision: RevisionOption = None,
    before_deletion: BeforeDeletionOption = None,
    prevent_dangers: PreventOption = False,
    api_address: ApiAddressOption = "",
    exact: ExactOption = False,
) -> None:
    """Show what a restore would do, or what blocks it. Changes nothing.

    Exit code 3 if the restore would be refused.
    """
    from holdfast.cli.folder_runs import warn_of_newer_copy

    session = session_of(context)
    warn_of_newer_copy(session)
    cluster, target = resolve_cluster(session, cluster), target_of(context, at, revision, before_deletion)
    mode = _mode(context, mode, new_hosts=new_hosts)
    request = _restore_request(
        session,
        cluster,
        backup,
        mode,
        allow,
        quorum=quorum,
        target=target,
        prevent_dangers=prevent_dangers,
        api_address=api_address,
        exact=exact,
    )
    show_preview(session, request, verbose=verbose, commands=commands)


def show_preview(
    session: "Session", request: "ChangeRequest", *, verbose: bool = False, commands: bool = False
) -> None:
    """Print the plan without starting a run. Exit with code 3 if it would be refused."""
    from holdfast.cli.clusters.check_view import wait_indicator
    from holdfast.cli.restores.plan_view import plan_screen, preview_note, scripts_of
    from holdfast.common.naming import backup_id, run_id
    from holdfast.restore.started import preview

    cluster = request.cluster
    spec = session.services.clusters.get(cluster)
    name = run_id(cluster, backup_id(session.services.clock(), "manual", secrets.token_hex(8)))
    with wait_indicator() as wait:
        planned = preview(session.services, spec, request, name, wait=lambda pending: wait(pending.pending))
    refused = any(finding.level == "refuse" for finding in planned.findings)
    print_result(
        {
            "plan": planned,
            "digest": planned.digest,
            "refused": refused,
            "scripts": scripts_of(planned) if commands else None,
        },
        lambda: (
            *plan_screen(planned, verbose=verbose, commands=commands),
            *preview_note(planned, refused=refused, nodes=request.nodes),
        ),
        as_json=session.as_json,
    )
    if refused:
        raise typer.Exit(REFUSED)


def override_codes(codes: list[OverrideCode] | None) -> tuple[str, ...]:
    """Return the codes without duplicates, preserving their order."""
    return tuple(dict.fromkeys(code.value for code in codes or ()))


def _restore_request(
    session: "Session",
    cluster: str,
    backup: str | None,
    mode: str,
    allow: list[OverrideCode] | None,
    *,
    quorum: bool,
    mutating: bool = False,
    target: "RecoveryTarget | None" = None,
    prevent_dangers: bool = False,
    api_address: str = "",
    exact: bool = False,
) -> "ChangeRequest":
    """Build the request.

    Raises InvalidInputError `input_invalid` if more than one of BACKUP, a target and --quorum is given.
    """
    from holdfast.errors import InvalidInputError
    from holdfast.restore.commands import change_request

    fields = {"cluster": cluster, "allow": override_codes(allow), "prevent_dangers": prevent_dangers}
    fields |= {"api_address": api_address, "exact": exact}
    if target and (backup is not None or quorum):
        problem = f"{'--quorum' if quorum else 'BACKUP'} cannot be combined with --at, --revision or --before-deletion"
        raise InvalidInputError("input_invalid", problem, hint="omit one of them; a point chooses its own backup")
    if target:
        return change_request(**fields, target=target, mode=mode)
    if backup is None:
        return change_request(**fields, quorum=quorum, mode=mode)
    if quorum:
        raise InvalidInputError("input_invalid", "--quorum takes no BACKUP", hint="omit one of them")
    return change_request(**fields, backup=resolve_backup(session, cluster, backup, mutating=mutating), mode=mode)


def _mode(context: typer.Context, mode: RestoreMode, *, new_hosts: bool) -> RestoreMode:
    source = context.get_parameter_source("mode")
    is_explicit = source is not None and source.name != "DEFAULT"
    if new_hosts and is_explicit and mode != "new-hosts":
        context.fail(f"pass either --new-hosts or --mode {mode}")
    return "new-hosts" if new_hosts else mode


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def run(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: OptionalBackup = None,
    mode: ModeOption = "etcd",
    new_hosts: NewHostsOption = False,
    quorum: QuorumOption = False,
    allow: AllowOption = None,
    wait: WaitOption = False,
    dry_run: DryRunOption = False,
    at: AtOption = None,
    revision: RevisionOption = None,
    before_deletion: BeforeDeletionOption = None,
    prevent_dangers: PreventOption = False,
    api_address: ApiAddressOption = "",
    exact: ExactOption = False,
) -> None:
    """Start a restore. Nothing is stopped or replaced until its plan is approved.

    Without BACKUP or a point, restores the newest undamaged data from the nodes, the continuous log or a backup, and
    any missing files. If the cluster is down, the nodes download and rebuild the snapshot while the plan awaits
    approval.
    """
    from holdfast.cli.folder_runs import warn_of_newer_copy

    session = session_of(context)
    warn_of_newer_copy(session)
    mode = _mode(context, mode, new_hosts=new_hosts)
    target = target_of(context, at, revision, before_deletion)
    request = _restore_request(
        session,
        cluster,
        backup,
        mode,
        allow,
        quorum=quorum,
        mutating=not dry_run,
        target=target,
        prevent_dangers=prevent_dangers,
        api_address=api_address,
        exact=exact,
    )
    start_run(session, request, wait=wait, dry_run=dry_run)


def start_run(session: "Session", request: "ChangeRequest", *, wait: bool, dry_run: bool = False) -> None:
    """Start a run, then follow it or print its id. With `dry_run`, only print its plan."""
    from holdfast.cli.restores.change_watch import watch_change
    from holdfast.restore.commands import start_change, wait_for_record

    if dry_run:
        show_preview(session, request)
        return
    cluster = request.cluster
    started = start_change(session.services, request, secrets.token_hex(8))
    if wait:
        watch_change(session, cluster, started.run_id, just_started=True, prompt_for_approval=True)
        return
    # `latest` does not refer to this run until the run has a record.
    if not session.as_json:
        wait_for_record(session.services, cluster, started.run_id, sleep=session.sleep)
    print_result({"started": started}, lambda: started_lines(started), as_json=session.as_json)


def started_lines(started: "StartedRun") -> "Iterator[str]":
    yield f"run {started.run_id} has started: it makes a plan, and does not change the cluster yet"
    yield f"to review and approve the plan: holdfast restore approve {started.run_id} --wait"


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def status(context: typer.Context, run: RunArgument, cluster: ClusterOption = None) -> None:
    """Show the steps and errors of a run, and what to do next."""
    from holdfast.cli.restores.change_view import status_view
    from holdfast.restore.records.lost_record import explained_status
    from holdfast.restore.records.run_state import public_status

    session = session_of(context)
    run_status = explained_status(session.services, *resolve_run(session, run, cluster, skip_backups=True))
    now = session.services.clock()
    print_result({"status": public_status(run_status)}, lambda: status_view(run_status, now), as_json=session.as_json)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def approve(
    context: typer.Context,
    run: RunArgument,
    confirm: ConfirmOption = None,
    cluster: ClusterOption = None,
    verbose: VerboseOption = False,
    wait: WaitOption = False,
    dry_run: DryRunOption = False,
) -> None:
    """Approve the plan of a run, so that it can continue.

    Shows the plan first, and asks for the cluster id to confirm.
    """
    from holdfast.cli.restores.approval import ask_and_approve
    from holdfast.cli.restores.change_watch import watch_change
    from holdfast.restore.commands import steps_after_approval

    session = session_of(context)
    cluster, run = resolve_run(session, run, cluster, skip_backups=True, mutating=True)
    plan, approval = ask_and_approve(session, cluster, run, confirm, verbose=verbose, dry_run=dry_run)
    if dry_run:
        print_result(
            {"approval": approval, "next": (), "dry_run": True},
            lambda: (f"the plan would be approved by {approval.approved_by}", NOTHING_CHANGED),
            as_json=session.as_json,
        )
        return
    if wait or session.always_follows:
        watch_change(session, cluster, run)
        return
    is_rebuilt = session.services.runs.get(cluster, run).recovery is not None
    next_steps = (f"follow it: holdfast run watch {run}",) if is_rebuilt else steps_after_approval(plan)
    print_result(
        {"approval": approval, "next": next_steps},
        lambda: (f"approved by {approval.approved_by}", *next_steps),
        as_json=session.as_json,
    )


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def abort(
    context: typer.Context,
    run: RunArgument,
    cluster: ClusterOption = None,
    unsigned_plan: UnsignedPlanOption = False,
    dry_run: DryRunOption = False,
) -> None:
    """Stop a run and roll back its changes. Not possible after the point of no return."""
    from holdfast.restore.commands import abort_change
    from holdfast.restore.execution.remaining_steps import steps_if_aborted

    session = session_of(context)
    services = session.services
    cluster, run = resolve_run(session, run, cluster, skip_backups=True, mutating=True)
    if dry_run:
        _print_steps(session, run, steps_if_aborted(services, cluster, run), "aborted", "steps to roll back")
        return
    caller = services.identity.caller()
    with spinner(f"stopping {run}"):
        rollback = abort_change(
            services, cluster, run, aborted_by=caller, sleep=session.sleep, unsigned_plan=unsigned_plan
        )
    value = {"run_id": run, "aborted_by": caller, "execution": rollback.execution if rollback else None}
    approval = _new_approval_lines(session, cluster, run) if rollback else ()
    print_result(
        {"aborted": value | {"needs_approval": bool(approval)}},
        lambda: approval or _abort_lines(run, rolling_back=rollback is not None),
        as_json=session.as_json,
    )


def _print_steps(
    session: "Session", run: str, steps: "tuple[RestoreStep, ...] | None", effect: str, label: str
) -> None:
    """Print the dry run of `abort` or `resume`. `steps` is None if the run's record is lost."""
    if steps is None:
        names = None
        text = f"the record of run {run} is lost, so its steps are unknown; rebuilding it needs a new approval"
    else:
        names = [step.name for step in steps]
        text = f"run {run} would be {effect}; {label}: {', '.join(names) or 'none'}"
    value = {"run_id": run, "steps": names, "dry_run": True}
    print_result(value, lambda: (text, NOTHING_CHANGED), as_json=session.as_json)


def _new_approval_lines(session: "Session", cluster: str, run: str) -> tuple[str, ...]:
    """Return the lines for a run that needs a new approval because its record was lost, or ()."""
    from holdfast.restore.records.run_state import find_record, needs_new_approval

    if not needs_new_approval(find_record(session.services, cluster, run)):
        return ()
    return (
        f"the record of run {run} was rebuilt from the bucket; nothing happens until the run is approved again",
        f"to review and approve it: holdfast restore approve {run} --wait",
    )


def _abort_lines(run: str, *, rolling_back: bool) -> "Iterator[str]":
    if not rolling_back:
        yield f"run {run} was aborted: nothing was changed"
        return
    yield f"run {run} is stopped; its steps are being rolled back in reverse order"
    yield f"to follow it: holdfast run watch {run}"


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def resume(
    context: typer.Context,
    run: RunArgument,
    cluster: ClusterOption = None,
    wait: WaitOption = False,
    unsigned_plan: UnsignedPlanOption = False,
    dry_run: DryRunOption = False,
) -> None:
    """Resume a failed run from where it stopped."""
    from holdfast.cli.restores.change_watch import watch_change
    from holdfast.restore.commands import resume_change
    from holdfast.restore.execution.remaining_steps import steps_if_resumed

    session = session_of(context)
    cluster, run = resolve_run(session, run, cluster, skip_backups=True, mutating=True)
    if dry_run:
        _print_steps(session, run, steps_if_resumed(session.services, cluster, run), "resumed", "steps left")
        return
    with spinner(f"resuming {run}"):
        started = resume_change(session.services, cluster, run, sleep=session.sleep, unsigned_plan=unsigned_plan)
    approval = _new_approval_lines(session, cluster, run)
    if wait or (session.always_follows and not approval):
        watch_change(
            session, cluster, run, execution=started.execution, just_started=True, prompt_for_approval=bool(approval)
        )
        return
    print_result(
        {"started": started}, lambda: approval or _resumed_lines(session, cluster, run), as_json=session.as_json
    )


def _resumed_lines(session: "Session", cluster: str, run: str) -> tuple[str, ...]:
    from holdfast.restore.records.run_state import APPROVAL, find_record

    record = find_record(session.services, cluster, run)
    if record and APPROVAL in record.bound:
        return f"run {run} is resumed; its approval stays valid", f"to follow it: holdfast run watch {run}"
    return (
        f"run {run} is resumed; nothing happens until it is approved",
        f"to review and approve it: holdfast restore approve {run} --wait",
    )
