"""`holdfast copy`: keep an encrypted copy of a data folder somewhere else."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.admin.copy_address import absolute, missing_keys, parse_address
from holdfast.cli.admin.recovery_keys import hand_over, set_up_recovery_keys
from holdfast.cli.context import Session, session_of
from holdfast.cli.errors import FAILED
from holdfast.cli.output.render import console, key_value_table, print_note, print_result
from holdfast.common.text.figures import human_bytes, minute, plural
from holdfast.common.text.name_lists import summarize
from holdfast.errors import HoldfastError, RefusedError

if TYPE_CHECKING:
    from rich.console import RenderableType

    from holdfast.models.folder_copy import CopyAddress
    from holdfast.runtime.encrypted_copy.health import CopyStatus
    from holdfast.runtime.encrypted_copy.sending import Result

_KEY_FILE = Path("~/holdfast-recovery-key.txt")


def copy(
    context: typer.Context,
    destination: Annotated[
        str | None,
        typer.Argument(metavar="DESTINATION", help="s3://BUCKET, with or without a folder, or a directory."),
    ] = None,
    endpoint: Annotated[
        str | None, typer.Option("--to-endpoint", metavar="URL", help="The bucket's S3 endpoint (default: AWS).")
    ] = None,
    profile: Annotated[
        str | None,
        typer.Option("--to-profile", metavar="NAME", help="AWS profile with its keys (default: the AWS_* variables)."),
    ] = None,
    region: Annotated[str | None, typer.Option("--to-region", metavar="REGION", help="Its region.")] = None,
    key_file: Annotated[
        Path | None,
        typer.Option(
            "--recovery-key",
            metavar="FILE",
            help=f"Create a recovery key here, in place of all earlier keys (default, the first time: {_KEY_FILE}).",
        ),
    ] = None,
    recipients: Annotated[
        list[str] | None,
        typer.Option("--recipient", metavar="KEY", help="Encrypt for your own age or SSH public key; repeatable."),
    ] = None,
    now: Annotated[bool, typer.Option("--now", help="Update the copy now.")] = False,
    verify: Annotated[bool, typer.Option("--verify", help="Read the whole copy back, and repair it.")] = False,
    match_folder: Annotated[
        bool, typer.Option("--match-folder", help="Also delete or replace what was lost or changed in the folder.")
    ] = False,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask before --match-folder deletes backups.")] = False,
    off: Annotated[bool, typer.Option("--off", help="Stop copying; the destination keeps its files.")] = False,
) -> None:
    """Keep an encrypted copy of a data folder in a bucket or a directory.

    With a destination, tests it and makes the first copy. Backups and the scheduler then keep it up to date, and
    `holdfast recover` brings it back. Without arguments, shows the copy. Exit code 1 if it needs attention.
    The recovery keys also protect the secrets in a cluster's own store, and can be set without a destination.
    """
    from holdfast.runtime.encrypted_copy.health import copy_status
    from holdfast.runtime.encrypted_copy.sending import Request, copy_lock, run_round
    from holdfast.runtime.encrypted_copy.settings import has_settings
    from holdfast.runtime.encrypted_copy.setup import current_settings

    session = session_of(context)
    if session.options.data is None:
        context.fail("pass --data FOLDER or set HOLDFAST_DATA; on AWS, use the buckets' replication")
    is_setup = bool(destination or key_file or recipients)
    runs_round = is_setup or now or verify or match_folder
    if destination is None and (endpoint or profile or region):
        context.fail("DESTINATION is missing: the --to-… options apply to its bucket")
    if match_folder and is_setup:
        context.fail("set the copy up first, and then pass --match-folder alone")
    if off and runs_round:
        context.fail("--off takes no destination and no other option")
    session.refuse_missing_folder()
    folder, result = session.folder, None
    if off:
        return _turn_off(session)
    if runs_round and destination is None and current_settings(folder) is None:
        if not is_setup or now or verify or has_settings(folder.root):
            context.fail("this folder has no copy yet: pass a DESTINATION")
        set_up_recovery_keys(session, key_file, recipients or ())
        runs_round = False
    if runs_round:
        with _waiting(session), copy_lock(folder), _copy_hints():
            if is_setup:
                _set_up(session, destination, (endpoint, region, profile), key_file, recipients or ())
            if match_folder:
                _confirm_deletion(session, is_confirmed=yes)
            with progress_bar("copying") as show:
                request = Request(
                    verifies_all=verify,
                    trusts_folder=match_folder,
                    is_setup=destination is not None,
                    on_progress=show,
                )
                result = run_round(folder, request)
    status = copy_status(folder)
    print_result({"copy": status, "round": result}, lambda: _view(status, result), as_json=session.as_json)
    if status and any(finding.level == "refuse" for finding in status.findings):
        raise typer.Exit(FAILED)
    return None


@contextmanager
def _waiting(session: Session) -> Iterator[None]:
    from holdfast.runtime.encrypted_copy.sending import copy_lock

    with copy_lock(session.folder, wait=False) as is_free:
        if not is_free:
            print_note("waiting for another process that is updating the copy")
    yield


@contextmanager
def _copy_hints() -> Iterator[None]:
    from holdfast.runtime.encrypted_copy.health import copy_hint

    try:
        yield
    except HoldfastError as error:
        raise type(error)(error.code, error.message, hint=copy_hint(error.code, error.hint)) from error


@contextmanager
def progress_bar(title: str) -> Iterator[Callable[[int, int], None]]:
    """Show a bar on a terminal. Yields a function to call with the bytes that are done, and the total."""
    from rich.progress import BarColumn, DownloadColumn, Progress, TextColumn, TransferSpeedColumn

    screen, columns = console(stderr=True), (TextColumn(title), BarColumn(), DownloadColumn(), TransferSpeedColumn())
    with Progress(*columns, console=screen, disable=not screen.is_terminal, transient=True) as progress:
        task = progress.add_task(title, total=None)
        yield lambda done, total: progress.update(task, completed=done, total=total)


def _set_up(
    session: Session,
    destination: str | None,
    store: tuple[str | None, str | None, str | None],
    key_file: Path | None,
    recipients: Sequence[str],
) -> None:
    """The key is handed over before the first copy, which may fail or be interrupted."""
    from holdfast.runtime.encrypted_copy.health import has_copy, recover_command
    from holdfast.runtime.encrypted_copy.recovery_key import default_key_file
    from holdfast.runtime.encrypted_copy.settings import read_settings, recovery_keys
    from holdfast.runtime.encrypted_copy.setup import current_settings, set_up

    folder, earlier = session.folder, current_settings(session.folder)
    if destination is None:
        address, keys = read_settings(folder.root).address, None
    else:
        address, keys = parse_address(destination, *store, prefix="--to")
        is_same = earlier is not None and earlier.address.location == address.location
        if earlier and is_same and address.endpoint in (None, earlier.address.endpoint):
            address = earlier.address.model_copy(update=address.model_dump(exclude_none=True))
        elif address.is_bucket and keys is None:
            raise missing_keys("--to")
    has_keys = bool(recovery_keys(folder.root).signing_key)  # an earlier folder's key would not trust this copy
    had_keys = has_keys or has_copy(folder)
    is_first_key = key_file is None and not has_keys and not recipients
    if is_first_key:
        key_file = default_key_file()
    key_file = key_file and absolute(key_file)
    stripped = [text.strip() for text in recipients]
    settings = set_up(folder, address, keys, stripped, key_file, is_first_key=is_first_key, report=print_note)
    hand_over(key_file, settings.signing_key if recipients else "", "the copy")
    if had_keys and key_file:
        print_note("warning: the earlier keys no longer open the copy. Keep them for any other destination or store.")
    if key_file or recipients:
        command = recover_command(address, key_file.name if key_file else "KEY-FILE")
        print_note(f"To recover into a new data folder: {command}")
    warn_of_same_disk(address, folder.root)


def warn_of_same_disk(address: "CopyAddress", root: Path) -> None:
    if not address.is_bucket and Path(address.location).stat().st_dev == root.stat().st_dev:
        print_note(f"warning: {address.location} is on the same disk as the data folder, and would be lost with it")


def _confirm_deletion(session: Session, *, is_confirmed: bool) -> None:
    from holdfast.runtime.encrypted_copy.health import backups_only_in_copy

    if not (backups := backups_only_in_copy(session.folder)):
        return
    print_note(f"This deletes {plural(len(backups), 'backup')} that only the copy has in full: {summarize(backups)}")
    if is_confirmed:
        return
    session.require_interactive("approval_unattended", hint="pass --yes")
    if session.ask('Type "yes" to delete them for good').strip().lower() != "yes":
        raise RefusedError("retention_declined", "nothing was deleted", hint="To see what to do instead: holdfast copy")


def _turn_off(session: Session) -> None:
    from holdfast.runtime.encrypted_copy.sending import copy_lock
    from holdfast.runtime.encrypted_copy.setup import current_settings, turn_off

    with _waiting(session), copy_lock(session.folder):
        settings = current_settings(session.folder)
        turn_off(session.folder)
    text = f"the copy is off; {settings.address.location} keeps what it has" if settings else "the copy is off"
    print_result({"copy": None, "round": None}, lambda: (text,), as_json=session.as_json)


def _view(status: "CopyStatus | None", result: "Result | None") -> "Iterator[RenderableType]":
    from holdfast.cli.overview.status import folder_lines
    from holdfast.runtime.encrypted_copy.settings import SETUP_COMMAND

    if status is None:
        yield f"this folder has no encrypted copy. To make one: {SETUP_COMMAND}"
        return
    yield from folder_lines(status.findings)
    if result and result.took_over_from:
        yield f"this folder has taken the copy over from {result.took_over_from}"
    if result:
        again = f", {result.resent} of them because the copy had lost or changed them" if result.resent else ""
        deleted = f"; deleted {plural(result.deleted, 'object')}" if result.deleted else ""
        yield f"sent {plural(result.sent, 'file')} ({human_bytes(result.sent_bytes)}){again}{deleted}"
    waiting = f"; {plural(status.waiting, 'file')} to send" if status.waiting else ""
    state = (
        ("updated", (minute(status.copied_at) if status.copied_at else "never") + waiting),
        ("holds", f"{plural(status.files, 'file')} ({human_bytes(status.size)})"),
    )
    yield key_value_table(
        (
            ("destination", status.location + (f" at {status.endpoint}" if status.endpoint else "")),
            *(() if status.is_taken else state),
            *(("encrypted for", recipient) for recipient in status.recipients),
        )
    )
