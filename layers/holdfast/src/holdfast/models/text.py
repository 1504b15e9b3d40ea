"""Sanitize output from nodes, so that it is safe to display anywhere."""

import re
from typing import Annotated

from pydantic import AfterValidator

# Limits on line length and count, since this text appears in outcomes, messages and terminals.
MAX_TEXT_LENGTH, MAX_LINES = 400, 12
# Matches credentials in a URL, which programs echo when they cannot parse a proxy setting.
_PASSWORD = re.compile(r"://[^/\s]*@")


def sanitize(text: str, limit: int = MAX_TEXT_LENGTH) -> str:
    """Replace control characters and line breaks, mask URL passwords, and truncate to `limit` characters."""
    printable = "".join(each if each.isprintable() else " " for each in text)
    return _PASSWORD.sub("://***@", printable)[:limit]


SafeText = Annotated[str, AfterValidator(sanitize)]
Lines = Annotated[tuple[SafeText, ...], AfterValidator(lambda lines: lines[:MAX_LINES])]
