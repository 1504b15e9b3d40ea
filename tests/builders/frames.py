"""Sections in the format of node_scripts/frames.sh, for output that no test node can produce."""

import base64
import gzip
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from holdfast.errors import PermanentError
from holdfast.models.command import CommandResult

FACTS = Path(__file__).parents[1] / "data" / "facts"


def framed_output(name: str, sections: Mapping[str, str], *, gzipped: bool = False) -> CommandResult:
    body = "".join(f"== {each} {len(text)}\n{text}\n" for each, text in sections.items())
    if not gzipped:
        return CommandResult(exit_code=0, stdout=f"{name} plain {len(body)}\n{body}")
    line = base64.b64encode(gzip.compress(body.encode())).decode()
    return CommandResult(exit_code=0, stdout=f"{name} gzip {len(body)}\n{line}\n")


def captured_output(name: str) -> CommandResult:
    """Return the output captured in tests/data/facts/survey/<name>.txt."""
    return CommandResult(exit_code=0, stdout=(FACTS / "survey" / f"{name}.txt").read_text())


def parse_outcome(parser: Callable[[str], Any], text: str) -> str:
    """Return "read" if the parser accepts the text, or else the code of its PermanentError."""
    try:
        parser(text)
    except PermanentError as error:
        return error.code
    return "read"
