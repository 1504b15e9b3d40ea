"""Atomic file writes."""

import os
import tempfile
from pathlib import Path

from holdfast.adapters.system import sync_file


def write_atomically(path: Path, text: str | bytes) -> None:
    """Replace a file atomically: readers see the old or the new content, even if the disk is full.

    Follows symbolic links, and writes directly to pipes and devices. Raises OSError with the file's name.
    """
    content = text.encode() if isinstance(text, str) else text
    path = path.resolve()
    if path.exists() and not path.is_file():
        path.write_bytes(content)
        return
    mode = path.stat().st_mode & 0o777 if path.exists() else 0o666 & ~_umask()
    handle, name = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    temporary = Path(name)
    try:
        with os.fdopen(handle, "wb") as file:
            file.write(content)
            file.flush()
            sync_file(file.fileno())
        temporary.chmod(mode)
        temporary.replace(path)
    except BaseException:
        temporary.unlink(missing_ok=True)
        raise


def _umask() -> int:
    """Return the umask, which can only be read by setting it."""
    mask = os.umask(0o077)
    os.umask(mask)
    return mask
