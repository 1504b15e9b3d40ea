"""Abbreviate long lists of names: "a, b and 3 more"."""

import re
from collections.abc import Iterable, Sequence

_MAX_NAMES = 8


def summarize(names: Iterable[str]) -> str:
    return join_first(sorted(names), _MAX_NAMES)


def join_first(names: Sequence[str], limit: int) -> str:
    """Join the first `limit` names in their given order, and count the rest."""
    more = len(names) - limit
    return ", ".join(names[:limit]) + (f" and {more} more" if more > 0 else "")


def join_by_cause(problems: Iterable[str], names: Iterable[str]) -> str:
    """Join sentences about these nodes, but say once what several of them have in common."""
    pattern = re.compile(rf"(?<![\w.-])(?:{'|'.join(map(re.escape, sorted(names, key=len, reverse=True)))})(?![\w-])")
    alike: dict[str, list[str]] = {}
    for problem in problems:
        alike.setdefault(pattern.sub("", problem), []).append(problem)
    sentences = []
    for first, *others in alike.values():
        nodes = dict.fromkeys(name for problem in others for name in pattern.findall(problem)[:1] if name)
        sentences.append(f"{first} (likewise {', '.join(nodes)})" if nodes else first)
    return "; ".join(sentences)


def join_all(names: Sequence[str]) -> str:
    """Join the names for a sentence: "a, b and c"."""
    return " and ".join(filter(None, (", ".join(names[:-1]), *names[-1:])))
