"""Find values in a YAML or JSON document, with their places in its text."""

from collections.abc import Iterator
from functools import cached_property

import yaml
from yaml import MappingNode, Node, ScalarNode, SequenceNode

from holdfast.formats.node_output.yaml_text import compose_yaml
from holdfast.models.settings import Setting, Style


def fields(node: Node | None) -> Iterator[tuple[ScalarNode, Node]]:
    """Yield a mapping's keys and values, the merged ones first. Any other node has none."""
    pairs = [each for each in node.value if isinstance(each[0], ScalarNode)] if isinstance(node, MappingNode) else []
    for key, value in pairs:
        if key.value == "<<":
            for merged in reversed(elements(value) or [value]):
                yield from fields(merged)
    yield from (each for each in pairs if each[0].value != "<<")


def child(node: Node | None, *path: str) -> Node | None:
    for name in path:
        node = {key.value: value for key, value in fields(node)}.get(name)
    return node


def elements(node: Node | None) -> list[Node]:
    return node.value if isinstance(node, SequenceNode) else []


def scalar(node: Node | None, *path: str) -> str:
    found = child(node, *path)
    return found.value if isinstance(found, ScalarNode) else ""


class Document:
    """A parsed mapping. Raises PermanentError `node_output_unreadable` for any other text."""

    def __init__(self, source: str, text: str) -> None:
        self.text = text
        self.root = compose_yaml(source, text)

    def setting(self, name: str, node: Node, parent: Node, prefix: str = "") -> Setting:
        """Describe a scalar, whose value starts with `prefix`."""
        start, end = self._span(node)
        lead = " " if start == end else ""  # an empty value follows its colon at once
        return Setting(name, scalar(node).removeprefix(prefix), start, end, _style(node, parent), prefix, lead)

    def at(self, name: str, mapping: Node | None, key: str) -> Iterator[Setting]:
        """Yield the setting under a mapping's key, if there is one."""
        if mapping and isinstance(node := child(mapping, key), ScalarNode):
            yield self.setting(name, node, mapping)

    def new_item(self, name: str, before: Node, parent: Node, prefix: str) -> Setting:
        """Return the place for another item of a list."""
        start = before.start_mark.index
        trail = ", " if _is_flow(parent) else f"{self._line_break}{' ' * self._dash_column(start)}- "
        return Setting(name, None, start, start, _style(before, parent), prefix, trail=trail)

    def new_key(self, name: str, before: Node, mapping: Node, key: str) -> Setting:
        """Return the place for another key of a mapping."""
        start = before.start_mark.index
        if _is_flow(mapping):
            return Setting(name, None, start, start, '"', lead=f'"{key}": ', trail=", ")
        trail = self._line_break + " " * before.start_mark.column
        return Setting(name, None, start, start, "plain", lead=f"{key}: ", trail=trail)

    def whole_item(self, name: str, value: str, node: Node, parent: Node) -> Setting:
        """Describe an item with its dash or comma, so that an empty text removes it. A comment stays."""
        start, end = node.start_mark.index, self._span(node)[1]
        if _is_flow(parent):
            commas = [first for first, _ in self._spans_of(yaml.FlowEntryToken)]
            commas = [each for each in commas if parent.start_mark.index < each < parent.end_mark.index]
            if commas and commas[-1] >= end:
                return Setting(name, value, start, min(each for each in commas if each >= end) + 1)
            return Setting(name, value, max(commas, default=start), end)
        dash, rest = self.text.rindex("-", 0, start), self.text[end:].partition("\n")[0]
        if rest.strip():
            return Setting(name, value, dash, end + len(rest) - len(rest.lstrip()))
        return Setting(name, value, dash - self._dash_column(start) - len(self._line_break), end)

    def whole_list(self, name: str, node: Node) -> Setting:
        """Describe the items of a list that is not empty. `trail` is what separates two of them."""
        items = elements(node)
        separator = self.new_item(name, items[0], node, "").trail
        value = ",".join(map(scalar, items))
        return Setting(name, value, items[0].start_mark.index, self._span(items[-1])[1], trail=separator)

    def _span(self, node: Node) -> tuple[int, int]:
        """Leave out a scalar's anchor and tag, and the line breaks that end a block."""
        start, end = node.start_mark.index, node.end_mark.index
        if self.text[start:end].startswith(("&", "!")):
            start = next((first for first, last in self._spans_of(yaml.ScalarToken) if last == end), end)
        return start, start + len(self.text[start:end].rstrip())

    def _dash_column(self, start: int) -> int:
        dash = self.text.rindex("-", 0, start)
        return dash - self.text.rfind("\n", 0, dash) - 1

    def _spans_of(self, kind: type[yaml.Token]) -> list[tuple[int, int]]:
        marks = ((each.start_mark, each.end_mark) for each in self._tokens if isinstance(each, kind))
        return [(start.index, end.index) for start, end in marks if start and end]

    @cached_property
    def _tokens(self) -> list[yaml.Token]:
        return list(yaml.scan(self.text[: self.root.end_mark.index], yaml.CSafeLoader))

    @cached_property
    def _line_break(self) -> str:
        return "\r\n" if "\r\n" in self.text else "\n"


def _is_flow(node: Node) -> bool:
    return isinstance(node, yaml.CollectionNode) and bool(node.flow_style)


def _style(node: Node, parent: Node) -> Style:
    if isinstance(node, ScalarNode) and node.style:
        return "'" if node.style == "'" else '"'
    return "flow" if _is_flow(parent) else "plain"
