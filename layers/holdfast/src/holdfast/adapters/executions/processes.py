"""Which processes are running executions of a data folder.

Each holds a lock on its own file. The kernel releases it however the process ends, and a copy of the folder has none.
"""

import errno
import fcntl
import os
import secrets
import shutil
import tempfile
import threading
import zlib
from pathlib import Path


class Processes:
    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._name = secrets.token_hex(8)
        self._descriptor: int | None = None
        self._lock = threading.Lock()

    def own_name(self) -> str:
        """Return this process's name, which counts as alive from now until `close`."""
        with self._lock:
            if self._descriptor is None:
                self._folder.mkdir(mode=0o700, exist_ok=True)
                descriptor, unlocked = tempfile.mkstemp(dir=self._folder, prefix=".")
                fcntl.flock(descriptor, fcntl.LOCK_EX)
                Path(unlocked).rename(self._folder / self._name)
                self._descriptor = descriptor
        return self._name

    def work_dir(self) -> Path:
        """Return a private directory for temporary files, which is removed after the process has ended."""
        path = self._work_dir(self.own_name())
        path.mkdir(mode=0o700, exist_ok=True)
        if path.lstat().st_uid != os.geteuid():  # created after a cleaner of old files had removed ours
            raise PermissionError(errno.EACCES, "another user owns it", str(path))
        return path

    def is_alive(self, name: str) -> bool:
        try:
            with (self._folder / name).open("rb") as file:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        except FileNotFoundError:
            return False
        return False

    def remove_dead(self) -> None:
        for path in self._folder.glob("[!.]*"):
            if not self.is_alive(path.name):
                shutil.rmtree(self._work_dir(path.name), ignore_errors=True)
                path.unlink(missing_ok=True)

    def close(self) -> None:
        with self._lock:
            if self._descriptor is not None:
                os.close(self._descriptor)
                self._descriptor = None
                self.remove_dead()

    def _work_dir(self, name: str) -> Path:
        """In a copy of a live folder, its processes seem dead. So each folder has directories of its own."""
        return Path(tempfile.gettempdir(), f"holdfast-{name}-{zlib.crc32(bytes(self._folder)):08x}")
