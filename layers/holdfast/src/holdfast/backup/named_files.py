"""A file, a folder or an archive, as one set of named files. An import picks its snapshot and companions from it."""

import io
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import chain
from pathlib import Path
from typing import Any

from holdfast.backup.contents import MAX_DEPTH, DatabaseScanner
from holdfast.backup.data_folders import files_below, reading
from holdfast.backup.unpacking import buffered, chunks_of
from holdfast.errors import DamagedError, InvalidInputError
from holdfast.formats.snapshot.start import START_BYTES, looks_like_database

# How much of an archive is held in memory, in all and for one file. The rest is only named.
_MAX_BYTES, _MAX_FILE_BYTES = 128 << 20, 32 << 20
_ANY_NAME = re.compile(".")
_DESKTOP_FILE = re.compile(r"(^|/)(__MACOSX/|\._|\.DS_Store$|Thumbs\.db$)")


@dataclass
class NamedFiles:
    """`databases` maps the name of each etcd database to the file on disk that holds it.

    `others` maps the remaining names to a function that reads the file, or to None if it is too large for a
    companion, or is a link in an archive.
    """

    databases: dict[str, Path] = field(default_factory=dict)
    others: dict[str, Callable[[], bytes] | None] = field(default_factory=dict)
    _held_bytes: int = 0

    def add_file(self, name: str, path: Path) -> None:
        """Add a file of a folder. An archive is opened only if it holds a database."""
        with path.open("rb") as file:
            if not _holds_database(file):
                self.others[name] = path.read_bytes if path.stat().st_size <= _MAX_FILE_BYTES else None
                return
        self.add_archive(name, path)

    def add_archive(self, name: str, path: Path) -> None:
        with path.open("rb") as file:
            self._add_entries(name, file, path, 1)

    def _add_entries(self, outer: str, file: "io.BufferedReader[Any]", path: Path, depth: int) -> None:
        scanner = DatabaseScanner(also=_ANY_NAME)
        for entry in scanner.databases(file):
            inner = scanner.database_names[-1].removeprefix("./")
            name = "/".join(filter(None, (outer, inner)))
            is_database = looks_like_database(entry.peek(START_BYTES))
            if is_database:
                self.databases[name] = path
            elif not _DESKTOP_FILE.search(name):
                self._add_entry(name, entry, path, depth)
            for _ in chunks_of(entry) if inner and is_database else ():  # only other files count against the limit
                continue
        for link in scanner.link_names:
            self.others["/".join(filter(None, (outer, link.removeprefix("./"))))] = None

    def _add_entry(self, name: str, entry: "io.BufferedReader[Any]", path: Path, depth: int) -> None:
        content, known = entry.read(_MAX_FILE_BYTES + 1), len(self.databases)
        is_whole = len(content) <= _MAX_FILE_BYTES
        if depth < MAX_DEPTH and (not is_whole or _holds_database(buffered([content]))):
            self._add_entries(name, buffered(chain([content], chunks_of(entry))), path, depth + 1)
        if len(self.databases) == known:
            is_held = is_whole and self._held_bytes + len(content) <= _MAX_BYTES
            self._held_bytes += len(content) if is_held else 0
            self.others[name] = (lambda: content) if is_held else None


def named_files(path: Path) -> NamedFiles:
    """List what a path holds. A plain file's name is "", and a pipe is not read.

    Raises InvalidInputError `file_unreadable` or `snapshot_archive_too_large`, or DamagedError for an archive.
    """
    files = NamedFiles()
    with reading(path):
        if path.is_dir():
            for each in files_below(path):
                if not _DESKTOP_FILE.search(name := each.relative_to(path).as_posix()):
                    files.add_file(name, each)
        elif path.is_file():
            files.add_archive("", path)
    return files


def _holds_database(file: "io.BufferedReader[Any]") -> bool:
    """An archive that cannot be read is just another file."""
    try:
        return next(DatabaseScanner().databases(file), None) is not None
    except DamagedError, InvalidInputError:
        return False
