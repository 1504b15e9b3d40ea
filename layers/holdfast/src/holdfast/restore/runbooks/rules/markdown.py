"""Escape untrusted text for Markdown."""

import re

from holdfast.models.text import sanitize

# Characters that start emphasis, code, a link, HTML, a cell or an entity. An underscore inside a word is safe.
_SPECIAL_CHARS = re.compile(r"[\\`*\[\]<>|~]|(?<![A-Za-z0-9])_|_(?![A-Za-z0-9])|&(?=#?\w+;)")
_MAX_TEXT_LENGTH = 4000


def escape_markdown(text: str) -> str:
    """Escape inline text. Line breaks and control characters become spaces."""
    return _SPECIAL_CHARS.sub(r"\\\g<0>", sanitize(text, _MAX_TEXT_LENGTH))


def fenced(text: str, language: str) -> str:
    """Return a code block with a fence that nothing in `text` can close."""
    longest = max(map(len, re.findall(r"^\s*(`{3,})", text, re.MULTILINE)), default=2)
    fence = "`" * (longest + 1)
    return f"{fence}{language}\n{text.rstrip()}\n{fence}"
