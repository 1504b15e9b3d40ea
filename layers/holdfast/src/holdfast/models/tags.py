"""The tags by which transport `ssm` finds a cluster's machines."""

import re
from dataclasses import dataclass
from datetime import datetime
from typing import Annotated

from pydantic import BeforeValidator, Field, StringConstraints

MAX_MACHINES = 30
_ALLOWED = re.compile(r"[\w .:/=+@-]*")  # by Systems Manager


def _require_mapping(value: object) -> object:
    if not isinstance(value, dict):
        raise ValueError("must be keys with their values, for example {cluster: prod-1}")
    return value


def _require_text(value: object) -> object:
    """YAML reads `True`, `yes` and `010` as other types, and their spelling is then lost."""
    if not isinstance(value, str):
        raise ValueError('put the value in quotes, or write "" to accept any value')
    if not _ALLOWED.fullmatch(value):
        raise ValueError("a tag may contain only letters, digits, spaces and _ . : / = + - @")
    return value


_Key = Annotated[str, StringConstraints(min_length=1, max_length=128), BeforeValidator(_require_text)]
_Value = Annotated[str, StringConstraints(max_length=256), BeforeValidator(_require_text)]
Tags = Annotated[dict[_Key, _Value], Field(max_length=5), BeforeValidator(_require_mapping)]


@dataclass(frozen=True)
class TaggedInstance:
    """A managed node, as Systems Manager lists it."""

    instance: str
    hostname: str
    is_online: bool = True
    last_ping: datetime | None = None


def describe_tags(tags: Tags) -> str:
    return ", ".join(f"{key}={value}" if value else key for key, value in sorted(tags.items()))
