"""Parse untrusted YAML from nodes, without type inference or aliases."""

from copy import deepcopy
from functools import lru_cache
from typing import Any

import yaml

from holdfast.facts.unreadable import unreadable

MAX_YAML_CHARS = 65_536


class _TextLoader(yaml.SafeLoader):
    """Load scalars as strings and reject aliases, which can expand a few hundred bytes to gigabytes."""

    def compose_node(self, parent: Any, index: Any) -> Any:
        if self.check_event(yaml.AliasEvent):
            raise yaml.YAMLError("an alias")
        return super().compose_node(parent, index)


_TextLoader.yaml_implicit_resolvers = {}


def read_yaml(source: str, text: str) -> dict[str, Any]:
    """Parse a YAML or JSON mapping, with scalars as strings. Raises PermanentError `node_output_unreadable`."""
    if len(text) > MAX_YAML_CHARS:
        raise unreadable(source, f"it has more than {MAX_YAML_CHARS} characters")
    try:
        document = deepcopy(_load(text))
    except (yaml.YAMLError, ValueError, TypeError, RecursionError, AttributeError, KeyError):
        raise unreadable(source, "expected a single YAML document without aliases") from None
    if not isinstance(document, dict):
        raise unreadable(source, "expected a mapping")
    return document


@lru_cache(maxsize=16)  # a node reports the same files in every survey
def _load(text: str) -> Any:
    loader = _TextLoader(text)  # the constructor can also raise an error, on characters that YAML forbids
    try:
        return loader.get_single_data()
    finally:
        loader.dispose()


def mapping(value: Any) -> dict[str, Any]:
    """Return `value` if it is a mapping, else {}, so that missing and mistyped values are treated alike."""
    return value if isinstance(value, dict) else {}


def items(value: Any) -> list[Any]:
    return value if isinstance(value, list) else []


def text_of(value: Any) -> str:
    return value if isinstance(value, str) else ""
