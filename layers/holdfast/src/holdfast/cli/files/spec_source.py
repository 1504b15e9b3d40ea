"""Read a file or stdin in any Unicode encoding."""

import json
import sys
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from holdfast.cli.files.file_kind import FileKind
from holdfast.errors import InvalidInputError

MAX_FILE_BYTES = 64 * 1024
STANDARD_INPUT = Path("-")


def read_source(path: Path, kind: FileKind[Any]) -> tuple[str, str]:
    """Return the source's display name and text. Raises InvalidInputError with the code `kind.unreadable_code`."""
    name = "standard input" if path == STANDARD_INPUT else str(path)
    try:
        data = _read_bytes(path)
    except OSError as error:
        raise _unreadable(kind, f"{name}: {error.strerror}", _path_hint(path, kind)) from error
    if len(data) > MAX_FILE_BYTES:
        raise _unreadable(kind, f"{name}: larger than {MAX_FILE_BYTES // 1024} KiB", kind.single_item_hint)
    # YAML detects encodings as JSON does: by a byte-order mark, or the zero bytes around the first ASCII character.
    encoding = json.detect_encoding(data)
    try:
        return name, data.decode(encoding)
    except UnicodeDecodeError as error:
        before = data[: error.start].decode(encoding, errors="ignore")
        position = f"{before.count('\n') + 1}:{len(before) - before.rfind('\n')}"
    raise _unreadable(kind, f"{name}:{position}: invalid UTF-8", "save the file as UTF-8")


def _read_bytes(path: Path) -> bytes:
    if path == STANDARD_INPUT:
        return sys.stdin.buffer.read(MAX_FILE_BYTES + 1)
    with path.open("rb") as file:
        return file.read(MAX_FILE_BYTES + 1)


def _path_hint(path: Path, kind: FileKind[Any]) -> str:
    """Return a hint for an unreadable path, suggesting a similarly named file."""
    if path.is_dir():
        return f"pass a single file: {kind.single_item_hint}"
    siblings = [each.name for each in path.parent.glob("*.y*ml")] if path.parent.is_dir() else []
    matches = get_close_matches(path.name, siblings, n=1)
    return (
        f"did you mean {path.parent / matches[0]}?"
        if matches
        else f"{kind.example_hint}; to read standard input, pass `-f -`"
    )


def _unreadable(kind: FileKind[Any], message: str, hint: str) -> InvalidInputError:
    return InvalidInputError(kind.unreadable_code, message, hint=hint)
