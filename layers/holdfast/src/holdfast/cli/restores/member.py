"""`holdfast member`: show etcd members and replace a lost one."""

from functools import partial
from typing import TYPE_CHECKING, Annotated, cast

import typer

from holdfast.cli.clusters.cluster import ClusterArgument
from holdfast.cli.clusters.root_shell import IdentityOption, SshConfigOption, can_prompt, config_options, ssh_targets
from holdfast.cli.context import Session, session_of
from holdfast.cli.dry_run_option import DryRunOption
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import print_note, print_result
from holdfast.cli.restores.restore import AllowOption, WaitOption, override_codes, start_run
from holdfast.cli.usage.windows import require_posix

if TYPE_CHECKING:
    from holdfast.models.members import MemberReport
    from holdfast.restore.diagnosis.rules.lost_machines import LostCluster
    from holdfast.runs.services import Services

_BACKUPS_UNUSED = (
    "note: with --ssh, the data folder's backups are not considered. For a registered cluster: holdfast member status "
    "ID. If its addresses have changed, first: holdfast cluster init ID --update --ssh HOST..."
)
_MAX_HOSTS = 30  # as in a cluster file

app = typer.Typer(help="Diagnose an outage, and replace etcd members.", no_args_is_help=True)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def status(
    context: typer.Context,
    cluster: Annotated[str | None, typer.Argument(metavar="ID", help="Cluster id. Omit it with --ssh.")] = None,
    more: Annotated[
        list[str] | None, typer.Argument(metavar="HOST", help="More hosts, after the one given with --ssh.")
    ] = None,
    ssh: Annotated[
        list[str] | None,
        typer.Option(
            "--ssh", metavar="[USER@]HOST", help="All control-plane hosts, reached with your own ssh. Needs no AWS."
        ),
    ] = None,
    ssh_config: SshConfigOption = None,
    identity: IdentityOption = None,
    local: Annotated[
        bool, typer.Option("--local", help="Include this machine as a control-plane host. Needs neither SSH nor AWS.")
    ] = False,
    verbose: Annotated[bool, typer.Option("--verbose", "-v", help="Also show all notes, and the manual cure.")] = False,
) -> None:
    """Check the nodes and etcd members, name the cause of an outage, and show the cure that loses least.

    Changes nothing. If you cannot reach a registered cluster's nodes, the stack checks them for you.
    """
    if ssh or local:
        require_posix("a diagnosis without a stack")
    from holdfast.cli.clusters.check_view import wait_indicator
    from holdfast.cli.folder_runs import warn_of_newer_copy, warn_of_successor
    from holdfast.cli.restores.member_view import member_view
    from holdfast.errors import HoldfastError
    from holdfast.models.command import THIS_MACHINE
    from holdfast.restore.diagnosis.members import inspect_here_or_in_stack, limit_store_waits

    session = session_of(context)
    if ssh or (local and cluster is None):
        hosts = ssh_targets((THIS_MACHINE if local else "", *(ssh or ()), cluster or "", *(more or ())))
        if not 0 < len(hosts) <= _MAX_HOSTS:
            context.fail(f"--ssh takes 1 to {_MAX_HOSTS} hosts")
        report = _inspect_over_ssh(session, hosts, config_options(ssh_config, identity))
        if session.has_open_folder and warn_of_successor(session, None):  # then the cure is one of this folder's
            report = _without_cure(report)
    elif cluster is None or more or ssh_config or identity or local:
        context.fail("pass one cluster id, or the control-plane hosts with --ssh [USER@]HOST...")
    else:
        limit_store_waits(session.services, cluster)
        is_replaced = warn_of_successor(session, cluster)
        warn_of_newer_copy(session)
        try:
            with wait_indicator() as wait:
                report = inspect_here_or_in_stack(session.services, cluster, wait=wait)
        except HoldfastError as error:
            if is_replaced:
                error.hint = "To see how to take the cluster back instead: holdfast status"
            raise
        if is_replaced:
            report = _without_cure(report)
    print_result({"members": report}, lambda: member_view(report, verbose=verbose), as_json=session.as_json)


def _without_cure(report: "MemberReport") -> "MemberReport":
    """The cure of a replaced folder would start the old machines, or restore an outdated state."""
    if report.verdict is None:
        return report
    verdict = report.verdict.model_copy(update={"advice": "", "commands": (), "assisted": None})
    return report.model_copy(update={"verdict": verdict})


def _inspect_over_ssh(session: Session, hosts: list[str], options: tuple[str, ...]) -> "MemberReport":
    from holdfast.cli.clusters.check_view import wait_indicator
    from holdfast.fleet.registry.unregistered import detect_cluster, detection_command, inspect_unregistered
    from holdfast.runtime.wiring.without_stack import stackless_services

    ask = session.ask_hidden if session.is_interactive() else None
    with stackless_services(hosts, options) as services:
        outputs = services.ssh.log_in(hosts, detection_command(), may_prompt=can_prompt(), ask_password=ask)
        cluster = detect_cluster(outputs, services.ssh.with_password)
        services.ssh.targets = {name: login.target for name, login in cluster.logins.items()}
        with wait_indicator() as wait:
            find_lost = partial(_lost_clusters, session) if session.options.data else None
            report = inspect_unregistered(cast("Services", services), cluster, options, wait=wait, find_lost=find_lost)
    if _has_unread_folder(session):
        print_note(_BACKUPS_UNUSED)
    return report


def _has_unread_folder(session: Session) -> bool:
    """The folder is opened only for blank machines. One that is missing or unusable has no backups to point to."""
    from holdfast.errors import HoldfastError
    from holdfast.runtime.workstation.folder_checks import is_missing

    if not session.options.data or session.has_open_folder:
        return False
    try:
        return not is_missing(session.folder_path)
    except HoldfastError:
        return False


def _lost_clusters(session: Session, driver: str) -> "list[LostCluster]":
    """A diagnosis creates no data folder, and works without a sound one."""
    from holdfast.errors import HoldfastError
    from holdfast.fleet.registry.lost_clusters import find_lost_clusters
    from holdfast.runtime.workstation.folder_checks import is_missing

    try:
        return [] if is_missing(session.folder_path) else find_lost_clusters(session.services, driver)
    except HoldfastError as error:
        print_note(f"warning: cannot read the data folder's clusters: {error}")
        return []


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def replace(
    context: typer.Context,
    cluster: ClusterArgument,
    node: Annotated[str, typer.Argument(metavar="NODE", help="Node whose member is lost.")],
    allow: AllowOption = None,
    wait: WaitOption = False,
    dry_run: DryRunOption = False,
) -> None:
    """Replace a node's lost etcd member with a new, empty one.

    Nothing changes until the plan is approved. Refused if the cluster could lose its quorum.
    """
    from holdfast.restore.commands import change_request

    session = session_of(context)
    request = change_request(cluster=cluster, replace=node, allow=override_codes(allow))
    start_run(session, request, wait=wait, dry_run=dry_run)
