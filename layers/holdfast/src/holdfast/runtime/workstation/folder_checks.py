"""Checks and repairs of a data folder, whether a command or the embedded stack opens it."""

import errno
import os
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from holdfast.errors import InvalidInputError, PermanentError
from holdfast.runtime.workstation.data_files import SIGNING_KEY, STAGING, DataFiles

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePrivateKey

    from holdfast.runs.services import Services

STATE = "state"  # written only by commands: runtime/data_folder/folder.py
# A folder with nothing else is empty. The file system and macOS's Finder add the last two.
_NO_CONTENT = frozenset({STAGING, "lost+found", ".DS_Store"})


def is_missing(folder: Path) -> bool:
    """Return whether there is no folder, or an empty one, as when its disk is not mounted."""
    try:
        return all(each.name in _NO_CONTENT for each in folder.iterdir())
    except FileNotFoundError:
        return True
    except OSError as error:
        raise unusable_folder(folder, error) from error


def missing_folder(folder: Path) -> PermanentError:
    hint = "Mount its disk, or register the first cluster: holdfast cluster init ID --ssh HOST..."
    return PermanentError("file_failed", f"the data folder {folder} is missing or empty", hint=hint)


def unusable_folder(folder: Path, error: OSError) -> PermanentError:
    hint = "Check the path, its permissions and the free disk space."
    if error.errno == errno.EROFS:
        hint = "Copy the folder to a writable disk with cp -a, and use the copy."
    reason = "a file is in the way" if error.errno in (errno.EEXIST, errno.ENOTDIR) else error.strerror
    return PermanentError("file_failed", f"cannot use the folder {folder}: {reason}", hint=hint)


def ensure_signing_key(files: DataFiles, progress: Callable[[str], None]) -> None:
    if files.read(SIGNING_KEY) is not None:
        return
    from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, generate_private_key
    from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

    key = generate_private_key(SECP256R1())
    files.write(SIGNING_KEY, key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    progress(f"{files.root} is a new data folder, without backups")
    _hide_from_git(files, progress)


def _hide_from_git(files: DataFiles, progress: Callable[[str], None]) -> None:
    """Keep the clusters' keys out of commits. Only in a work tree, because some backup tools honour .gitignore too."""
    if tree := next((each for each in files.root.resolve().parents if (each / ".git").exists()), None):
        files.write(".gitignore", b"*\n")
        progress(f"warning: move this folder out of the Git repository {tree}, where `git clean -x` would delete it")


def refuse_other_files(folder: Path) -> None:
    """Raises before anything is changed, also if another program's files have our names."""
    names = {each.name for each in folder.iterdir()} - _NO_CONTENT
    state = {each.name for each in (folder / STATE).glob("*")}
    is_known = not state.isdisjoint(("holdfast.db", "processes"))
    if SIGNING_KEY in names:
        if not is_known:
            read_signing_key(folder)
    elif names - {STATE} or (state and not is_known):
        raise InvalidInputError(
            "directory_not_empty",
            f"{folder} is not empty, and has no {SIGNING_KEY} of a data folder",
            hint="Choose a new or empty folder. If this one has lost its key: holdfast explain without-aws",
        )


def make_private(folder: Path) -> None:
    if folder.stat().st_uid != os.geteuid():  # its owner could read the keys, but not the files that we create
        owner = folder.stat().st_uid
        hint = f"Run this command as its owner, with sudo -u '#{owner}', or change the owner with chown -R."
        if not os.path.exists(folder / SIGNING_KEY) and os.access(folder, os.W_OK):  # noqa: PTH110 - it may be closed
            hint = f"Use a new subfolder of it, such as {folder}/holdfast, or change the owner with chown -R."
        raise PermanentError("file_failed", f"{folder} belongs to another user, with the id {owner}", hint=hint)
    if folder.stat().st_mode & 0o777 != 0o700:
        folder.chmod(0o700)
    if folder.stat().st_mode & 0o077:
        hint = "Choose a folder on a file system with Unix permissions."
        raise PermanentError("file_failed", f"{folder} cannot be made private", hint=hint)


def read_signing_key(folder: Path) -> "EllipticCurvePrivateKey":
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, EllipticCurvePrivateKey
    from cryptography.hazmat.primitives.serialization import load_pem_private_key

    path = folder / SIGNING_KEY
    hint = "Restore it from a copy of the folder. If there is none: holdfast explain without-aws"
    unusable = PermanentError("signing_key_unusable", f"{path} is not an unencrypted P-256 private key", hint=hint)
    try:
        key = load_pem_private_key(path.read_bytes(), None)
    except ValueError, TypeError, UnsupportedAlgorithm:
        raise unusable from None
    if not (isinstance(key, EllipticCurvePrivateKey) and isinstance(key.curve, SECP256R1)):
        raise unusable
    return key


def rebuild_table(services: "Services", progress: Callable[[str], None]) -> None:
    """Report problems as warnings, because one cluster's must not keep another from being restored."""
    from holdfast.fleet.recovery.execution import recover
    from holdfast.fleet.recovery.plan import plan_recovery

    plan = plan_recovery(services)
    for finding in (*plan.findings, *recover(services, plan, pause=False, on_progress=progress)):
        if finding.level != "info":
            progress(f"warning: {finding.text}. {finding.hint}".rstrip())
    for secret in plan.secrets:
        if secret.error:
            progress(f"warning: cannot read the secret {secret.name}. To see why: holdfast explain {secret.error}")
    for cluster in plan.clusters:
        if run := cluster.interrupted:
            progress(f"warning: {run.run_id} was interrupted. To see what to do: holdfast status {cluster.cluster_id}")
