"""Parse free space from `df -Pk` (POSIX: 1024-byte blocks, one line per file system)."""

import re
from dataclasses import dataclass

from holdfast.formats.node_output.unreadable import unreadable

_LINE = re.compile(
    r"(?P<device>\S.*?)\s+(?P<blocks>\d{1,18})\s+(?P<used>-?\d{1,18})\s+(?P<free>-?\d{1,18})\s+(?:\d+%|-)\s+(?P<mount>/.*)"
)


@dataclass(frozen=True)
class FileSystem:
    """A file system, identified by device and mount point. `free` is in bytes and never negative."""

    device: str
    mount: str
    free: int


def read_df(source: str, line: str) -> FileSystem:
    """Parse one line of df output. Raises PermanentError `node_output_unreadable`."""
    match = _LINE.fullmatch(line.strip())
    if not match:
        raise unreadable(source, "unexpected df output")
    return FileSystem(device=match["device"], mount=match["mount"], free=max(0, int(match["free"])) * 1024)
