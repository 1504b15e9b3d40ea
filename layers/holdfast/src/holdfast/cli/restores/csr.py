"""`holdfast csr`: list and approve pending kubelet certificate requests."""

import secrets
from typing import Annotated

import typer

from holdfast.cli.clusters.cluster import ClusterArgument
from holdfast.cli.context import session_of
from holdfast.cli.dry_run_option import DryRunOption
from holdfast.cli.ids import resolve_cluster
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import print_result
from holdfast.cli.restores.restore import WaitOption, start_run

app = typer.Typer(help="Approve kubelet certificate requests (OpenShift).", no_args_is_help=True)

NodeOption = Annotated[
    list[str] | None,
    typer.Option(
        "--node",
        metavar="NODE",
        help="Name of a new node that may join the cluster; repeatable.",
    ),
]


@app.command("list", epilog=GLOBAL_OPTIONS_HELP)
def list_(context: typer.Context, cluster: ClusterArgument, node: NodeOption = None) -> None:
    """List pending certificate requests, and which of them would be approved."""
    from holdfast.cli.clusters.check_view import wait_indicator
    from holdfast.cli.restores.csr_view import csr_view
    from holdfast.restore.execution.csrs import inspect_csrs

    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    spec = session.services.clusters.get(cluster)
    new_nodes = frozenset(node or ())
    with wait_indicator() as wait:
        report = inspect_csrs(
            session.services, spec, f"csrs-{secrets.token_hex(6)}", expected_nodes=new_nodes, wait=wait
        )
    print_result({"csrs": report}, lambda: csr_view(cluster, report, new_nodes), as_json=session.as_json)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def approve(
    context: typer.Context,
    cluster: ClusterArgument,
    node: NodeOption = None,
    wait: WaitOption = False,
    dry_run: DryRunOption = False,
) -> None:
    """Approve the pending certificate requests that pass every check.

    Requests for client certificates are approved first, then those for serving certificates. Nothing changes until the
    run's plan is approved.
    """
    from holdfast.restore.commands import change_request
    from holdfast.restore.execution.csrs import require_csr_support

    session = session_of(context)
    request = change_request(cluster=cluster, csrs=True, nodes=tuple(node or ()))
    require_csr_support(session.services.clusters.get(cluster))
    start_run(session, request, wait=wait, dry_run=dry_run)
