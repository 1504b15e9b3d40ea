"""`holdfast member`: show etcd members and replace a lost one."""

import secrets
from typing import Annotated

import typer

from holdfast.cli.clusters.cluster import ClusterArgument
from holdfast.cli.context import session_of
from holdfast.cli.dry_run_option import DryRunOption
from holdfast.cli.ids import resolve_cluster
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import print_result
from holdfast.cli.restores.restore import AllowOption, WaitOption, override_codes, start_run

app = typer.Typer(help="Show and replace etcd members.", no_args_is_help=True)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def status(context: typer.Context, cluster: ClusterArgument) -> None:
    """Check the nodes and etcd members, name the cause of an outage, and show the cure that loses least."""
    from holdfast.cli.clusters.check_view import wait_indicator
    from holdfast.cli.restores.member_view import member_view
    from holdfast.engine.nodes.members import inspect_members

    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    spec = session.services.clusters.get(cluster)
    with wait_indicator() as wait:
        report = inspect_members(session.services, spec, f"members-{secrets.token_hex(6)}", wait=wait)
    print_result({"members": report}, lambda: member_view(report), as_json=session.as_json)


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
    from holdfast.engine.restore.commands import change_request

    session = session_of(context)
    request = change_request(cluster=cluster, replace=node, allow=override_codes(allow))
    start_run(session, request, wait=wait, dry_run=dry_run)
