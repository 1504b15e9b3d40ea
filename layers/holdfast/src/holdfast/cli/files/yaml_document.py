"""Parse one YAML document into plain values, keeping each value's line and column.

Only a small subset of YAML is accepted: mappings, lists, strings, integers, booleans and null. Anchors, tags and merge
keys are rejected, and dates and floats stay strings. As a result, values are never converted unexpectedly, and a small
file cannot expand into a huge one when parsed.
"""

import re
from dataclasses import dataclass
from typing import Any

import yaml

from holdfast.cli.files.yaml_text import normalize_text

_MAX_DEPTH = 20
_ASTERISK_HINT = 'put values with * in quotes: "*/15 * * * *"'
_TYPOGRAPHIC_QUOTES = tuple("\u2018\u2019\u201a\u201b\u201c\u201d\u201e\u201f\u00ab\u00bb")
# Tag, pattern and possible first characters ("" for the empty string).
_TYPES = (
    ("tag:yaml.org,2002:bool", r"^(?:true|True|TRUE|false|False|FALSE)$", list("tTfF")),
    ("tag:yaml.org,2002:int", r"^-?(?:0|[1-9][0-9]{0,17})$", list("-0123456789")),
    ("tag:yaml.org,2002:null", r"^(?:~|null|Null|NULL|)$", ["~", "n", "N", ""]),
)


@dataclass(frozen=True, order=True)
class Position:
    """Line and column, both counted from 1."""

    line: int
    column: int


class YamlError(Exception):
    """A YAML error and its position. It never quotes the text, which may contain a pasted secret."""

    def __init__(self, position: Position, message: str, hint: str = "") -> None:
        super().__init__(message)
        self.position = position
        self.message = message
        self.hint = hint


class Document:
    """A document's values and their positions. Positions are looked up by the paths in pydantic's errors."""

    def __init__(self, value: Any, root: yaml.Node) -> None:
        self.value = value
        self._root = root

    def locate(self, path: tuple[int | str, ...], *, of_key: bool = False) -> Position:
        """Return the position of the value at `path`, or of its nearest existing ancestor.

        Parts that match no key (pydantic's union branch names) are skipped. With `of_key`, return the position of the
        last key instead of its value.
        """
        node, position = self._root, _node_position(self._root)
        for part in path:
            entry = _entry(node, part)
            if entry is None:
                continue
            key, node = entry
            position = _node_position(key if of_key else node)
        return position

    def section(self, key: str) -> "Document":
        """Return the value of a top-level key as a document of its own. Positions stay the same."""
        entry = _entry(self._root, key)
        return Document(self.value[key], entry[1]) if entry else self

    def is_blank(self, path: tuple[int | str, ...]) -> bool:
        """Return whether the key at `path` has nothing after it, not even `null`."""
        node = self._root
        for part in path:
            if (entry := _entry(node, part)) is None:
                return False
            node = entry[1]
        return isinstance(node, yaml.ScalarNode) and not node.value and not node.style


class _Loader(yaml.SafeLoader):
    """PyYAML's safe loader, restricted to the implicit types in `_TYPES`."""


_Loader.yaml_implicit_resolvers = {}
for _tag, _pattern, _starts in _TYPES:
    _Loader.add_implicit_resolver(_tag, re.compile(_pattern), _starts)


def _construct_stripped_str(loader: _Loader, node: yaml.ScalarNode) -> str:
    """Strip leading and trailing whitespace from a quoted string. Such whitespace is always accidental."""
    return str(loader.construct_scalar(node)).strip()


_Loader.add_constructor("tag:yaml.org,2002:str", _construct_stripped_str)


def read_document(text: str, multi_document_hint: str = "one file describes one cluster") -> Document:
    """Parse a single YAML document, or raise YamlError.

    `multi_document_hint` is the error's hint if the text contains more than one document.
    """
    text = normalize_text(text)
    try:
        _check_shape(text, multi_document_hint)
        loader = _Loader(text)
        root = _first_non_empty(loader)
        if root is None:
            raise YamlError(Position(1, 1), "the file is empty")
        _check_keys(root)
        return Document(loader.construct_document(root), root)
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark or error.context_mark
        raise YamlError(
            _mark_position(mark), f"is not valid YAML: {error.problem or error.context}", _syntax_hint(error)
        ) from None
    except yaml.reader.ReaderError as error:
        before = text[: error.position]
        position = Position(before.count("\n") + 1, len(before) - before.rfind("\n"))
        raise YamlError(position, "contains a character that YAML does not allow") from None


def _syntax_hint(error: yaml.MarkedYAMLError) -> str:
    """Return a hint for the most common syntax errors."""
    if error.context == "while scanning an alias":
        return _ASTERISK_HINT
    match = re.search(r"found character '(.|\\t)' that cannot start any token", error.problem or "")
    if match is None:
        return ""
    if match[1] == "\\t":
        return "indent with spaces, not tabs"
    if match[1] == "`":
        return "remove the Markdown fence around the code block"
    return f'put values that start with {match[1]} in quotes, as in "@daily"'


def _first_non_empty(loader: _Loader) -> yaml.Node | None:
    """Return the first non-empty document. A leading or trailing `---` can create an empty one."""
    while loader.check_node():
        node = loader.get_node()
        if not isinstance(node, yaml.ScalarNode) or node.value:
            return node
    return None


def _check_shape(text: str, multi_document_hint: str) -> None:
    """Check depth, anchors, tags and document count on the event stream, before any node is built."""
    depth = 0
    first_document = current_document = Position(0, 0)
    for event in yaml.parse(text, Loader=_Loader):
        position = _mark_position(event.start_mark)
        if isinstance(event, yaml.DocumentStartEvent):
            current_document = position
        elif isinstance(event, yaml.CollectionStartEvent) or (isinstance(event, yaml.ScalarEvent) and event.value):
            first_document = first_document if first_document.line else current_document
            if current_document != first_document:
                raise YamlError(current_document, "contains a second document", multi_document_hint)
        if isinstance(event, yaml.CollectionStartEvent):
            depth += 1
            if depth > _MAX_DEPTH:
                raise YamlError(position, f"is nested more than {_MAX_DEPTH} levels deep")
        elif isinstance(event, yaml.CollectionEndEvent):
            depth -= 1
        if isinstance(event, yaml.NodeEvent) and event.anchor is not None:
            raise YamlError(position, "anchors and aliases (& and *) are not supported", _ASTERISK_HINT)
        if isinstance(event, yaml.ScalarEvent | yaml.CollectionStartEvent) and event.tag is not None:
            raise YamlError(position, "tags (!) are not supported", "put values that start with ! in quotes")
        if isinstance(event, yaml.ScalarEvent) and not event.style and event.value.startswith(_TYPOGRAPHIC_QUOTES):
            raise YamlError(
                position,
                "starts with a typographic quote, which YAML treats as part of the value",
                'use straight quotes: "…"',
            )


def _check_keys(node: yaml.Node) -> None:
    if isinstance(node, yaml.SequenceNode):
        for each in node.value:
            _check_keys(each)
    if not isinstance(node, yaml.MappingNode):
        return
    seen: dict[str, Position] = {}
    for key, value in node.value:
        position = _node_position(key)
        if not isinstance(key, yaml.ScalarNode):
            raise YamlError(position, "a field name must be a string")
        if key.value == "<<":
            raise YamlError(position, "merge keys (<<) are not supported")
        if key.value in seen:
            raise YamlError(position, f"{key.value!r} is defined twice, first on line {seen[key.value].line}")
        seen[key.value] = position
        # Keys are strings, even if they look like numbers.
        key.tag = "tag:yaml.org,2002:str"
        _check_keys(value)


def _entry(node: yaml.Node, part: int | str) -> tuple[yaml.Node, yaml.Node] | None:
    """Return the (key, value) nodes for one path component. A list has no keys, so its element is used for both."""
    if isinstance(node, yaml.MappingNode):
        return next(((key, value) for key, value in node.value if key.value == part), None)
    if isinstance(node, yaml.SequenceNode) and isinstance(part, int) and part < len(node.value):
        return node.value[part], node.value[part]
    return None


def _node_position(node: yaml.Node) -> Position:
    return _mark_position(node.start_mark)


def _mark_position(mark: Any) -> Position:
    """Convert a zero-based PyYAML mark, defaulting to the start of the file."""
    return Position(mark.line + 1, mark.column + 1) if mark else Position(1, 1)
