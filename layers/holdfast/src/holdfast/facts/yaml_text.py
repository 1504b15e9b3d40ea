"""Parse untrusted YAML from nodes, without type inference or aliases."""

from copy import deepcopy
from functools import lru_cache
from typing import Any

import yaml

from holdfast.facts.unreadable import unreadable

MAX_YAML_CHARS = 65_536
_MAX_DEPTH = 100


class _TextLoader(yaml.CSafeLoader):
    """Load scalars as strings. Kubernetes uses a port of libyaml, which accepts more than PyYAML's own scanner."""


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
    _check_structure(text)
    loader = _TextLoader(text)  # the constructor can also raise an error, on characters that YAML forbids
    try:
        return loader.get_single_data()
    finally:
        loader.dispose()


def _check_structure(text: str) -> None:
    """Aliases can expand a few hundred bytes to gigabytes, and deep nesting would overflow the stack of the C code."""
    depth = 0
    for event in yaml.parse(text, _TextLoader):
        depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
        if isinstance(event, yaml.AliasEvent) or depth > _MAX_DEPTH:
            raise yaml.YAMLError("an alias, or too many levels")


def mapping(value: Any) -> dict[str, Any]:
    """Return `value` if it is a mapping, else {}, so that missing and mistyped values are treated alike."""
    return value if isinstance(value, dict) else {}


def items(value: Any) -> list[Any]:
    return value if isinstance(value, list) else []


def text_of(value: Any) -> str:
    return value if isinstance(value, str) else ""
