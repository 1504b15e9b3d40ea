"""`holdfast rancher`: take and restore snapshots through Rancher."""

import shlex
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import StrEnum
from typing import TYPE_CHECKING, Annotated, cast

import typer

from holdfast.cli.clusters.rancher_sign_in import CaOption, CredentialsOption, sign_in
from holdfast.cli.confirm_option import ConfirmOption
from holdfast.cli.context import Session, session_of
from holdfast.cli.dry_run_option import NOTHING_CHANGED, DryRunOption
from holdfast.cli.errors import FAILED
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import console, echo, key_value_table, print_note, print_result, table
from holdfast.cli.restores.restore import AllowOption, override_codes
from holdfast.common.text.figures import age, format_elapsed, human_bytes, moment

if TYPE_CHECKING:
    from pathlib import Path

    from rich.console import RenderableType

    from holdfast.adapters.rancher.base import Rancher
    from holdfast.adapters.rancher.models import ManagedCluster, Operation, Progress, RancherSnapshot
    from holdfast.models.plan import Finding
    from holdfast.models.restore_options import Allowance
    from holdfast.restore.rancher.rancher_restore import RestoreChoice

app = typer.Typer(help="Save and restore snapshots with Rancher.", no_args_is_help=True)

_NOT_RECORDED = (
    "with --rancher, nothing is recorded: no run, emergency backup, second approver, notification or evidence"
)

ClusterArgument = Annotated[
    str, typer.Argument(metavar="ID", help="Cluster id, or the cluster's name in Rancher if --rancher is set.")
]
RancherOption = Annotated[
    str,
    typer.Option(
        "--rancher", metavar="URL", help="Rancher server (default: the one that the cluster was registered from)."
    ),
]


class RestoreScope(StrEnum):
    """What to restore besides the database, in Rancher's terms."""

    none = "none"
    kubernetes_version = "kubernetesVersion"
    all = "all"


@dataclass(frozen=True)
class _Selection:
    """The selected cluster.

    `name` is the cluster as the user typed it. `options` are the Rancher sign-in options that the user passed, if any.
    """

    rancher: "Rancher"
    cluster: "ManagedCluster"
    name: str
    options: tuple[str, ...] = ()

    def command(self, verb: str) -> str:
        """Return a `holdfast rancher` command for the same cluster."""
        return shlex.join(("holdfast", "rancher", verb, self.name, *self.options))

    def backup_command(self) -> str:
        """Return the command that saves the cluster's data. With `--rancher`, Holdfast may not know the cluster."""
        if self.options:
            return self.command("save")
        return f"holdfast backup run {self.name}"


def _now() -> datetime:
    """Return the current time. Avoids the services' clock, so that a Rancher restore works without AWS."""
    return datetime.now(UTC)


def _select(session: Session, cluster: str, url: str, credentials: str, ca: "Path | None") -> _Selection:
    from holdfast.restore.rancher.rancher_cluster import find_cluster, rancher_access
    from holdfast.runtime.wiring.rancher import rancher_client

    if url:
        rancher = sign_in(session, url, credentials, ca)
        given = {"--rancher": rancher.url, "--credentials": credentials, "--ca": ca}
        options = tuple(word for option, value in given.items() if value for word in (option, str(value)))
        return _Selection(rancher, find_cluster(rancher, cluster), cluster, options)
    access, rancher_name = rancher_access(session.services, cluster)
    rancher = rancher_client(access)
    return _Selection(rancher, find_cluster(rancher, rancher_name), cluster)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def snapshots(
    context: typer.Context,
    cluster: ClusterArgument,
    rancher: RancherOption = "",
    credentials: CredentialsOption = "",
    ca: CaOption = None,
) -> None:
    """List Rancher's snapshots of a cluster, newest first."""
    from holdfast.restore.rancher import rancher_cluster

    session = session_of(context)
    selection = _select(session, cluster, rancher, credentials, ca)
    available = rancher_cluster.list_snapshots(selection.rancher, selection.cluster)
    columns = ("SNAPSHOT", "TAKEN", "AGE", "SIZE", "NODE", "PLACE", "KUBERNETES", "STATE")
    print_result(
        {"cluster": selection.cluster, "snapshots": available},
        lambda: [
            table(columns, map(_row, available), right=("SIZE",), drop=("KUBERNETES", "NODE", "AGE"))
            if available
            else f"Rancher has no snapshot of {selection.name}"
        ],
        as_json=session.as_json,
    )


def _row(snapshot: "RancherSnapshot") -> tuple[str, ...]:
    taken = moment(snapshot.taken_at) if snapshot.taken_at else "-"
    age_text = age((_now() - snapshot.taken_at).total_seconds()) if snapshot.taken_at else "-"
    state = snapshot.why_not or ("ready, size unknown" if snapshot.warning else "ready")
    size = human_bytes(snapshot.size) if snapshot.size else "-"
    return snapshot.name, taken, age_text, size, snapshot.node or "-", snapshot.place, snapshot.kubernetes or "-", state


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def save(
    context: typer.Context,
    cluster: ClusterArgument,
    rancher: RancherOption = "",
    credentials: CredentialsOption = "",
    ca: CaOption = None,
    dry_run: DryRunOption = False,
) -> None:
    """Have Rancher take a snapshot on every etcd server."""
    from holdfast.adapters.rancher.models import Operation
    from holdfast.restore.rancher.rancher_restore import refuse_if_busy
    from holdfast.restore.rancher.rancher_work import last_request, request_operation, require_supported

    session = session_of(context)
    selection = _select(session, cluster, rancher, credentials, ca)
    require_supported(selection.cluster)
    refuse_if_busy(selection.rancher, selection.cluster, _now(), "running", watch_command=selection.command("watch"))
    if dry_run:
        _print_preview(session, selection, Operation(kind="save"))
        return
    previous = last_request(selection.rancher, selection.cluster, "save")
    _follow(
        session,
        selection,
        request_operation(selection.rancher, selection.cluster, Operation(kind="save"), last_seen=previous),
    )


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def restore(
    context: typer.Context,
    cluster: ClusterArgument,
    snapshot: Annotated[
        str,
        typer.Argument(
            metavar="SNAPSHOT",
            help="Snapshot name or part of it, or db/snapshots/FILE for a file that you copied to the server.",
        ),
    ] = "latest",
    config: Annotated[
        RestoreScope,
        typer.Option(
            "--config",
            metavar="SCOPE",
            case_sensitive=False,
            help="Rancher settings to restore with the database: none, kubernetesVersion or all.",
        ),
    ] = RestoreScope.none,
    replace: Annotated[
        bool, typer.Option("--replace", help="Start even if another Rancher operation is stuck.")
    ] = False,
    confirm: ConfirmOption = None,
    rancher: RancherOption = "",
    credentials: CredentialsOption = "",
    ca: CaOption = None,
    dry_run: DryRunOption = False,
    allow: AllowOption = None,
) -> None:
    """Have Rancher restore a cluster from one of its snapshots.

    Starts a run, shows its plan, and asks for the cluster id to approve it. With the four-eyes rule, waits for another
    person's approval. With --rancher there is no run, and nothing is recorded.
    """
    from holdfast.cli.clusters.rancher_run import require_confirmation, restore_as_run
    from holdfast.models.rancher_restore import RancherRequest
    from holdfast.restore.commands import change_request
    from holdfast.restore.rancher.rancher_restore import choose_restore
    from holdfast.restore.rancher.rancher_work import request_operation

    session = session_of(context)
    wanted = {"snapshot": snapshot, "config": config.value, "replace": replace}
    if not (rancher or dry_run):
        restore_as_run(session, change_request(cluster=cluster, rancher=wanted, allow=override_codes(allow)), confirm)
        return
    selection = _select(session, cluster, rancher, credentials, ca)
    request = RancherRequest.model_construct(snapshot=snapshot, config=config.value, replace=replace)
    choice = choose_restore(
        selection.rancher,
        selection.cluster,
        request,
        _now(),
        watch_command=selection.command("watch"),
        allow=cast("tuple[Allowance, ...]", override_codes(allow)),
    )
    if not session.as_json:
        for part in _plan_view(selection, choice, config):
            echo(console(stderr=True), part)
    if rancher:
        echo(console(stderr=True), f"warning: {_NOT_RECORDED}")
    if dry_run:
        _print_preview(session, selection, choice.work, choice.warnings)
        return
    if confirm is None:
        session.require_interactive("approval_unattended", hint="pass --confirm with the id of the cluster")
        confirm = session.ask("Type the cluster id to restore it").strip()
    require_confirmation(confirm, selection.name)
    requested = request_operation(selection.rancher, selection.cluster, choice.work, last_seen=choice.last_seen)
    _follow(session, selection, requested, is_own=True)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def watch(
    context: typer.Context,
    cluster: ClusterArgument,
    rancher: RancherOption = "",
    credentials: CredentialsOption = "",
    ca: CaOption = None,
) -> None:
    """Follow the snapshot or restore that Rancher is running."""
    from holdfast.restore.rancher.rancher_work import current_operation

    session = session_of(context)
    selection = _select(session, cluster, rancher, credentials, ca)
    current = current_operation(selection.rancher, selection.cluster, now=_now())
    if current is None:
        text = f"Rancher is not running a restore or snapshot of {selection.name}"
        value = {"cluster": selection.cluster, "work": None, "progress": None}
        print_result(value, lambda: [text], as_json=session.as_json)
        return
    _follow(session, selection, current[0])


def _print_preview(
    session: Session, selection: _Selection, operation: "Operation", findings: "tuple[Finding, ...]" = ()
) -> None:
    print_result(
        {"cluster": selection.cluster, "work": operation, "progress": None, "dry_run": True, "findings": findings},
        lambda: [f"Rancher would start a {_describe(operation)} of {selection.name}", NOTHING_CHANGED],
        as_json=session.as_json,
    )


def _describe(operation: "Operation") -> str:
    from holdfast.restore.rancher.rancher_restore import describe_operation

    return describe_operation(operation)


def _plan_view(selection: _Selection, choice: "RestoreChoice", config: RestoreScope) -> "Iterable[RenderableType]":
    cluster, snapshot, taken = selection.cluster, choice.snapshot, choice.snapshot.taken_at
    scopes = {
        RestoreScope.none: "the database only",
        RestoreScope.kubernetes_version: f"the database, and Kubernetes {snapshot.kubernetes}",
        RestoreScope.all: f"the database, all Rancher settings, and Kubernetes {snapshot.kubernetes}",
    }
    age_text = f"{moment(taken)}, {age((_now() - taken).total_seconds())} ago" if taken else "unknown"
    yield key_value_table(
        (
            ("cluster", f"{cluster.name} ({cluster.id}) of {selection.rancher.url}"),
            ("kubernetes", f"{cluster.distribution} {cluster.version}"),
            ("snapshot", snapshot.name),
            ("taken", age_text),
            ("size", human_bytes(snapshot.size) if snapshot.size else "unknown"),
            ("where", f"{snapshot.place} {snapshot.node}".strip()),
            ("to restore", scopes[config]),
        )
    )
    yield ""
    for each in choice.warnings:
        yield f"warning: {each.text}. {each.hint}".rstrip()
    yield "Rancher stops Kubernetes on every node. Data written since the snapshot is lost."
    if selection.options:
        yield f"To save the current data first, if the cluster still responds: {selection.backup_command()}"
    yield ""


def _follow(session: Session, selection: _Selection, operation: "Operation", *, is_own: bool = False) -> None:
    from holdfast.restore.rancher.rancher_work import follow

    started = _now()
    try:
        progress = _show_progress(
            follow(selection.rancher, selection.cluster, operation, clock=_now, sleep=session.sleep, is_own=is_own),
            _now,
        )
    except KeyboardInterrupt:
        print_note(f"Rancher continues; to follow it again: {selection.command('watch')}")
        raise
    summary = f"the {_describe(operation)} of {selection.name} {progress.state} after {format_elapsed(started, _now())}"
    next_step = f". To back up the restored cluster: {selection.backup_command()}"
    print_result(
        {"cluster": selection.cluster, "work": operation, "progress": progress},
        lambda: [
            summary + (f": {progress.words}" if progress.state == "failed" and progress.words else ""),
            *(
                [f"Agents reconnect automatically{next_step}"]
                if operation.kind == "restore" and progress.state == "succeeded"
                else []
            ),
        ],
        as_json=session.as_json,
    )
    if progress.state == "failed":
        raise typer.Exit(FAILED)


def _show_progress(updates: "Iterable[Progress]", clock: Callable[[], datetime]) -> "Progress":
    """Print a line to standard error for each new phase or status message, and return the last progress."""
    from rich.text import Text

    screen, previous = console(stderr=True), ""
    last: Progress | None = None
    with screen.status(Text("waiting for Rancher")) as status:
        for last in updates:
            line = f"{last.phase or 'not started'}{f': {last.words}' if last.words else ''}"
            if line != previous:
                echo(screen, f"{moment(clock())} {line}")
                previous = line
            status.update(Text(last.phase or "waiting for Rancher"))
    if last is None:
        raise ValueError("the operation was never polled")
    return last
