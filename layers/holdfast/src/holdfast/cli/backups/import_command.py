"""`holdfast backup import`: create a backup from a snapshot file on this machine."""

import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.clusters.cluster import ClusterArgument
from holdfast.cli.context import session_of
from holdfast.cli.output.render import console, echo, print_result
from holdfast.common.text.figures import human_bytes, moment

if TYPE_CHECKING:
    from holdfast.backup.importing import CheckedFile
    from holdfast.cli.context import Session

NameOption = Annotated[
    str | None,
    typer.Option("--name", metavar="NAME", help="Name to use in place of the backup's id, such as before-upgrade."),
]


def import_backup(
    context: typer.Context,
    cluster: ClusterArgument,
    file: Annotated[
        Path,
        typer.Argument(
            metavar="FILE",
            readable=False,
            help="Snapshot file, or a folder or archive with a snapshot or a stopped member's data, and their keys.",
        ),
    ],
    companion: Annotated[
        Path | None,
        typer.Option(
            "--with",
            metavar="PATH",
            readable=False,
            help="Keys that are not in FILE: a PKI folder, token file, rke state file or OpenShift's archive.",
        ),
    ] = None,
    name: NameOption = None,
    taken_at: Annotated[
        str | None,
        typer.Option(metavar="TIME", help="When the snapshot was taken (default: from its contents or its name)."),
    ] = None,
    force: Annotated[
        bool, typer.Option("--force", help="Import it even if its cluster or its time is in doubt.")
    ] = False,
    wait: Annotated[bool, typer.Option("--wait", help="Show progress until the run ends.")] = False,
    new_keys: Annotated[
        bool, typer.Option("--new-keys", help="Create keys for a kubeadm cluster whose own are lost for good.")
    ] = False,
) -> None:
    """Create a backup from a snapshot file.

    Works even if the cluster is down. The file is checked before anything is stored, and the backup is signed and
    verified like any other.
    """
    from holdfast.backup.importing import check_file, start_import
    from holdfast.cli.backups.live import byte_bar
    from holdfast.cli.backups.run_commands import watch_backup
    from holdfast.common.times import parse_time
    from holdfast.runs.audit.recording import caller, record_manual_run

    session, screen = session_of(context), console(stderr=True)
    services = session.services
    stated = None if taken_at is None else parse_time(taken_at, now=services.clock(), zone=None)
    with check_file(
        services, cluster, file, companion=companion, name=name, taken_at=stated, force=force, new_keys=new_keys
    ) as checked:
        for line in () if session.as_json else _describe(checked, with_warnings=not wait):
            echo(screen, line)
        with byte_bar(screen, "uploading", checked.upload.raw_size) as progress:
            started = start_import(services, checked, secrets.token_hex(8), progress=progress)
    if requester := caller(services):
        record_manual_run(services, cluster, started.run_id, requester)
    if wait:
        try:
            watch_backup(session, cluster, started.run_id, just_started=True)
        except typer.Exit as end:
            if end.exit_code == 0 and not session.as_json:
                _show_next_step(session, cluster)
            raise
    print_result(
        {
            "started": started,
            "backup_id": checked.backup_id,
            "upload": checked.upload.model_copy(update={"surveys": ()}),
            "kept": checked.kept,
            "left_out": checked.left_out,
        },
        lambda: [f"run {started.run_id} has started; to follow it: holdfast run watch {started.run_id}"],
        as_json=session.as_json,
    )


def _show_next_step(session: "Session", cluster: str) -> None:
    """Someone whose only backups are imports has probably come to restore one, so diagnose the cluster."""
    from holdfast.catalogue.catalog import list_backups
    from holdfast.cli.clusters.check_view import wait_indicator
    from holdfast.cli.restores.member_view import cure_lines
    from holdfast.errors import HoldfastError
    from holdfast.restore.diagnosis.members import inspect_here_or_in_stack

    services = session.services
    try:
        has_own = any(each.is_witness and not each.emergency for each in list_backups(services.reader, cluster))
        if has_own or not services.clusters.get(cluster).transport.can_restore:
            return
        with wait_indicator() as wait:
            verdict = inspect_here_or_in_stack(services, cluster, wait=wait).verdict
    except HoldfastError:  # the import has succeeded, and that command reports the error
        echo(console(), f"To check the cluster and get its restore command: holdfast member status {cluster}")
        return
    for line in ("", f"{cluster}: {verdict.summary}", *cure_lines(verdict)) if verdict and verdict.commands else ():
        echo(console(), line)


def _describe(file: "CheckedFile", *, with_warnings: bool) -> Iterator[str]:
    from holdfast.backup.importing import summarize_names
    from holdfast.catalogue.rules.retention import IMPORT_GRACE

    upload, database = file.upload, file.database
    yield f"{upload.file}: {human_bytes(upload.raw_size)}, revision {database.head.revision}, {database.live_keys} keys"
    yield f"taken {moment(upload.taken_at)}, according to {upload.dated_by}"
    if upload.surveys:
        machines = ", ".join(f"{each.node} ({', '.join(each.addresses)})" for each in upload.surveys)
        yield f"Kubernetes {upload.surveys[0].kubernetes_version}, with its control plane on {machines}"
    yield from ["created a new certificate authority and service account key"] if upload.has_new_keys else ()
    yield from [f"kept: {summarize_names(file.kept)}"] if file.kept else ()
    yield from (f"warning: {each}" for each in upload.warnings if with_warnings)
    if not file.is_compared:
        members = ", ".join(database.head.members) or "unknown"
        yield f"note: no backup confirms that this file is from {file.cluster_id}; its etcd members are {members}"
    yield (
        f"note: retention may remove the backup {IMPORT_GRACE.days} days from now; to keep it: "
        f"holdfast backup hold {file.cluster_id} {file.backup_id}"
    )
