"""`holdfast backup`: take, list, verify and download backups."""

import secrets
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.backups import adopt_command, backup_catalog, backup_holds, import_command
from holdfast.cli.clusters.cluster import ClusterArgument
from holdfast.cli.context import Session, session_of
from holdfast.cli.ids import GroupOption, resolve_backup, resolve_cluster
from holdfast.cli.options import GLOBAL_OPTIONS_HELP
from holdfast.cli.output.render import console, key_value_table, print_note, print_result
from holdfast.cli.point_backup import BackupOrPoint, split_arguments, stored_backup, target_of
from holdfast.cli.target_options import AllowUnsignedMergeOption, AtOption, BeforeDeletionOption, RevisionOption
from holdfast.common.text.figures import human_bytes, human_seconds
from holdfast.common.text.listing import describe_gaps
from holdfast.errors import PermanentError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from rich.console import RenderableType

    from holdfast.catalogue.bundle_checks import BundleCheck
    from holdfast.catalogue.details import UncheckedParts
    from holdfast.catalogue.signing import SignedManifest
    from holdfast.models.backup import Manifest, VerificationReport
    from holdfast.models.run import StartedRun

app = typer.Typer(help="Take, list, verify and download backups.", no_args_is_help=True)

BackupArgument = Annotated[
    str,
    typer.Argument(
        metavar="BACKUP",
        help='Backup name or id (or its prefix or last 6 characters), or "latest" for the newest good backup.',
    ),
]


ConcurrencyOption = Annotated[
    int | None,
    typer.Option("--at-once", metavar="N", min=1, help="Number of backups to run at the same time (default: 5)."),
]


@app.command("run", epilog=GLOBAL_OPTIONS_HELP)
def run_backup(
    context: typer.Context,
    clusters: Annotated[
        list[str] | None, typer.Argument(metavar="ID", help="Cluster ids; required unless you pass --group.")
    ] = None,
    group: GroupOption = None,
    at_once: ConcurrencyOption = None,
    wait: Annotated[bool, typer.Option("--wait", help="Show progress until the run ends.")] = False,
    force: Annotated[
        bool,
        typer.Option(
            "--force",
            help="Back up even during an OpenShift rollout. The backup may be inconsistent and is never verified.",
        ),
    ] = False,
    name: import_command.NameOption = None,
) -> None:
    """Start a backup of one or more clusters.

    With --group, --at-once defaults to 1, so the backups run one at a time. With --wait, the exit code is 1
    if a backup failed, and 3 if one was refused. The backup of a single cluster then waits for one that is in progress.

    With a data folder, the command ends when its backups have, and Ctrl-C stops them. On AWS, it does not: stop the
    Step Functions execution that is named after the run. To stop scheduled backups, set schedule.paused in the cluster
    file.
    """
    from holdfast.backup.fleet_backup import clusters_in_group
    from holdfast.backup.start_backup import start_manual
    from holdfast.runs.audit.recording import caller

    session = session_of(context)
    if bool(clusters) == bool(group):
        context.fail("pass either cluster ids or --group")
    cluster_ids = clusters_in_group(session.services, group) if group else tuple(clusters or ())
    if group or len(cluster_ids) > 1:
        if force or name is not None:
            context.fail(f"{'--force' if force else '--name'} takes a single cluster")
        _run_many(session, cluster_ids, at_once or (1 if group else None), wait=wait)
        return
    cluster, requester = cluster_ids[0], caller(session.services)

    def start() -> "StartedRun":
        return start_manual(
            session.services, cluster, secrets.token_hex(8), force=force, requester=requester, name=name
        )

    if wait or session.always_follows:
        _back_up_in_turn(session, cluster, start)
        return
    started = start()
    print_result(
        {"started": started},
        lambda: [f"run {started.run_id} has started; to follow it: holdfast run watch {started.run_id}"],
        as_json=session.as_json,
    )


def _back_up_in_turn(session: Session, cluster: str, start: "Callable[[], StartedRun]") -> None:
    """Wait for other backups, also for one that starts at the same moment and gets the lease."""
    from holdfast.cli.backups.run_commands import exit_with_result, follow_backup
    from holdfast.runs.following import POLL_S, running_backup

    while True:
        if other := running_backup(session.services, cluster):
            print_note(f"waiting for the backup that is in progress: {other}")
            while running_backup(session.services, cluster):
                session.sleep(POLL_S)
        record = follow_backup(session, cluster, start().run_id, just_started=True)
        error = record.outcome.error if record.outcome else None
        if not (error and error.code == "lease_held" and running_backup(session.services, cluster)):
            break
    exit_with_result(session, record)


@app.command("all", epilog=GLOBAL_OPTIONS_HELP)
def run_all(
    context: typer.Context,
    at_once: ConcurrencyOption = None,
    wait: Annotated[bool, typer.Option("--wait", help="Wait for all backups, and report each as it ends.")] = False,
) -> None:
    """Start a backup of every registered cluster.

    With --wait, the exit code is 1 if a backup failed, and 3 if one was refused.
    """
    _run_many(session_of(context), (), at_once, wait=wait)


def _run_many(session: Session, clusters: "Sequence[str]", concurrency: int | None, *, wait: bool) -> None:
    from holdfast.backup.fleet_backup import start_fleet
    from holdfast.cli.backups.fleet import show_started, watch_fleet
    from holdfast.cli.clusters.lost import warn_of_lost

    fleet = start_fleet(session.services, clusters, secrets.token_hex(8), concurrency=concurrency)
    if not clusters:
        warn_of_lost(session.services)
    if wait:
        watch_fleet(session, fleet.fleet_id)
    else:
        show_started(session, fleet)


app.command("adopt", epilog=GLOBAL_OPTIONS_HELP)(adopt_command.adopt)
app.command("import", epilog=GLOBAL_OPTIONS_HELP)(import_command.import_backup)
app.command("list", epilog=GLOBAL_OPTIONS_HELP)(backup_catalog.list_cluster_backups)
app.command("recent", epilog=GLOBAL_OPTIONS_HELP)(backup_catalog.recent_backups)
app.command("index", epilog=GLOBAL_OPTIONS_HELP)(backup_catalog.index_backups)
app.command("hold", epilog=GLOBAL_OPTIONS_HELP)(backup_holds.hold_backup)
app.command("unhold", epilog=GLOBAL_OPTIONS_HELP)(backup_holds.unhold_backup)


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def show(context: typer.Context, cluster: ClusterArgument, backup: BackupArgument) -> None:
    """Show a backup: its source, contents, verification, holds and locks."""
    from holdfast.catalogue.details import load_details
    from holdfast.cli.backups.backup_details import details

    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    info = load_details(session.services, cluster, resolve_backup(session, cluster, backup))
    print_result(
        {
            "manifest": info.manifest,
            "signature": info.signature,
            "copy": info.copy,
            "verification": info.verification,
            "damage": info.damage,
            "failed_drill": info.failed_drill,
            "doubts": info.doubts,
            "hold": info.hold,
            "locks": backup_holds.locks_as_json(info.locks),
        },
        lambda: details(info),
        as_json=session.as_json,
    )


@app.command(epilog=GLOBAL_OPTIONS_HELP)
def verify(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: BackupArgument,
    work_dir: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR",
            exists=True,
            file_okay=False,
            help="Directory with space for the decompressed database (default: $TMPDIR).",
        ),
    ] = None,
    record: Annotated[bool, typer.Option("--record/--no-record", help="Store the result with the backup.")] = True,
) -> None:
    """Download a backup and fully verify it on this machine.

    Here, "latest" is the newest verified backup, even if it is suspicious. Exit code 1 if its snapshot or a secrets
    bundle is damaged.
    """
    import tempfile
    from contextlib import nullcontext
    from dataclasses import asdict

    from holdfast.backup.verification import verify_and_record, verify_backup
    from holdfast.catalogue.bundle_checks import check_bundles, read_bundles
    from holdfast.catalogue.catalog import load_manifest
    from holdfast.catalogue.damage import reporting_damage
    from holdfast.catalogue.details import unchecked_parts
    from holdfast.cli.backups.backup_details import SIGNATURE_LABELS
    from holdfast.cli.backups.live import byte_bar

    session = session_of(context)
    cluster = cluster if record else resolve_cluster(session, cluster)
    owner = session.services.folder.store_owner if session.services.folder else None
    unstored = ""
    if record and owner and owner.refusal(cluster):
        record, unstored = False, f"note: the result is not stored, because {cluster} belongs to another data folder"
    backup = resolve_backup(session, cluster, backup, newest=True)
    with reporting_damage(session.services, cluster, backup, "verification") if record else nullcontext():
        manifest, _ = load_manifest(session.services.reader, cluster, backup)
    with byte_bar(console(stderr=True), "verifying", manifest.snapshot.size) as progress:
        services, folder = session.services, work_dir or Path(tempfile.gettempdir())
        if record:
            try:
                report = verify_and_record(services, cluster, backup, work_dir=folder, progress=progress)
            except PermanentError as error:
                if error.code != "storage_access_denied":
                    raise
                record = False
                unstored = "note: the result is not stored, because you may not write to the bucket"
        if not record:
            report = verify_backup(
                services.reader,
                cluster,
                backup,
                signing=services.signing,
                work_dir=folder,
                clock=services.clock,
                progress=progress,
            )
    if unstored:
        print_note(unstored)
    bundles = (
        check_bundles(services, manifest, "verification") if record else read_bundles(services.secrets_reader, manifest)
    )
    rest = unchecked_parts(services, manifest, bundles)
    print_result(
        {"verification": report, **asdict(rest)},
        lambda: [
            _verified_line(manifest, report, rest),
            f"signature {SIGNATURE_LABELS[report.signature]}",
            *_caveats(manifest, rest, bundles),
        ],
        as_json=session.as_json,
    )
    if bundles.damaged:
        raise typer.Exit(1)


def _caveats(manifest: "Manifest", rest: "UncheckedParts", bundles: "BundleCheck") -> "Iterator[str]":
    cluster = manifest.cluster_id
    if rest.unchecked_bundles:
        drill = f"A drill checks bundles: holdfast drill run {cluster} {manifest.backup_id} --wait"
        hint = next((error.hint for error in bundles.unread.values() if error.code == "recovery_key_missing"), drill)
        yield f"not checked: the secrets bundle of {', '.join(rest.unchecked_bundles)}. {hint}"
    for node in rest.lost_bundles:
        yield f"warning: the secrets bundle of {node} is damaged or gone, so a restore needs another backup's files"
    if rest.failed_drill:
        yield f"warning: this backup failed its last drill: holdfast drill show {cluster} {rest.failed_drill}"


def _verified_line(manifest: "Manifest", report: "VerificationReport", rest: "UncheckedParts") -> str:
    database = report.database
    verdict = "only the snapshot is sound" if rest.lost_bundles or rest.failed_drill else "sound"
    return (
        f"{verdict}: {manifest.backup_id}, {human_bytes(manifest.snapshot.raw_size)} read and checked"
        f" in {human_seconds(report.seconds)}: revision {database.head.revision}, {database.live_keys} keys"
    )


@app.command("download", epilog=GLOBAL_OPTIONS_HELP)
def download_backup(
    context: typer.Context,
    cluster: ClusterArgument,
    backup: BackupOrPoint = None,
    directory: Annotated[
        Path | None, typer.Argument(metavar="DIR", help="Directory for snapshot.db and manifest.json.")
    ] = None,
    new_hosts: Annotated[
        bool,
        typer.Option("--new-hosts", help="Also download what RKE1 needs to restore on new hosts."),
    ] = False,
    at: AtOption = None,
    revision: RevisionOption = None,
    before_deletion: BeforeDeletionOption = None,
    allow: AllowUnsignedMergeOption = None,
) -> None:
    """Download, decompress and check a backup, for use with `etcdutl snapshot restore`."""
    from holdfast.backup.download import download, refuse_existing
    from holdfast.catalogue.catalog import load_manifest
    from holdfast.cli.backups.live import byte_bar
    from holdfast.restore.execution.new_hosts import (
        files_for_new_hosts,
        next_commands,
        put_files,
        refuse_existing_files,
    )

    target = target_of(context, at, revision, before_deletion)
    source, rest = split_arguments(context, target, backup, str(directory) if directory else None, at_most=1)
    if not rest:
        context.fail("Missing argument 'DIR'.")
    directory = Path(rest[0])
    refuse_existing(directory)
    session = session_of(context)
    cluster = resolve_cluster(session, cluster)
    backup = stored_backup(session, cluster, source, allow=allow)
    manifest, _ = load_manifest(session.services.reader, cluster, backup)
    host_files = files_for_new_hosts(session.services, manifest) if new_hosts else {}
    refuse_existing_files(directory, host_files)
    with byte_bar(console(stderr=True), "downloading", manifest.snapshot.size) as progress:
        path, signed = download(session.services, cluster, backup, directory, progress)
    files = put_files(directory, host_files)
    commands = next_commands(session.services, manifest, str(directory)) if new_hosts else ()
    print_result(
        {
            "path": str(path),
            "manifest": signed.manifest,
            "signature": signed.signature,
            "files": [str(each) for each in files],
            "commands": commands,
        },
        lambda: [key_value_table((*_download_facts(path, signed), *_new_host_facts(files, commands)))],
        as_json=session.as_json,
    )


def _new_host_facts(files: "Sequence[Path]", commands: "Sequence[str]") -> "Iterator[tuple[str, str]]":
    for path in files:
        yield "file", f"{path} (mode 0600: contains private keys of the cluster)"
    for command in commands:
        yield "next", command


def _download_facts(path: Path, signed: "SignedManifest") -> "Iterator[tuple[str, str]]":
    from holdfast.backup.download import CONVERTED
    from holdfast.cli.backups.backup_details import SIGNATURE_LABELS

    manifest = signed.manifest
    contents = "objects only, with encrypted Secrets" if manifest.listing else "contains every Secret"
    yield "file", f"{path} ({human_bytes(manifest.snapshot.raw_size)}, mode 0600: {contents})"
    yield "sha256", manifest.snapshot.sha256
    yield "signature", SIGNATURE_LABELS[signed.signature]
    if manifest.snapshot.sqlite:
        path = path.with_name(CONVERTED)
        yield "converted", f"{path} (mode 0600: the same objects as an etcd snapshot; restores need the SQLite file)"
    yield "inspect", f"holdfast snapshot inspect {path}"
    for bundle in manifest.bundles:
        files = "the key for the Secrets" if manifest.listing else f"files of {bundle.node}, including private keys"
        yield "not included", f"{bundle.key} in the secrets bucket: {files}"
    if manifest.listing and manifest.listing.gaps:
        yield "not listed", describe_gaps(manifest.listing.gaps)


@app.command("signing-key", epilog=GLOBAL_OPTIONS_HELP)
def signing_key(context: typer.Context) -> None:
    """Print the public key that verifies the signatures of backups.

    Keep a copy of the key where nobody with write access to the bucket can change it.
    """
    from holdfast.catalogue.signing import public_key_info

    session = session_of(context)
    key = public_key_info(session.services.signing)
    print_result({"signing_key": key}, lambda: [_verbatim(key.public_key)], as_json=session.as_json)


def _verbatim(text: str) -> "RenderableType":
    from rich.text import Text

    return Text(text.rstrip("\n"))
