"""What tells a data folder from every other, including its own copies."""

import hashlib
import secrets
import socket
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from holdfast.adapters.sqlite import Database


@dataclass(frozen=True)
class FolderIdentity:
    """`host` and `path` are only for messages."""

    folder_id: str
    host: str
    path: str


def folder_identity(root: Path, database: Database, write: Callable[[Path, bytes], None]) -> FolderIdentity:
    """Return the folder's identity, and create it on first use. The database only serializes the writers.

    The id includes the inode of its file. So a copy has another id, even if it includes `state/`, but the same folder
    keeps its id under another path or host name, as in a container.
    """
    file = database.path.with_name("folder-id")
    if not file.exists():
        with database.transaction():
            if not file.exists():
                write(file, secrets.token_hex(16).encode())
    digest = hashlib.sha256(file.read_bytes() + str(file.stat().st_ino).encode())
    return FolderIdentity(digest.hexdigest()[:16], socket.gethostname(), str(root))
