"""Pagination. A cursor names the last entry of a page, so new entries do not shift later pages."""

import base64
import json
from collections.abc import Callable, Sequence
from typing import Annotated

from aws_lambda_powertools.event_handler.openapi.params import Query
from pydantic import Field

from holdfast.errors import InvalidInputError
from holdfast.models.base import Model

Limit = Annotated[int, Query(ge=1, le=200, description="Maximum number of entries.")]
Cursor = Annotated[str, Query(max_length=400, description="`next` from the previous page; omit for the first page.")]


class Page(Model):
    next: str = Field(default="", description="The cursor of the next page; empty on the last one.")


def encode_cursor(*parts: str) -> str:
    return base64.urlsafe_b64encode(json.dumps(parts).encode()).decode().rstrip("=")


def decode_cursor(cursor: str, part_count: int) -> tuple[str, ...]:
    """Decode a cursor with `part_count` parts. Raises InvalidInputError `cursor_invalid`."""
    try:
        parts = json.loads(base64.b64decode(cursor + "=" * (-len(cursor) % 4), altchars=b"-_", validate=True))
    except ValueError:
        parts = None
    if not isinstance(parts, list) or len(parts) != part_count or not all(isinstance(part, str) for part in parts):
        raise InvalidInputError("cursor_invalid", "invalid cursor", hint="Start again without a cursor.")
    return tuple(parts)


def paginate[T](
    entries: Sequence[T], key: Callable[[T], str], cursor: str, limit: int, *, newest_first: bool = False
) -> tuple[tuple[T, ...], str]:
    """Return a page of the sorted entries and the next cursor."""
    if cursor:
        (after,) = decode_cursor(cursor, 1)
        entries = [each for each in entries if (key(each) < after if newest_first else key(each) > after)]
    page = tuple(entries[:limit])
    return page, encode_cursor(key(page[-1])) if len(entries) > limit else ""
