"""Safe output of text from users, nodes and files: control characters are shown, not executed."""

import codecs
import json
import unicodedata
from io import TextIOWrapper
from typing import TextIO

from holdfast.common.text.safe_text import UNSAFE_CATEGORIES


def json_text(value: object, *, indent: int | None = None) -> str:
    """Return the value as JSON that is safe to print on a terminal."""
    text = json.dumps(value, indent=indent, ensure_ascii=False)
    # Keep raw newlines: they come from the indentation, since JSON escapes newlines inside strings.
    return text if text.isascii() else "".join(each if each == "\n" else _escape_control(each) for each in text)


def _escape_control(character: str) -> str:
    return _escape(character) if unicodedata.category(character) in UNSAFE_CATEGORIES else character


def _escape(text: str) -> str:
    """Escape text as JSON does: `ü` becomes `\\u00fc`."""
    return json.dumps(text)[1:-1]


def _escape_unencodable(error: UnicodeError) -> tuple[str, int]:
    if not isinstance(error, UnicodeEncodeError):
        raise error
    return _escape(error.object[error.start : error.end]), error.end


codecs.register_error("holdfast.escapes", _escape_unencodable)


def escape_unencodable_output(stream: TextIO | None) -> None:
    """Make the stream escape characters that its encoding lacks (as with LC_ALL=C) instead of raising an error."""
    if isinstance(stream, TextIOWrapper):  # the stream is None if the parent process closed it
        stream.reconfigure(errors="holdfast.escapes")
