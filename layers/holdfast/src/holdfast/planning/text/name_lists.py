"""Abbreviate long lists of names: "a, b and 3 more"."""

from collections.abc import Iterable, Sequence

_MAX_NAMES = 8


def summarize(names: Iterable[str]) -> str:
    return first_of(sorted(names), _MAX_NAMES)


def first_of(names: Sequence[str], most: int) -> str:
    """Join the first `most` names in their given order, and count the rest."""
    more = len(names) - most
    return ", ".join(names[:most]) + (f" and {more} more" if more > 0 else "")
