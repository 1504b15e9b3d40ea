"""The files of a data folder. The embedded stack's plugin uses this module too, so it imports no other package.

    snapshots/KEY, secrets/KEY   the objects of the two buckets; a file's modification time is the object's
    locks/BUCKET/KEY             an object's retention and legal hold
    credentials/NAME             the values in Secrets Manager, with percent-encoded names
    captures/CLUSTER             the state of a continuous log, which vouches for the part that is not signed yet
    signing-key.pem              the private key that signs the backups
    changed-files                what Holdfast has written or removed, for the encrypted copy

A change is on disk when its method returns, and a crash leaves either the old or the new file.
"""

import errno
import fcntl
import os
import shutil
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from io import BytesIO
from pathlib import Path
from typing import IO

from holdfast.adapters.system import sync_file, sync_folder

SNAPSHOTS_BUCKET, SECRETS_BUCKET = "holdfast-data-snapshots", "holdfast-data-secrets"
BUCKET_FOLDERS = {SNAPSHOTS_BUCKET: "snapshots", SECRETS_BUCKET: "secrets"}
CAPTURES = "captures"
CREDENTIALS = "credentials"
SIGNING_KEY = "signing-key.pem"
STAGING = ".holdfast-staging"


class DataFiles:
    """Reads and writes files by their names relative to `root`. Every method can raise OSError."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self._tree_lock = threading.Lock()  # or one thread could remove the empty folder that another has just created

    def claim(self) -> int:
        """Lock the folder until the returned descriptor is closed, and remove unfinished writes.

        Raises BlockingIOError if the folder is in use.
        """
        descriptor = os.open(self.root, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            (self.root / STAGING).mkdir(mode=0o700, exist_ok=True)
            for leftover in (self.root / STAGING).iterdir():
                leftover.unlink()
        except OSError:
            os.close(descriptor)
            raise
        return descriptor

    def require_claimed(self, claim: int) -> None:
        """Fail unless `root` is still the folder that was claimed. Another one has another signing key."""
        if not (self.root.exists() and os.path.samestat(self.root.stat(), os.fstat(claim))):
            raise OSError(errno.ESTALE, "the folder is gone or was replaced; check its disk, and restart the stack")

    def path(self, name: str) -> Path:
        if "\0" in name or {"", ".", ".."} & set(name.split("/")):
            raise OSError(errno.EINVAL, "not a valid file name", name)
        return self.root / name

    def names(self, folder: str) -> Iterator[str]:
        """Yield the files below a folder, relative to it. Unlike a glob, this fails on an unreadable subfolder."""
        if not self.path(folder).exists():
            return
        for each in sorted(self.path(folder).iterdir()):
            if each.is_dir():
                yield from (f"{each.name}/{name}" for name in self.names(f"{folder}/{each.name}"))
            else:
                yield each.name

    def read(self, name: str) -> bytes | None:
        path = self.path(name)
        return path.read_bytes() if path.exists() else None

    def write(self, name: str, content: bytes) -> None:
        with self.stage(BytesIO(content)) as staged:
            self.commit(staged, name)

    @contextmanager
    def stage(self, content: IO[bytes], modified: float | None = None) -> Iterator[Path]:
        """Write a file for `commit`. It is removed unless it is committed in the block."""
        descriptor, name = tempfile.mkstemp(dir=self.root / STAGING)
        try:
            with os.fdopen(descriptor, "wb") as file:
                shutil.copyfileobj(content, file)
                file.flush()
                if modified is not None:
                    os.utime(descriptor, (modified, modified))
                sync_file(descriptor)
            yield Path(name)
        finally:
            Path(name).unlink(missing_ok=True)

    def commit(self, staged: Path, name: str) -> None:
        path = self.path(name)
        with self._tree_lock:
            create_folder(path.parent)
            self._record_change("=" if path.exists() else "+", name)
            staged.replace(path)
            sync_folder(path.parent)

    def remove(self, name: str) -> None:
        """Remove a file if it exists, and the folders that this leaves empty."""
        path = self.path(name)
        with self._tree_lock:
            if not path.exists():
                return
            self._record_change("-", name)
            path.unlink()
            folder = path.parent
            while folder != self.root and not any(folder.iterdir()):
                folder.rmdir()
                folder = folder.parent
            sync_folder(folder)

    def _record_change(self, sign: str, name: str) -> None:
        """Add to the list of adapters/storage/folder_changes.py, if the folder has one."""
        changes = self.root / "changed-files"
        if name.partition("/")[0] in (*BUCKET_FOLDERS.values(), "locks") and changes.exists():
            with suppress(OSError), changes.open("ab") as file:
                file.write(os.fsencode(f"\n{sign}{name}"))


def create_folder(path: Path) -> None:
    """Create a private folder and its missing parents, so that they survive a power cut."""
    if not path.is_dir():
        create_folder(path.parent)
        path.mkdir(mode=0o700)
        sync_folder(path.parent)
