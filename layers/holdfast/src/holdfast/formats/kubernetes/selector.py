"""Label selectors in `kubectl get -l` syntax: tier=web, tier!=web, tier in (a,b), tier notin (a,b), tier, !tier."""

import re
from collections.abc import Mapping
from typing import NamedTuple

from holdfast.errors import InvalidInputError

_KEY = r"[A-Za-z0-9][-A-Za-z0-9_./]*"
_VALUE = r"[-A-Za-z0-9_.]*"
_REQUIREMENT = re.compile(
    rf"\s*(?:(?P<key>{_KEY})\s*(?:(?P<sign>==?|!=)\s*(?P<value>{_VALUE})"
    rf"|\s(?P<set>in|notin)\s*\((?P<values>[^()]*)\))?|!\s*(?P<absent>{_KEY}))\s*(?:,|$)"
)


class _Requirement(NamedTuple):
    """One requirement of a selector. `values` is None if any value matches."""

    key: str
    values: frozenset[str] | None
    negated: bool


class Selector:
    """All requirements must match. An empty selector matches everything."""

    def __init__(self, text: str) -> None:
        self._requirements = tuple(_parse(text)) if text.strip() else ()

    def matches(self, labels: Mapping[str, str]) -> bool:
        return all(_matches(requirement, labels) for requirement in self._requirements)

    def named_labels(self) -> set[str]:
        """Return each KEY or KEY=VALUE that the selector names, whether it requires or excludes it."""
        return {
            key if value is None else f"{key}={value}"
            for key, values, _ in self._requirements
            for value in values or [None]
        }


def _matches(requirement: _Requirement, labels: Mapping[str, str]) -> bool:
    key, values, negated = requirement
    selected = key in labels and (values is None or labels[key] in values)
    return selected is not negated


def _parse(text: str) -> list[_Requirement]:
    requirements, offset = [], 0
    while offset < len(text):
        match = _REQUIREMENT.match(text, offset)
        if match is None:
            hint = (
                "Use kubectl's syntax: 'tier=web', 'tier!=web', 'tier in (web,db)', 'tier' or '!tier'. Separate "
                "several requirements with commas."
            )
            raise InvalidInputError("selector_invalid", f"{text!r} is not a valid label selector", hint=hint)
        requirements.append(_requirement(match))
        offset = match.end()
    return requirements


def _requirement(match: re.Match[str]) -> _Requirement:
    if match["absent"]:
        return _Requirement(match["absent"], None, negated=True)
    if match["set"]:
        values = frozenset(value.strip() for value in match["values"].split(","))
        return _Requirement(match["key"], values, match["set"] == "notin")
    if match["sign"]:
        return _Requirement(match["key"], frozenset((match["value"],)), match["sign"] == "!=")
    return _Requirement(match["key"], None, negated=False)
