"""Abbreviate long lists of names: "a, b and 3 more"."""

from collections.abc import Iterable, Sequence

_MAX_NAMES = 8


def summarize(names: Iterable[str]) -> str:
    return join_first(sorted(names), _MAX_NAMES)


def join_first(names: Sequence[str], limit: int) -> str:
    """Join the first `limit` names in their given order, and count the rest."""
    more = len(names) - limit
    return ", ".join(names[:limit]) + (f" and {more} more" if more > 0 else "")


def join_all(names: Sequence[str]) -> str:
    """Join the names for a sentence: "a, b and c"."""
    return " and ".join(filter(None, (", ".join(names[:-1]), *names[-1:])))
