"""Parse untrusted YAML from nodes, without type inference."""

import re
from copy import deepcopy
from functools import lru_cache
from typing import Any

import yaml

from holdfast.formats.node_output.unreadable import unreadable

MAX_YAML_CHARS = 65_536
_MAX_DEPTH = 100
_ERRORS = (yaml.YAMLError, ValueError, TypeError, RecursionError, AttributeError, KeyError)
_NOT_YAML = "expected YAML or JSON of a reasonable size"


class _TextLoader(yaml.CSafeLoader):
    """Load scalars as strings. Kubernetes uses a port of libyaml, which accepts more than PyYAML's own scanner."""


_TextLoader.yaml_implicit_resolvers = {"<": [("tag:yaml.org,2002:merge", re.compile("<<$"))]}
for _tag in ("int", "float", "bool", "null"):
    _TextLoader.add_constructor(f"tag:yaml.org,2002:{_tag}", lambda _, node: node.value)


def read_yaml(source: str, text: str) -> dict[str, Any]:
    """Parse a YAML or JSON mapping, with scalars as strings. Raises PermanentError `node_output_unreadable`."""
    compose_yaml(source, text)
    try:
        return mapping(deepcopy(_load(text)))
    except _ERRORS:
        raise unreadable(source, _NOT_YAML) from None


def compose_yaml(source: str, text: str) -> yaml.MappingNode:
    """Like `read_yaml`, but return the syntax tree, which the caller must not change."""
    if len(text) > MAX_YAML_CHARS:
        raise unreadable(source, f"it has more than {MAX_YAML_CHARS} characters")
    try:
        root = _compose(text)
    except _ERRORS:
        raise unreadable(source, _NOT_YAML) from None
    if not isinstance(root, yaml.MappingNode):
        raise unreadable(source, "expected a mapping")
    return root


@lru_cache(maxsize=16)  # a node reports the same files in every survey
def _load(text: str) -> Any:
    return next(yaml.load_all(text, _TextLoader))


@lru_cache(maxsize=32)
def _compose(text: str) -> yaml.Node | None:
    """Like kubelet, read only the first document."""
    _check_structure(text)
    return next(yaml.compose_all(text, _TextLoader), None)


def _check_structure(text: str) -> None:
    """Aliases can expand a few hundred bytes to gigabytes, and deep nesting would overflow the stack of the C code."""
    opened: list[tuple[str | None, int]] = []
    sizes: dict[str | None, int] = {}
    count = 0
    for event in yaml.parse(text, _TextLoader):
        if isinstance(event, yaml.DocumentEndEvent):
            return
        count += sizes[event.anchor] if isinstance(event, yaml.AliasEvent) else 1
        if isinstance(event, yaml.ScalarEvent):
            sizes[event.anchor] = 1
        elif isinstance(event, yaml.CollectionStartEvent):
            opened.append((event.anchor, count))
        elif isinstance(event, yaml.CollectionEndEvent):
            anchor, start = opened.pop()
            sizes[anchor] = count - start
        if count > MAX_YAML_CHARS or len(opened) > _MAX_DEPTH:
            raise yaml.YAMLError("too many values or levels")


def mapping(value: Any) -> dict[str, Any]:
    """Return `value` if it is a mapping, else {}, so that missing and mistyped values are treated alike."""
    return value if isinstance(value, dict) else {}


def items(value: Any) -> list[Any]:
    return value if isinstance(value, list) else []


def text_of(value: Any) -> str:
    return value if isinstance(value, str) else ""
