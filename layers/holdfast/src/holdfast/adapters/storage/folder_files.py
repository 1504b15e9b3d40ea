"""Durable changes to the files of a data folder, from any number of threads and processes.

The layout is that of runtime/workstation/data_files.py, which runs inside LocalStack and cannot share this code. A
change is on disk when its method returns, and a crash leaves either the old or the new file.

A file is synced to disk before it gets its name, so a crash or a full disk leaves no partial object.
"""

import errno
import fcntl
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from holdfast.adapters.storage.folder_changes import CREATED, REMOVED, REPLACED, record_change
from holdfast.adapters.system import get_attribute, set_attribute, sync_file, sync_folder
from holdfast.errors import HoldfastError, PermanentError

_STAGING = ".holdfast-staging"
_STAGED_PREFIX = "object-"
_CHECKSUM_ATTRIBUTE = "user.holdfast.checksum"


@dataclass(frozen=True)
class StagedFile:
    """A file that is being written, and is not visible under its name yet."""

    path: Path
    file: IO[bytes]

    def sync(self, checksum: str = "") -> None:
        """Write the file to disk. The checksum is kept only where the file system has extended attributes."""
        self.file.flush()
        if checksum:
            set_attribute(self.file.fileno(), _CHECKSUM_ATTRIBUTE, checksum.encode())
        sync_file(self.file.fileno())


class FolderFiles:
    """The files below `root`, which must exist. Every method can raise OSError."""

    def __init__(self, root: Path) -> None:
        self.root = root

    def path(self, name: str) -> Path:
        if not is_file_name(name):
            raise OSError(errno.EINVAL, "not a valid file name", name)
        return self.root / name

    @contextmanager
    def errors(self, name: str) -> Iterator[None]:
        """Translate an OSError into the error that a bucket would raise."""
        try:
            yield
        except OSError as error:
            raise self._translate(name, error) from error

    def require_root(self) -> None:
        """Raise OSError if the folder has vanished, so that it is not mistaken for an empty one."""
        self.root.stat()

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Exclude every other change of names. The lock is not reentrant, and ends with its process."""
        staging = self.root / _STAGING
        self.create_folder(staging)
        descriptor = os.open(staging, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            yield
        finally:
            os.close(descriptor)

    @contextmanager
    def stage(self) -> Iterator[StagedFile]:
        """Create a file for `commit`. It is removed unless it is committed in the block."""
        with self.locked():
            self.sweep()
            descriptor, name = tempfile.mkstemp(dir=self.root / _STAGING, prefix=_STAGED_PREFIX)
            fcntl.flock(descriptor, fcntl.LOCK_EX)  # tells `sweep` that its writer is alive
        try:
            with os.fdopen(descriptor, "wb") as file:
                yield StagedFile(Path(name), file)
        finally:
            Path(name).unlink(missing_ok=True)

    def sweep(self) -> None:
        """Remove the staged files of killed processes. Call this inside `locked`."""
        for path in (self.root / _STAGING).glob(f"{_STAGED_PREFIX}*"):
            with suppress(BlockingIOError, FileNotFoundError), path.open("r+b") as file:  # NFS locks only these
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                path.unlink()

    def commit(self, staged: StagedFile, name: str) -> None:
        """Give a synced file its name. Call this inside `locked`."""
        path = self.path(name)
        self.create_folder(path.parent)
        record_change(self.root, REPLACED if path.exists() else CREATED, name)
        staged.path.replace(path)
        sync_folder(path.parent)

    def remove(self, name: str) -> None:
        """Remove a file if it exists, and the folders that this leaves empty. Call this inside `locked`."""
        path = self.path(name)
        if not path.is_file():
            return
        record_change(self.root, REMOVED, name)
        path.unlink()
        folder = path.parent
        while folder != self.root and _is_empty(folder):
            folder.rmdir()
            folder = folder.parent
        sync_folder(folder)

    def create_folder(self, path: Path) -> None:
        """Create a private folder and its parents below the root, so that they survive a power cut."""
        if path != self.root and not path.is_dir():
            self.create_folder(path.parent)
            path.mkdir(mode=0o700, exist_ok=True)
            sync_folder(path.parent)

    def _translate(self, name: str, error: OSError) -> HoldfastError:
        text = f"{self.root / name}: {error.strerror or error}"
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            return PermanentError("storage_full", text, hint=f"Free up space on the disk of {self.root}.")
        if error.errno in (errno.EACCES, errno.EPERM, errno.EROFS):
            hint = f"Check that {self.root} and its files belong to this user, and that its disk is writable."
            return PermanentError("storage_access_denied", text, hint=hint)
        if not os.path.isdir(self.root):  # noqa: PTH112 - unlike Path.is_dir, this never raises
            text = f"the data folder {self.root} does not exist"
            return PermanentError("bucket_not_found", text, hint="Check that its disk is mounted.")
        return PermanentError("storage_failed", text, hint=f"Check the disk of {self.root}.")


def is_file_name(name: str) -> bool:
    """Return whether the name stays below the folder that it is relative to."""
    return "\0" not in name and not {"", ".", ".."} & set(name.split("/"))


def recorded_checksum(file: IO[bytes]) -> str:
    """Return the checksum that `StagedFile.sync` recorded, or "". Copies of a folder may have lost it."""
    return get_attribute(file.fileno(), _CHECKSUM_ATTRIBUTE).decode("ascii", "replace")


def _is_empty(folder: Path) -> bool:
    with os.scandir(folder) as entries:
        return next(entries, None) is None
