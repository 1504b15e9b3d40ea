"""The commonly used subset of kubectl's -o jsonpath= templates: text, {"\\n"}, paths and ranges.

A path has fields (`.a`, `['a']`, `.a\\.b`), `[*]`, `.*`, `..a`, `[n]`, `[n:m]`, `[0,2]` and filters like
`[?(@.a=="X")]`. It starts at the root ($) or at a range's current element (@, or nothing). As in kubectl 1.20, a
missing field yields nothing, but a missing index is an error. Multiple values are separated by spaces; maps and lists
print as JSON.
"""

import ast
import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

type Step = Callable[[list[Any]], list[Any]]

_FILTER = re.compile(r"([^!<>=]+)([!<>=]+)(.+)")
_SLICE = re.compile(r"(-?\d*)(?::(-?\d*))?(?::(-?\d*))?")
_FIELD = re.compile(r"(?:\\.|[^\\\s.,\[\]$@{}])+")
_BOOLEANS = {"true": True, "false": False}
_COMPARISONS: dict[str, Callable[[Any, Any], bool]] = {
    "==": lambda left, right: bool(left == right),
    "!=": lambda left, right: bool(left != right),
    "<": lambda left, right: bool(left < right),
    ">": lambda left, right: bool(left > right),
    "<=": lambda left, right: bool(left <= right),
    ">=": lambda left, right: bool(left >= right),
}


class TemplateError(Exception):
    """The template is invalid or cannot be evaluated. Messages match kubectl's."""


@dataclass(frozen=True)
class Text:
    text: str


@dataclass(frozen=True)
class Path:
    steps: tuple[Step, ...]
    from_root: bool = False

    def evaluate(self, root: Any, current: Any) -> list[Any]:
        values = [root if self.from_root else current]
        for step in self.steps:
            values = step(values)
        return values


@dataclass(frozen=True)
class Range:
    path: Path


@dataclass(frozen=True)
class End:
    pass


@dataclass(frozen=True)
class Unknown:
    word: str


type Node = Text | Path | Range | End | Unknown


def render(template: str, value: Any) -> str:
    """Render a template. Raises TemplateError where kubectl would fail."""
    try:
        nodes = parse(template)
    except TemplateError as error:
        raise TemplateError(f"error parsing jsonpath {template}, {error}") from None
    try:
        return _evaluate(nodes, value, value)
    except TemplateError as error:
        message = f"error executing jsonpath {json.dumps(template)}: Error executing template: {error}. "
        message += f"Printing more information for debugging the template:\n\ttemplate was:\n\t\t{template}"
        raise TemplateError(message) from None


def parse(template: str) -> list[Node]:
    nodes: list[Node] = []
    pos = 0
    while pos < len(template):
        if template[pos] == "{":
            action_nodes, pos = _parse_action(template, pos + 1)
            nodes += action_nodes
        else:
            end = template.find("{", pos)
            end = len(template) if end < 0 else end
            nodes.append(Text(template[pos:end]))
            pos = end
    return nodes


def _evaluate(nodes: list[Node], root: Any, current: Any) -> str:
    """Evaluate nodes.

    If a range has no {end}, the rest of the template is rendered for each element, then once more outside the range.
    """
    parts = []
    pos = 0
    while pos < len(nodes):
        match nodes[pos]:
            case Text(text):
                parts.append(text)
            case Path() as path:
                parts.append(" ".join(format_value(each) for each in path.evaluate(root, current)))
            case End():
                raise TemplateError("not in range, nothing to end")
            case Unknown(word):
                raise TemplateError(f"unrecognized identifier {word}")
            case Range(path):
                end = _find_end(nodes, pos + 1)
                parts += [_evaluate(nodes[pos + 1 : end], root, each) for each in path.evaluate(root, current)]
                pos = pos if end is None else end
        pos += 1
    return "".join(parts)


def _find_end(nodes: list[Node], pos: int) -> int | None:
    depth = 1
    for number, node in enumerate(nodes[pos:], pos):
        depth += isinstance(node, Range) - isinstance(node, End)
        if depth == 0:
            return number
    return None


def format_value(value: Any) -> str:
    match value:
        case None:
            return "<nil>"
        case bool():
            return "true" if value else "false"
        case dict() | list():
            text = json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
            return text.replace("<", "\\u003c").replace(">", "\\u003e").replace("&", "\\u0026")
        case _:
            return str(value)


def _parse_action(text: str, pos: int) -> tuple[list[Node], int]:
    """Parse one pair of braces, and return its nodes and the position after it."""
    nodes: list[Node] = []
    steps: list[Step] = []
    from_root = is_range = has_path = False
    while True:
        if pos >= len(text):
            raise TemplateError("unclosed action")
        char = text[pos]
        if char == "}":
            break
        if char.isspace():
            pos += 1
        elif char in "\"'":
            literal, pos = _parse_string(text, pos)
            nodes.append(Text(literal))
        elif char in "$@":
            from_root, has_path, pos = from_root or char == "$", True, pos + 1
        elif text.startswith("..", pos):
            steps.append(_descendants)
            has_path, pos = True, pos + (1 if text[pos + 2 : pos + 3] not in ("[", "") else 2)
        elif char == ".":
            step, pos = _parse_field(text, pos + 1)
            steps.append(step)
            has_path = True
        elif char == "[":
            step, pos = _parse_brackets(text, pos)
            steps.append(step)
            has_path = True
        else:
            word = _FIELD.match(text, pos)
            name = word.group() if word else char
            pos += len(name)
            if name == "range":
                is_range = True
            elif name == "end":
                nodes.append(End())
            elif name in _BOOLEANS or re.fullmatch(r"-?\d+(\.\d+)?", name):
                nodes.append(Text(name))
            else:
                nodes.append(Unknown(name))
    path = Path(tuple(steps), from_root)
    if is_range:
        nodes.append(Range(path))
    elif has_path:
        nodes.append(path)
    return nodes, pos + 1


def _parse_string(text: str, pos: int) -> tuple[str, int]:
    match = re.compile(r"\"(?:\\.|[^\"\\])*\"|'(?:\\.|[^'\\])*'").match(text, pos)
    if match is None:
        raise TemplateError("unterminated quoted string")
    return str(ast.literal_eval(match.group())), match.end()


def _parse_field(text: str, pos: int) -> tuple[Step, int]:
    match = _FIELD.match(text, pos)
    if match is None:  # "." alone is the current element
        return (lambda values: values), pos
    name = re.sub(r"\\(.)", r"\1", match.group())
    return (_children if name == "*" else _field_step(name)), match.end()


def _parse_brackets(text: str, pos: int) -> tuple[Step, int]:
    if text.startswith("[?(", pos):
        end = text.find(")]", pos)
        if end < 0:
            raise TemplateError("unterminated filter")
        return _parse_filter(text[pos + 3 : end]), end + 2
    end = text.find("]", pos)
    if end < 0:
        raise TemplateError("unterminated array")
    subscripts = [each.strip() for each in text[pos + 1 : end].split(",")]
    steps = [_parse_subscript(each) for each in subscripts]
    return (lambda values: [value for step in steps for value in step(values)]), end + 1


def _parse_subscript(expression: str) -> Step:
    if expression == "*":
        return _children
    if len(expression) > 1 and expression[0] == expression[-1] == "'":
        return _field_step(expression[1:-1])
    match = _SLICE.fullmatch(expression)
    if not expression or match is None:
        raise TemplateError(f"invalid array index {expression}")
    start, stop, stride = match.groups()
    return _slice_step(int(start or 0), stop, int(stride or 1))


def _field_step(name: str) -> Step:
    return lambda values: [each[name] for each in values if isinstance(each, dict) and name in each]


def _slice_step(start: int, stop: str | None, stride: int) -> Step:
    def take(values: list[Any]) -> list[Any]:
        selected: list[Any] = []
        for value in values:
            if value is None:
                continue
            if not isinstance(value, list):
                raise TemplateError(f"{_go_type(value)} is not array or slice")
            begin = start + len(value) if start < 0 else start
            if stop is None and not 0 <= begin < len(value):
                raise TemplateError(f"array index out of bounds: index {begin}, length {len(value)}")
            end = begin + 1 if stop is None else int(stop) if stop else len(value)
            selected += value[begin : end + len(value) if end < 0 else end : stride]
        return selected

    return take


def _parse_filter(expression: str) -> Step:
    match = _FILTER.fullmatch(expression)
    left = _parse_operand(match.group(1) if match else expression)
    if match is None:
        return _filter_step(lambda item: bool(left(item)))
    operator, right = match.group(2), _parse_operand(match.group(3))
    if operator not in _COMPARISONS:
        raise TemplateError(f"unrecognized filter operator {operator}")

    def matches(item: Any) -> bool:
        left_values, right_values = left(item), right(item)
        if max(len(left_values), len(right_values)) > 1:
            raise TemplateError("can only compare one element at a time")
        if not left_values or not right_values:
            return False
        if type(left_values[0]) is not type(right_values[0]) and operator in ("==", "!="):
            raise TemplateError("incompatible types for comparison")
        return _COMPARISONS[operator](left_values[0], right_values[0])

    return _filter_step(matches)


def _parse_operand(text: str) -> Callable[[Any], list[Any]]:
    text = text.strip()
    if text in _BOOLEANS:
        return lambda _: [_BOOLEANS[text]]
    if re.fullmatch(r"-?\d+", text):
        return lambda _: [int(text)]
    (node,) = parse(f"{{{text}}}")
    match node:
        case Text(literal):
            return lambda _: [literal]
        case Path() as path:
            return lambda each: path.evaluate(each, each)
    raise TemplateError(f"unrecognized filter {text}")


def _filter_step(predicate: Callable[[Any], bool]) -> Step:
    def take(values: list[Any]) -> list[Any]:
        for value in values:
            if value is not None and not isinstance(value, list):
                raise TemplateError(f"{_go_type(value)} is not array or slice and cannot be filtered")
        return [item for value in values if value is not None for item in value if predicate(item)]

    return take


def _children(values: list[Any]) -> list[Any]:
    """Return all children. Maps keep insertion order, whereas Kubernetes' order is random."""
    selected: list[Any] = []
    for value in values:
        selected += value if isinstance(value, list) else list(value.values()) if isinstance(value, dict) else []
    return selected


def _descendants(values: list[Any]) -> list[Any]:
    selected: list[Any] = []
    for value in values:
        selected.append(value)
        selected += _descendants(_children([value]))
    return selected


def _go_type(value: Any) -> str:
    return {dict: "map[string]interface {}", str: "string", bool: "bool", int: "int64"}.get(type(value), "float64")
