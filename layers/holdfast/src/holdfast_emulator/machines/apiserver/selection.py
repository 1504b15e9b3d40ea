"""Evaluate labelSelector and fieldSelector."""

import re
from dataclasses import dataclass
from typing import Any

from holdfast_emulator.machines.apiserver.errors import bad_request

_COMMA = re.compile(r",(?![^()]*\))")
_SET = re.compile(r"(\S+)\s+(in|notin)\s+\(([^()]*)\)")
_EQUALS = re.compile(r"([^=!\s]+)\s*(==|=|!=)\s*(\S*)")


@dataclass(frozen=True)
class Selection:
    labels: str = ""
    fields: str = ""

    @property
    def name(self) -> str:
        """The selected name, or "" if several objects may match."""
        match = re.fullmatch(r"metadata\.name==?([^,=!]+)", self.fields)
        return match.group(1) if match else ""

    def matches(self, value: dict[str, Any]) -> bool:
        labels = value["metadata"].get("labels") or {}
        return all(_matches_label(each.strip(), labels) for each in _COMMA.split(self.labels) if each.strip()) and all(
            _matches_field(each.strip(), value) for each in self.fields.split(",") if each.strip()
        )


def _matches_label(requirement: str, labels: dict[str, str]) -> bool:
    if match := _SET.fullmatch(requirement):
        name, operator, values = match.groups()
        inside = name in labels and labels[name] in [each.strip() for each in values.split(",")]
        return inside if operator == "in" else not inside
    if match := _EQUALS.fullmatch(requirement):
        name, operator, wanted = match.groups()
        same = name in labels and labels[name] == wanted
        return not same if operator == "!=" else same
    if requirement.startswith("!"):
        return requirement[1:].strip() not in labels
    if re.search(r"[\s()=!]", requirement):
        raise bad_request(f"unable to parse requirement: {requirement}")
    return requirement in labels


def _matches_field(requirement: str, value: dict[str, Any]) -> bool:
    match = _EQUALS.fullmatch(requirement)
    if match is None:
        raise bad_request(f"invalid selector: '{requirement}'; can't understand '{requirement}'")
    path, operator, wanted = match.groups()
    actual: Any = value
    for part in path.split("."):
        actual = actual.get(part, "") if isinstance(actual, dict) else ""
    return bool(actual == wanted) != (operator == "!=")
