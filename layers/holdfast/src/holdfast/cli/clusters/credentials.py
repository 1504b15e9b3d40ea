"""`holdfast credentials`: store clusters' certificates and kubeconfigs in Secrets Manager."""

import shlex
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.clusters.root_shell import IdentityOption, SshConfigOption, run_over_ssh
from holdfast.cli.clusters.service_account import AdminKubeconfig, KubeContextOption
from holdfast.cli.context import Session, session_of
from holdfast.cli.dry_run_option import NOTHING_CHANGED, DryRunOption
from holdfast.cli.duration_option import duration_parser
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import print_result
from holdfast.common.text.figures import moment

if TYPE_CHECKING:
    from holdfast.adapters.credentials.writer import SecretWriter
    from holdfast.fleet.registry.admin_kubeconfig import StoredKubeconfig
    from holdfast.fleet.registry.etcd_client import StoredCertificate

app = typer.Typer(help="Store cluster certificates and kubeconfigs.", no_args_is_help=True)

ClusterArgument = Annotated[
    str, typer.Argument(metavar="ID", help="Cluster id; the cluster need not be registered yet.")
]
DaysOption = Annotated[
    int, typer.Option(metavar="N", parser=duration_parser("d", 3650), help="Days until a new certificate expires.")
]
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
    ssh_config: SshConfigOption = None,
    identity: IdentityOption = None,
    days: DaysOption = DEFAULT_VALIDITY_DAYS,
    namespace: Annotated[
        str,
        typer.Option("--namespace", metavar="NAME", help="Namespace of etcd's pods, for GKE user clusters."),
    ] = "",
    replace: ReplaceOption = False,
    dry_run: DryRunOption = False,
) -> None:
    """Create and store an etcd client certificate.

    The certificate is issued on a control-plane node and stored as a secret. A dry run does not connect to the
    node, because an issued certificate cannot be revoked.
    """
    from holdfast.fleet.registry.etcd_client import certificate_script, store_certificate

    session = session_of(context)
    writer, name = _certificate_secret(session, cluster, replace=replace, dry_run=dry_run)
    if dry_run:
        change = "replaced" if writer.exists(name) else "created"
        print_result(
            {"stored": {"cluster_id": cluster, "secret": name, "change": change}, "dry_run": True},
            lambda: [f"secret {name} would be {change}, with a certificate from {host}", NOTHING_CHANGED],
            as_json=session.as_json,
        )
        return
    data = run_over_ssh(certificate_script(days, namespace), host, config=ssh_config, identity=identity)
    stored = store_certificate(writer, cluster, name, data, replace=replace, now=session.services.clock)
    _print_stored(session, stored, _view(stored), dry_run=False)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def script(context: typer.Context, days: DaysOption = DEFAULT_VALIDITY_DAYS) -> None:
    """Print the script that creates an etcd client certificate.

    Run it as root on a control-plane node, and pipe its output into `holdfast credentials put`.
    """
    from holdfast.fleet.registry.etcd_client import certificate_script

    text = certificate_script(days)
    if session_of(context).as_json:
        print_result({"script": text}, lambda: (), as_json=True)
    else:
        sys.stdout.write(text)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def put(
    context: typer.Context, cluster: ClusterArgument, replace: ReplaceOption = False, dry_run: DryRunOption = False
) -> None:
    """Store an etcd client certificate from standard input.

    Takes the output of `holdfast credentials script`, or JSON with ca, cert and key.
    """
    from holdfast.fleet.registry.etcd_client import MAX_SECRET_BYTES, store_certificate

    session = session_of(context)
    if session.is_interactive():
        raise typer.BadParameter("pipe a certificate in: holdfast credentials put ID < etcd.json", ctx=context)
    writer, name = _certificate_secret(session, cluster, replace=replace, dry_run=dry_run)
    data = sys.stdin.buffer.read(MAX_SECRET_BYTES + 1)
    stored = store_certificate(writer, cluster, name, data, replace=replace, now=session.services.clock)
    _print_stored(session, stored, _view(stored), dry_run=dry_run)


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
    ssh_config: SshConfigOption = None,
    identity: IdentityOption = None,
    file: Annotated[
        str, typer.Option("--file", metavar="PATH", help="Path of the kubeconfig on the host (default: detected).")
    ] = "",
    server: Annotated[
        str, typer.Option("--server", metavar="URL", help="API server address (default: the one in the kubeconfig).")
    ] = "",
    replace: ReplaceOption = False,
    dry_run: DryRunOption = False,
    admin: Annotated[
        Path | None,
        typer.Option(
            "--admin", metavar="FILE", help="Use this kubeconfig to create a token for object restores, for 24 hours."
        ),
    ] = None,
    kube_context: KubeContextOption = "",
) -> None:
    """Store a cluster's admin kubeconfig.

    Without --ssh or --admin, the kubeconfig is read from standard input. Run this command again after a restore that
    includes certificates.
    """
    from holdfast.adapters.credentials.kubeconfig import build_kubeconfig
    from holdfast.fleet.registry.admin_kubeconfig import (
        kubeconfig_script,
        refuse_other_cluster,
        secret_name,
        store_kubeconfig,
    )
    from holdfast.fleet.registry.etcd_client import MAX_SECRET_BYTES, refuse_existing

    session = session_of(context)
    if (admin and host) or (kube_context and not admin):
        raise typer.BadParameter("--admin cannot be combined with --ssh, and --kube-context needs --admin", ctx=context)
    if not (host or admin) and session.is_interactive():
        raise typer.BadParameter("pass --ssh HOST or --admin FILE, or pipe a kubeconfig in", ctx=context)
    if file and not (host and file.startswith("/")):
        raise typer.BadParameter("--file must be an absolute path, and needs --ssh", ctx=context)
    writer = _writer(session, dry_run=dry_run)
    name = secret_name(session.services.clusters, cluster)
    refuse_existing(writer, name, replace=replace)
    if host:
        data = run_over_ssh(kubeconfig_script(cluster, file), host, config=ssh_config, identity=identity)
    elif admin:
        config = AdminKubeconfig(admin, kube_context)
        if not server:
            refuse_other_cluster(session.services, cluster, config.endpoint)
        access = config.restore_access(session, dry_run=dry_run)
        data = build_kubeconfig(cluster, access).get_secret_value().encode()
    else:
        data = sys.stdin.buffer.read(MAX_SECRET_BYTES + 1)
    stored = store_kubeconfig(writer, cluster, name, data, server=server, replace=replace)
    _print_stored(session, stored, _kubeconfig_view(session, stored, is_account=bool(admin)), dry_run=dry_run)


def _kubeconfig_view(session: Session, stored: "StoredKubeconfig", *, is_account: bool) -> Iterator[str]:
    validity = f", valid until {moment(stored.not_after)}" if stored.not_after else ""
    yield f"secret {stored.secret} {stored.change}: {stored.server}{validity}"
    if is_account:
        yield "The token belongs to holdfast-system/holdfast-restore, a cluster admin, and lasts at most 24 hours."
    if session.options.data:
        path = session.folder.services.secret_path(stored.secret)
        yield f"To use it with kubectl, pass: --kubeconfig {shlex.quote(str(path))}"
        return
    yield "To use it with kubectl, save it to a file that only you can read:"
    yield f"  aws secretsmanager get-secret-value --secret-id {stored.secret} --query SecretString --output text"


def _writer(session: Session, *, dry_run: bool) -> "SecretWriter":
    from holdfast.adapters.credentials.writer import DryRunWriter

    session.creates_folder = not dry_run
    writer = session.secret_writer()
    return DryRunWriter(writer) if dry_run else writer


def _certificate_secret(session: Session, cluster: str, *, replace: bool, dry_run: bool) -> "tuple[SecretWriter, str]":
    """Return the writer and the name of the secret. Raises RefusedError `secret_exists`."""
    from holdfast.fleet.registry.etcd_client import refuse_existing, secret_name

    writer, name = _writer(session, dry_run=dry_run), secret_name(session.services.clusters, cluster)
    refuse_existing(writer, name, replace=replace)
    return writer, name


def _print_stored(
    session: Session, stored: "StoredCertificate | StoredKubeconfig", lines: Iterator[str], *, dry_run: bool
) -> None:
    if dry_run:
        text = f"the input is well formed; secret {stored.secret} would be {stored.change}"
        print_result({"stored": stored, "dry_run": True}, lambda: [text, NOTHING_CHANGED], as_json=session.as_json)
    else:
        print_result({"stored": stored}, lambda: lines, as_json=session.as_json)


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
