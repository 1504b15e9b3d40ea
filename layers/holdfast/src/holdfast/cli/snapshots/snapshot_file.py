"""The snapshot that a command reads: a local file, or standard input."""

import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, BinaryIO

import typer

from holdfast.cli.output.render import console, echo
from holdfast.errors import InvalidInputError

if TYPE_CHECKING:
    from holdfast.backup.inspect import OpenSnapshot
    from holdfast.cli.context import Session

FileArgument = Annotated[
    Path,
    typer.Argument(
        metavar="FILE",
        help="Snapshot file (plain, compressed, or in a zip or tar archive), - for standard input.",
    ),
]


@contextmanager
def open_snapshot(session: "Session", file: Path) -> "Iterator[OpenSnapshot]":
    """Open a snapshot, with a warning if it has no trailing hash. Raises the same errors as `open_file`."""
    from holdfast.backup.inspect import open_file, open_stream

    refuse_cluster_id(file)
    with open_stream(standard_input(session)) if str(file) == "-" else open_file(file) as snapshot:
        if not snapshot.hash_verified:
            text = f"{file} has no trailing SHA-256, so its integrity cannot be verified"
            echo(console(stderr=True), f"warning: {text}")
        yield snapshot


def refuse_cluster_id(file: Path) -> None:
    """Raise InvalidInputError `file_unreadable` if the file is missing and its name could be a cluster id."""
    if re.fullmatch(r"[a-z0-9][a-z0-9-]{0,47}", str(file)) and not file.exists():
        hint = (
            f"This command reads a snapshot file. If {file} is a cluster, list its backups: holdfast backup list {file}"
        )
        raise InvalidInputError("file_unreadable", f"{file}: No such file or directory", hint=hint)


def standard_input(session: "Session") -> BinaryIO:
    """Return stdin. Raises InvalidInputError `file_unreadable` if it is a terminal."""
    if session.is_interactive():
        hint = "Redirect a file: `holdfast snapshot inspect - < FILE`."
        raise InvalidInputError("file_unreadable", "standard input is a terminal", hint=hint)
    return sys.stdin.buffer
