"""The list of the files that Holdfast has written or removed in a data folder, until its encrypted copy has followed.

Any other change to a stored object is damage, which must not reach the copy. The list exists only while a copy is set
up. Each line is a sign and a file's name. Use these functions inside `FolderFiles.locked`.

Once the folder has left a destination, it keeps a history of what it replaces and removes, in case it returns there.
"""

import os
from contextlib import suppress
from pathlib import Path

from holdfast.adapters.system import sync_file

CHANGES = "changed-files"
CREATED, REPLACED, REMOVED = "+", "=", "-"
_HISTORY, _OLDER_HISTORY = f"{CHANGES}.history", f"{CHANGES}.history.1"
# About a month of a cluster with continuous backup.
_MAX_HISTORY_BYTES = 8 << 20


def record_change(root: Path, sign: str, name: str) -> None:
    """Never raises: retention must work on a full disk. The copy then keeps the file, and `status` reports it."""
    if name.startswith("."):
        return
    line = os.fsencode(f"\n{sign}{name}")  # a line that was cut off does not spoil the next
    with suppress(OSError):
        _append(root / CHANGES, line, syncs=sign != CREATED)  # that one only matters if two folders create one file
    with suppress(OSError):
        if sign != CREATED and _append(root / _HISTORY, line, syncs=False) > _MAX_HISTORY_BYTES:
            (root / _HISTORY).replace(root / _OLDER_HISTORY)
            (root / _HISTORY).touch(0o600)


def _append(path: Path, content: bytes, *, syncs: bool) -> int:
    """Append to a file that exists, and return its size."""
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_APPEND), "ab") as file:
        file.write(content)
        file.flush()
        if syncs:
            sync_file(file.fileno())
        return file.tell()


def keep_history(root: Path) -> None:
    """Call this when the folder first leaves a destination. The history begins with what that one has missed."""
    if not (root / _HISTORY).exists():
        (root / _HISTORY).touch(0o600)
        _append(root / _HISTORY, _read(root / CHANGES), syncs=True)


def replay_history(root: Path) -> None:
    """Put the history on the list, for a destination that may have missed it."""
    _append(root / CHANGES, _read(root / _OLDER_HISTORY) + _read(root / _HISTORY), syncs=True)


def changes_size(root: Path) -> int:
    """Return a number that grows with each change, until the copy follows. This needs no lock."""
    try:
        return (root / CHANGES).stat().st_size
    except OSError:
        return 0


def read_changes(root: Path) -> list[str]:
    return os.fsdecode(_read(root / CHANGES)).split("\n")[1:]


def _read(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return b""
