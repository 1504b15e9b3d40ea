"""Inspecting a snapshot from a file or stream, in any supported packaging.

A compressed database is unpacked into a temporary file, because reading its pages requires random access. The SHA-256
is checked before any page is read.

The file may be packed in zstd, gzip, xz, bzip2, zip (stored or deflated) and tar, nested up to four levels. An archive
may hold one snapshot, 10,000 entries and 1 GiB of other files; xz may use 256 MiB of memory.
"""

import errno
import io
import shlex
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, BinaryIO

from holdfast.backup.contents import DatabaseScanner
from holdfast.backup.unpacking import (
    buffered,
    chunks_of,
    decompress,
    free_bytes,
    too_large,
    unpack_stream,
    write_hashed,
)
from holdfast.errors import DamagedError, InvalidInputError
from holdfast.formats.snapshot.inventory import read_summary
from holdfast.formats.snapshot.source import FileSource
from holdfast.formats.snapshot.start import START_BYTES, declared_size
from holdfast.formats.snapshot.trailer import TRAILER_BYTES, TrailerHash
from holdfast.models.database import DatabaseSummary

__all__ = [
    "MissingHashError",
    "OpenSnapshot",
    "decompress",
    "inspect_file",
    "inspect_stream",
    "open_file",
    "open_stream",
    "unpack_stream",
]

# A member's database file may extend beyond its last page, because bbolt grows the file in steps of 16 MiB.
_MAX_SLACK_BYTES = 64 << 20


class MissingHashError(DamagedError):
    """The database is fully readable, but has no hash to prove its integrity."""

    def __init__(self, database: DatabaseSummary) -> None:
        super().__init__(
            "snapshot_hash_missing",
            "the snapshot has no trailing SHA-256, so its integrity cannot be verified",
            hint="This is a copy of a member's file (member/snap/db), or a truncated snapshot. Take a new one with"
            " `etcdctl snapshot save`. If you have nothing else, restore it with"
            " `etcdutl snapshot restore --skip-hash-check`.",
        )
        self.database = database


@dataclass(frozen=True)
class OpenSnapshot:
    """The database of an open snapshot.

    `size` includes the trailing hash. `hash_verified` is true if that hash exists and matches the data.
    """

    source: FileSource
    sha256: str
    size: int
    hash_verified: bool


def inspect_file(path: Path | str, *, work_dir: Path | str | None = None) -> DatabaseSummary:
    """Read a whole snapshot.

    Raises the same errors as `open_file`, and DamagedError (MissingHashError if only the hash is missing).
    """
    try:
        with open_file(Path(path), work_dir=None if work_dir is None else Path(work_dir)) as snapshot:
            return _summary(snapshot)
    except (DamagedError, InvalidInputError) as error:
        file = Path(path).absolute()
        if file.name == "db" and error.code != "file_unreadable" and not isinstance(error, MissingHashError):
            folder = shlex.quote(str(file.parents[1])) if file.parent.name == "snap" else "FOLDER"
            error.hint = (
                f"Rebuild this member's data with its write-ahead log: holdfast snapshot salvage {folder} --out FILE"
            )
        raise


def inspect_stream(file: BinaryIO, *, work_dir: Path | None = None) -> DatabaseSummary:
    """Like `inspect_file`, for a stream such as standard input. OSError is passed through."""
    with open_stream(file, work_dir=work_dir) as snapshot:
        return _summary(snapshot)


@contextmanager
def open_file(path: Path, *, work_dir: Path | None = None) -> Iterator[OpenSnapshot]:
    """Open a raw, compressed or archived snapshot. The format is detected from the content.

    The snapshot is unpacked in `work_dir` (default: the temporary directory). Raises DamagedError for a wrong hash,
    InvalidInputError if the file is unreadable or has no snapshot, and PermanentError `snapshot_too_large`.
    """
    try:
        with path.open("rb", buffering=0) as file:
            reader = io.BufferedReader(file, START_BYTES) if file.seekable() else buffered(chunks_of(file))
            with _open_snapshot(reader, work_dir) as snapshot:
                yield snapshot
    except IsADirectoryError as error:
        raise InvalidInputError("file_unreadable", f"{path} is a directory", hint=_folder_hint(path)) from error
    except OSError as error:
        if error.errno == errno.ENOSPC:
            raise too_large("there is no space left for the unpacked snapshot") from error
        hint = "Check the path and its permissions."
        raise InvalidInputError("file_unreadable", f"{error.filename or path}: {error.strerror}", hint=hint) from error


@contextmanager
def open_stream(file: BinaryIO, *, work_dir: Path | None = None) -> Iterator[OpenSnapshot]:
    """Like `open_file`, for a stream. OSError is passed through."""
    with _open_snapshot(buffered(chunks_of(file)), work_dir) as snapshot:
        yield snapshot


@contextmanager
def _open_snapshot(file: "io.BufferedReader[Any]", work_dir: Path | None) -> Iterator[OpenSnapshot]:
    scanner = DatabaseScanner(work_dir)
    first: tuple[TrailerHash, int] | None = None
    with ExitStack() as stack:
        try:
            for database in scanner.databases(file):
                if first is None:
                    first = _hash_and_spool(database, stack, work_dir)
        except OSError as error:
            if error.errno == errno.ENOSPC:
                raise too_large("there is no space left for the unpacked snapshot") from error
            raise
        if first is None or len(scanner.database_names) > 1:
            raise scanner.scan_error()
        trailer, descriptor = first
        has_hash = not trailer.is_trailer_missing
        sha256, size = trailer.finish() if has_hash else trailer.finish_unverified()
        database_size = size - TRAILER_BYTES if has_hash else size
        yield OpenSnapshot(FileSource(descriptor, database_size), sha256, size, has_hash)


def _hash_and_spool(database: io.BufferedReader, stack: ExitStack, work_dir: Path | None) -> tuple[TrailerHash, int]:
    """Hash the database. Return the hash, and a file descriptor for the database or for a seekable copy of it."""
    if database.seekable():
        trailer = TrailerHash()
        for chunk in chunks_of(database):
            trailer.update(chunk)
        return trailer, database.fileno()
    max_size = _spool_limit(declared_size(database.peek(START_BYTES)), work_dir)
    copy = stack.enter_context(tempfile.TemporaryFile(dir=work_dir))  # noqa: SIM115 - `stack` closes it
    return write_hashed(chunks_of(database), copy, max_size), copy.fileno()


def _spool_limit(size: int, work_dir: Path | None) -> int:
    free = free_bytes(work_dir)
    if size > free:
        raise too_large(f"the database needs {size} bytes, but {work_dir or tempfile.gettempdir()} has {free} free")
    return min(free, size + _MAX_SLACK_BYTES)


def _summary(snapshot: OpenSnapshot) -> DatabaseSummary:
    summary = read_summary(snapshot.source, snapshot.sha256, snapshot.size)
    if not snapshot.hash_verified:
        raise MissingHashError(summary)
    return summary


def _folder_hint(folder: Path) -> str:
    """Return a hint with the command that inspects the snapshot inside a directory."""
    patterns = ("snapshot.db", "snapshot.db.*", "*.db", "*.db.*", "*.zip", "*snapshot*", "snap/db", "member/snap/db")
    files = (path for pattern in patterns for path in sorted(folder.glob(pattern)) if path.is_file())
    snapshot = next(files, None)
    return (
        f"holdfast snapshot inspect {shlex.quote(str(snapshot))}" if snapshot else "Pass the path of a snapshot file."
    )
