"""A drill's working directory.

It is locked while in use, so that a later drill can recognize and remove abandoned directories.
"""

import fcntl
import os
import shutil
import tempfile
from pathlib import Path

_PREFIX, _SUFFIX = "holdfast-drill-", ".testbed"


class Workspace:
    def __init__(self, parent: Path) -> None:
        for path in parent.glob(f"{_PREFIX}*{_SUFFIX}"):
            _remove_if_abandoned(path)
        # Create and lock the directory under a hidden name, so that a concurrent drill never sees it unlocked.
        hidden = Path(tempfile.mkdtemp(prefix=f".{_PREFIX}", suffix=_SUFFIX, dir=parent.absolute()))
        self._lock = os.open(hidden, os.O_RDONLY)
        fcntl.flock(self._lock, fcntl.LOCK_EX)
        self.path = hidden.rename(hidden.with_name(hidden.name.removeprefix(".")))

    def remove(self) -> bool:
        """Remove the directory and return whether it is gone."""
        shutil.rmtree(self.path, ignore_errors=True)
        os.close(self._lock)
        return not self.path.exists()


def _remove_if_abandoned(path: Path) -> None:
    try:
        lock = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    except OSError:
        return  # it belongs to another user, or has just been removed
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return  # its drill is running
    else:
        shutil.rmtree(path, ignore_errors=True)
    finally:
        os.close(lock)
