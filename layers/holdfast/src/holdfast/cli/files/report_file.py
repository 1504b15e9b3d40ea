"""Write a report to the file that the user has named."""

from pathlib import Path

from holdfast.cli.files.atomic_write import write_atomically
from holdfast.errors import RefusedError

_HEAD_BYTES = 4096


def write_report(path: Path, content: str | bytes) -> None:
    """Replace the file, as a job that refreshes a report expects. Raises RefusedError `file_exists` for a key."""
    if _has_private_key(path):
        raise RefusedError("file_exists", f"{path} already exists, and has a private key", hint="Choose another name.")
    write_atomically(path, content)


def _has_private_key(path: Path) -> bool:
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return b"PRIVATE KEY-----" in file.read(_HEAD_BYTES)
