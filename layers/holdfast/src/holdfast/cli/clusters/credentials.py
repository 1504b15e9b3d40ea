"""`holdfast credentials`: store clusters' certificates and kubeconfigs in Secrets Manager."""

import sys
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import Session, session_of
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import moment, print_result

if TYPE_CHECKING:
    from holdfast.engine.registry.admin_kubeconfig import StoredKubeconfig
    from holdfast.engine.registry.etcd_client import StoredCertificate

app = typer.Typer(help="Store cluster certificates and kubeconfigs.", no_args_is_help=True)

ClusterArgument = Annotated[
    str, typer.Argument(metavar="ID", help="Cluster id; the cluster need not be registered yet.")
]
DaysOption = Annotated[int, typer.Option(metavar="N", min=1, max=3650, help="Days until a new certificate expires.")]
ReplaceOption = Annotated[bool, typer.Option("--replace", help="Replace an existing secret.")]
DEFAULT_VALIDITY_DAYS = 365


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def etcd(
    context: typer.Context,
    cluster: ClusterArgument,
    host: Annotated[
        str,
        typer.Option(
            "--ssh", metavar="[USER@]HOST", help="Control-plane node, reached with your SSH configuration and sudo."
        ),
    ],
    days: DaysOption = DEFAULT_VALIDITY_DAYS,
    namespace: Annotated[
        str,
        typer.Option("--namespace", metavar="NAME", help="Namespace of etcd's pods, for GKE user clusters."),
    ] = "",
    replace: ReplaceOption = False,
) -> None:
    """Create and store an etcd client certificate.

    The certificate is issued on a control-plane node and stored in Secrets Manager.
    """
    from holdfast.cli.clusters.root_shell import run_over_ssh
    from holdfast.engine.registry.etcd_client import certificate_script

    _store(
        session_of(context), cluster, lambda: run_over_ssh(certificate_script(days, namespace), host), replace=replace
    )


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def script(context: typer.Context, days: DaysOption = DEFAULT_VALIDITY_DAYS) -> None:
    """Print the script that creates an etcd client certificate.

    Run it as root on a control-plane node, and pipe its output into `holdfast credentials put`.
    """
    from holdfast.engine.registry.etcd_client import certificate_script

    text = certificate_script(days)
    if session_of(context).as_json:
        print_result({"script": text}, lambda: (), as_json=True)
    else:
        sys.stdout.write(text)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def put(context: typer.Context, cluster: ClusterArgument, replace: ReplaceOption = False) -> None:
    """Store an etcd client certificate from standard input.

    Takes the output of `holdfast credentials script`, or JSON with ca, cert and key.
    """
    from holdfast.engine.registry.etcd_client import MAX_SECRET_BYTES

    session = session_of(context)
    if session.is_interactive():
        raise typer.BadParameter("pipe a certificate in: holdfast credentials put ID < etcd.json", ctx=context)
    _store(session, cluster, lambda: sys.stdin.buffer.read(MAX_SECRET_BYTES + 1), replace=replace)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def kubeconfig(
    context: typer.Context,
    cluster: ClusterArgument,
    host: Annotated[
        str,
        typer.Option(
            "--ssh",
            metavar="[USER@]HOST",
            help="Control-plane node or GKE admin workstation, reached with your SSH configuration.",
        ),
    ] = "",
    file: Annotated[
        str, typer.Option("--file", metavar="PATH", help="Path of the kubeconfig on the host (default: detected).")
    ] = "",
    server: Annotated[
        str, typer.Option("--server", metavar="URL", help="API server address (default: the one in the kubeconfig).")
    ] = "",
    replace: ReplaceOption = False,
) -> None:
    """Store a cluster's admin kubeconfig.

    Without --ssh, the kubeconfig is read from standard input. Run this command again after a restore that includes
    certificates.
    """
    from holdfast.cli.clusters.root_shell import run_over_ssh
    from holdfast.cli.connection import account_of
    from holdfast.engine.registry.admin_kubeconfig import kubeconfig_script, secret_name, store_kubeconfig
    from holdfast.engine.registry.etcd_client import MAX_SECRET_BYTES, refuse_existing

    session = session_of(context)
    if not host and session.is_interactive():
        raise typer.BadParameter("pass --ssh HOST, or pipe a kubeconfig in", ctx=context)
    if file and not (host and file.startswith("/")):
        raise typer.BadParameter("--file must be an absolute path, and needs --ssh", ctx=context)
    writer = account_of(session.options).secrets(session.options.stack)
    name = secret_name(session.services.clusters, cluster)
    refuse_existing(writer, name, replace=replace)
    data = run_over_ssh(kubeconfig_script(cluster, file), host) if host else sys.stdin.buffer.read(MAX_SECRET_BYTES + 1)
    stored = store_kubeconfig(writer, cluster, name, data, server=server, replace=replace)
    print_result({"stored": stored}, lambda: _kubeconfig_view(stored), as_json=session.as_json)


def _kubeconfig_view(stored: "StoredKubeconfig") -> Iterator[str]:
    validity = f", valid until {moment(stored.not_after)}" if stored.not_after else ""
    yield f"secret {stored.secret} {stored.change}: {stored.server}{validity}"
    yield "To use it with kubectl, save it to a file that only you can read:"
    yield f"  aws secretsmanager get-secret-value --secret-id {stored.secret} --query SecretString --output text"


def _store(session: Session, cluster: str, read: Callable[[], bytes], *, replace: bool) -> None:
    from holdfast.cli.connection import account_of
    from holdfast.engine.registry.etcd_client import refuse_existing, secret_name, store_certificate

    writer = account_of(session.options).secrets(session.options.stack)
    name = secret_name(session.services.clusters, cluster)
    refuse_existing(writer, name, replace=replace)
    stored = store_certificate(writer, cluster, name, read(), replace=replace, now=session.services.clock)
    print_result({"stored": stored}, lambda: _view(stored), as_json=session.as_json)


def _view(stored: "StoredCertificate") -> Iterator[str]:
    yield f"secret {stored.secret} {stored.change}: {stored.subject}, valid until {moment(stored.not_after)}"
    if stored.source.startswith("kube-etcd-certs"):
        yield f"This is etcd's own certificate, from the Secret {stored.source}."
    elif stored.source not in ("issued", "given"):
        yield (
            f"This is the node's own certificate {stored.source}. "
            "A new one could not be issued, because the node lacks etcd's CA key or openssl."
        )
    yield f"To use it, set `credentials: {stored.secret}` in the cluster file."
