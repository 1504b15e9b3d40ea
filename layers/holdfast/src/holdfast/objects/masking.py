"""Mask the values of Secrets, keeping their keys."""

import base64
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

MASK = "***"
# Matches an annotation that holds a copy of the object, as JSON or base64-encoded gzip. One example is kubectl's
# last-applied-configuration.
_COPY = re.compile(r"\s*[{\[]|H4sI")


def masked(obj: dict[str, Any]) -> dict[str, Any]:
    """Replace a Secret's values with `MASK`.

    Annotations that contain a value or a copy of the object are masked too. Other kinds are returned unchanged.
    """
    if (obj["apiVersion"], obj["kind"]) != ("v1", "Secret"):
        return obj
    values = frozenset(_values(obj.get("data")))
    return {name: _masked(name, value, values) for name, value in obj.items()}


def _values(data: Any) -> Iterator[str]:
    """Yield each of the Secret's values, both base64-encoded and decoded."""
    for value in data.values() if isinstance(data, dict) else ():
        if isinstance(value, str) and value:
            yield value
            with suppress(ValueError):  # it is not base64
                yield base64.b64decode(value).decode()


def _masked(name: str, value: Any, values: frozenset[str]) -> Any:
    if name in ("apiVersion", "kind", "type", "immutable"):
        return value
    if name != "metadata":
        return dict.fromkeys(value, MASK) if isinstance(value, dict) else MASK
    annotations = value.get("annotations")
    if not annotations:
        return value
    return value | {"annotations": {key: _masked_annotation(text, values) for key, text in annotations.items()}}


def _masked_annotation(text: str, values: frozenset[str]) -> str:
    return MASK if _COPY.match(text) or any(value in text for value in values) else text
