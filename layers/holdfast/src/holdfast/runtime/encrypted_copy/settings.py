"""The file `copy.json` of a data folder, and the access keys of the copy's bucket."""

import json
from contextlib import suppress
from pathlib import Path

from pydantic import ValidationError

from holdfast.adapters.credentials.folder import FolderCredentials, secret_path
from holdfast.adapters.storage.folder_changes import CHANGES
from holdfast.adapters.storage.folder_files import FolderFiles
from holdfast.catalogue.rules.folder_copy import SETTINGS
from holdfast.errors import PermanentError
from holdfast.models.folder_copy import CopySettings, RecoveryKeys
from holdfast.models.storage import StoreKeys
from holdfast.runtime.workstation.data_files import CREDENTIALS

_SECRET = "holdfast-copy/keys"  # noqa: S105 - a name
# The settings of a copy that was turned off. They keep the recovery key valid.
_FORMER_SETTINGS = "copy.off.json"
# The recovery keys of a folder without a copy.
_RECOVERY_KEYS = "recovery-keys.json"
# While a recovery has files left to fetch, this file has the command that continues it.
UNFINISHED = "recovery-unfinished"
SETUP_COMMAND = "holdfast copy DESTINATION"
LOST_SETTINGS = (
    f"To keep your recovery key, pass the public key that its file names: {SETUP_COMMAND} --recipient KEY. "
    f"To replace it: {SETUP_COMMAND} --recovery-key NEW-FILE"
)


def has_settings(root: Path) -> bool:
    return (root / SETTINGS).exists()


def read_settings(root: Path) -> CopySettings:
    """Raises PermanentError `file_failed`."""
    try:
        return CopySettings.model_validate_json((root / SETTINGS).read_bytes())
    except (OSError, ValidationError) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is damaged"
        raise PermanentError("file_failed", f"cannot read {root / SETTINGS}: {reason}", hint=LOST_SETTINGS) from error


def recovery_keys(root: Path) -> RecoveryKeys:
    """Return the keys for which the copy and the clusters' stores are encrypted. There may be none."""
    for name, model in ((SETTINGS, CopySettings), (_RECOVERY_KEYS, RecoveryKeys), (_FORMER_SETTINGS, CopySettings)):
        with suppress(OSError, ValidationError):
            stored = model.model_validate_json((root / name).read_bytes())
            return RecoveryKeys(recipients=stored.recipients, signing_key=stored.signing_key)
    return RecoveryKeys()


def write_recovery_keys(root: Path, keys: RecoveryKeys) -> None:
    """Store the keys of a folder without a copy."""
    _write(root, _RECOVERY_KEYS, keys.model_dump_json(indent=2))


def read_keys(root: Path) -> StoreKeys:
    return FolderCredentials(root / CREDENTIALS).store_keys(_SECRET)


def write_settings(root: Path, settings: CopySettings, keys: StoreKeys | None) -> None:
    if keys is not None:
        fields = {"access_key": keys.access_key, "secret_key": keys.secret_key.get_secret_value()}
        _write(root, str(secret_path(Path(CREDENTIALS), _SECRET)), json.dumps(fields))
    _write(root, SETTINGS, settings.model_dump_json(indent=2, exclude_none=True))
    for name in (_FORMER_SETTINGS, _RECOVERY_KEYS):
        (root / name).unlink(missing_ok=True)


def remove_settings(root: Path) -> None:
    if has_settings(root):
        (root / SETTINGS).replace(root / _FORMER_SETTINGS)
    for path in (root / CHANGES, secret_path(root / CREDENTIALS, _SECRET)):
        path.unlink(missing_ok=True)


def _write(root: Path, name: str, text: str) -> None:
    files, content = FolderFiles(root), f"{text}\n".encode()
    with files.errors(name), files.stage() as staged:
        if files.path(name).exists() and files.path(name).read_bytes() == content:
            return
        staged.file.write(content)
        staged.sync()
        with files.locked():
            files.commit(staged, name)
