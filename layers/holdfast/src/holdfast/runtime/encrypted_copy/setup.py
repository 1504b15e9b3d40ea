"""Sets the copy up, changes it, or turns it off. Use these functions inside `copy_lock`."""

import secrets
import shlex
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from holdfast.adapters.signing.file import FileSigningKey
from holdfast.adapters.storage.folder_changes import CHANGES, keep_history, replay_history
from holdfast.adapters.storage.folder_files import FolderFiles
from holdfast.adapters.system import is_inside, is_lost_with_container
from holdfast.errors import DamagedError, HoldfastError, InvalidInputError, RefusedError, none_on
from holdfast.models.folder_copy import CopyAddress, CopySettings, IndexHead, RecoveryKeys
from holdfast.models.storage import StoreKeys
from holdfast.runtime.encrypted_copy import index, ledger
from holdfast.runtime.encrypted_copy.destinations import Destination, open_destination, put
from holdfast.runtime.encrypted_copy.local_files import start_recording
from holdfast.runtime.encrypted_copy.recovery_key import NEW_KEY_COMMAND, create_recovery_key, parse_recipient
from holdfast.runtime.encrypted_copy.sending import trusted_fingerprints
from holdfast.runtime.encrypted_copy.settings import (
    LOST_SETTINGS,
    has_settings,
    read_keys,
    read_settings,
    recovery_keys,
    remove_settings,
    write_recovery_keys,
    write_settings,
)
from holdfast.runtime.workstation.data_files import SIGNING_KEY, create_folder
from holdfast.runtime.workstation.folder_checks import read_signing_key

if TYPE_CHECKING:
    from holdfast.runtime.data_folder.folder import DataFolder


def current_settings(folder: "DataFolder") -> CopySettings | None:
    """Return None if there are none, or if they are unusable."""
    return none_on("file_failed", lambda: read_settings(folder.root))


def set_up(
    folder: "DataFolder",
    address: CopyAddress,
    keys: StoreKeys | None,
    recipients: Sequence[str],
    key_file: Path | None,
    *,
    is_first_key: bool = False,
    report: Callable[[str], None] = lambda _: None,
) -> CopySettings:
    """Test the destination, create a recovery key in `key_file`, and store the settings. Nothing is copied yet.

    Without `keys`, the stored ones stay. So do the earlier recipients, unless there is a new key file.
    With `is_first_key`, the user has not asked for that file, so it must replace no key. `report` gets notes.
    """
    root, earlier = folder.root, current_settings(folder)
    for text in recipients:
        parse_recipient(text)
    if not address.is_bucket:
        _prepare_directory(Path(address.location), root)
    destination = open_destination(address, lambda: keys or read_keys(root))
    if _has_own_copy(destination, address, folder) and is_first_key:
        text = f"{address.location} has this folder's copy, but the folder no longer knows its recovery key"
        raise InvalidInputError("input_invalid", text, hint=LOST_SETTINGS)
    if key_file:
        _check_key_file(key_file, root, Path(address.location))
    _probe(destination, address)

    chosen = _next_keys(folder, recipients, key_file, replaces=not is_first_key)
    settings = CopySettings(address=address, recipients=chosen.recipients, signing_key=chosen.signing_key)
    start_recording(root)
    if earlier is None or earlier.address.location != address.location or earlier.address.endpoint != address.endpoint:
        files = FolderFiles(root)
        with files.errors(CHANGES), files.locked():
            if earlier:
                keep_history(root)
            replay_history(root)
        ledger.forget(folder.database)
        if destination.piles_up_versions():
            report(
                f"note: {address.location} keeps old versions, and Holdfast sees no rule that expires them. "
                "Without one, they pile up: docs/how-to/without-aws.md#survive-ransomware"
            )
    write_settings(root, settings, keys)
    return settings


def set_up_keys(folder: "DataFolder", recipients: Sequence[str], key_file: Path | None) -> RecoveryKeys:
    """Like `set_up`, for a folder that has no copy, and needs the keys only for its clusters' stores."""
    for text in recipients:
        parse_recipient(text)
    if key_file:
        _check_key_file(key_file, folder.root)
    chosen = _next_keys(folder, recipients, key_file, replaces=True)
    write_recovery_keys(folder.root, chosen)
    return chosen


def _next_keys(folder: "DataFolder", added: Sequence[str], key_file: Path | None, *, replaces: bool) -> RecoveryKeys:
    root, last = folder.root, recovery_keys(folder.root)
    signing_key = index.fingerprint(FileSigningKey(SIGNING_KEY, read_signing_key(root)).public_key())
    if key_file is None:
        recipients, signing_key = (*last.recipients, *added), last.signing_key or signing_key
    else:
        recipients = (create_recovery_key(key_file, root, signing_key), *(() if replaces else last.recipients), *added)
        if replaces:
            folder.keyring.renew()
    return RecoveryKeys(recipients=tuple(dict.fromkeys(recipients)), signing_key=signing_key)


def turn_off(folder: "DataFolder") -> None:
    """The destination is left as it is."""
    files = FolderFiles(folder.root)
    with files.errors(""), files.locked():
        if has_settings(folder.root):
            keep_history(folder.root)
        remove_settings(folder.root)
    ledger.forget(folder.database)


def _check_key_file(path: Path, root: Path, copy: Path | None = None) -> None:
    option = "with --recovery-key." if copy else f"first: {NEW_KEY_COMMAND} NEW-FILE"
    hint = f"Name a new file in another place {option}"
    if path.exists():
        raise InvalidInputError("input_invalid", f"{path} already exists, and may be another copy's key", hint=hint)
    if is_inside(path, root) or (copy and is_inside(path, copy)):
        text = f"the recovery key {path} must not be in the data folder or in its copy"
        raise InvalidInputError("input_invalid", text, hint=hint)
    if is_lost_with_container(path, root):
        text = f"the recovery key {path} would be lost with this container"
        raise InvalidInputError("input_invalid", text, hint=f"Name a new file in a volume {option}")


def _prepare_directory(path: Path, root: Path) -> None:
    """Create only the last part of the path: a missing parent may be a disk that is not mounted."""
    if is_inside(path, root) or is_inside(root, path):
        text = f"{path} and the data folder {root} must not contain each other"
        raise InvalidInputError("input_invalid", text, hint="Choose a directory on another disk.")
    if not path.parent.is_dir():
        hint = f"Mount its disk, or create it: mkdir -p {shlex.quote(str(path.parent))}"
        raise InvalidInputError("input_invalid", f"there is no directory {path.parent}", hint=hint)
    with FolderFiles(path.parent).errors(path.name):
        create_folder(path)


def _has_own_copy(destination: Destination, address: CopyAddress, folder: "DataFolder") -> bool:
    """Raises RefusedError for anything else under `index/`, because a round would delete that."""
    sizes = destination.sizes(index.INDEX)
    heads = list(index.read_heads(destination, sizes, trusted_fingerprints(folder).__contains__))
    is_own = any(isinstance(head, IndexHead) for head in heads)
    if not is_own and (any(heads) or not all(map(index.is_index_key, sizes))):
        text = f"{address.location} holds the copy of another data folder, or another program's files"
        hint = f"Choose an empty place, such as {address.location}/new. To get that copy back: holdfast recover --help"
        raise RefusedError("folder_copy_taken", text, hint=hint)
    return is_own


def _probe(destination: Destination, address: CopyAddress) -> None:
    """Make each kind of request that a round makes."""
    key, body = f"files/probe-{secrets.token_hex(8)}", secrets.token_bytes(64)
    put(destination, key, body)
    try:
        if b"".join(destination.chunks(key, len(body))) != body:
            text = f"{address.location} did not return the test file as it was written"
            raise DamagedError("folder_copy_damaged", text, hint="Choose another destination.")
    except HoldfastError:
        with suppress(HoldfastError):  # report the first error
            destination.remove([key])
        raise
    destination.remove([key])
