"""The files of a data folder as its copy sees them, and what Holdfast has done to them."""

import os
import stat
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path

from holdfast.adapters.storage.folder_changes import CHANGES, CREATED, REMOVED, read_changes
from holdfast.adapters.storage.folder_files import FolderFiles
from holdfast.adapters.system import sync_folder
from holdfast.catalogue.rules.folder_copy import COPIED, LocalFile, is_copied


def scan(root: Path) -> dict[str, LocalFile]:
    """Raises the errors of a bucket, also if a subfolder is unreadable."""
    files = FolderFiles(root)
    with files.errors(""):
        files.require_root()
        return {name: local for top in COPIED for name, local in _walk(str(root), top) if is_copied(name)}


def _walk(root: str, name: str) -> Iterator[tuple[str, LocalFile]]:
    with suppress(FileNotFoundError):  # retention may be running
        status = os.stat(f"{root}/{name}")  # noqa: PTH116 - three times as fast
        if stat.S_ISREG(status.st_mode):
            yield name, local_file(status)
        elif stat.S_ISDIR(status.st_mode):
            for child in os.listdir(f"{root}/{name}"):  # noqa: PTH208
                yield from _walk(root, f"{name}/{child}")


def local_file(status: os.stat_result) -> LocalFile:
    return LocalFile(status.st_size, status.st_mtime_ns, status.st_ctime_ns)


class Changes:
    """What Holdfast has written or removed until now."""

    def __init__(self, root: Path) -> None:
        self._files = FolderFiles(root)
        with self._files.errors(CHANGES), self._files.locked():
            self._lines = read_changes(root)
        self.created = {line[1:] for line in self._lines if line.startswith(CREATED)}
        self.touched = {line[1:] for line in self._lines if not line.startswith(CREATED)}
        self.removed = {line[1:] for line in self._lines if line.startswith(REMOVED)}

    def forget(self, *, kept_removals: Collection[str]) -> None:
        """Take these changes off the list. Later ones stay."""
        kept = [f"{REMOVED}{name}" for name in sorted(kept_removals)]
        if kept == self._lines:
            return
        files = self._files
        with files.errors(CHANGES), files.stage() as staged, files.locked():
            later = read_changes(files.root)[len(self._lines) :]
            staged.file.write(os.fsencode("".join(f"\n{line}" for line in (*kept, *later))))
            staged.sync()
            staged.path.replace(files.root / CHANGES)
            sync_folder(files.root)


def start_recording(root: Path) -> None:
    with FolderFiles(root).errors(CHANGES):
        os.close(os.open(root / CHANGES, os.O_WRONLY | os.O_CREAT, 0o600))
