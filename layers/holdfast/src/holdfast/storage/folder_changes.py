"""The list of the files that Holdfast has written or removed in a data folder, until its encrypted copy has followed.

Any other change to a stored object is damage, which must not reach the copy. The list exists only while a copy is set
up. Each line is a sign and a file's name. Use these functions inside `FolderFiles.locked`.
"""

import os
from contextlib import suppress
from pathlib import Path

CHANGES = "changed-files"
CREATED, REPLACED, REMOVED = "+", "=", "-"


def record_change(root: Path, sign: str, name: str) -> None:
    """Never raises: retention must work on a full disk. The copy then keeps the file, and `status` reports it."""
    if name.startswith("."):
        return
    with suppress(OSError):
        descriptor = os.open(root / CHANGES, os.O_WRONLY | os.O_APPEND)
        try:
            os.write(descriptor, os.fsencode(f"\n{sign}{name}"))  # a line that was cut off does not spoil the next
            if sign != CREATED:  # that one only matters if two folders create the same file
                os.fsync(descriptor)
        finally:
            os.close(descriptor)


def changes_size(root: Path) -> int:
    """Return a number that grows with each change, until the copy follows. This needs no lock."""
    try:
        return (root / CHANGES).stat().st_size
    except OSError:
        return 0


def read_changes(root: Path) -> list[str]:
    try:
        return os.fsdecode((root / CHANGES).read_bytes()).split("\n")[1:]
    except FileNotFoundError:
        return []
