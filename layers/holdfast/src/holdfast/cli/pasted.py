"""Clean up arguments that were pasted from a chat or web page.

Such text contains long dashes instead of `--`, typographic quotes, non-breaking spaces and invisible characters. And
zsh, the default shell of macOS, passes a comment at the end of a pasted line on as arguments.
"""

import os
import re
from collections.abc import Iterator, Sequence

_DASHES = "\u2010-\u2015\u2212\u2e3a\u2e3b"
_OPTION = re.compile(rf"[-{_DASHES}]*[{_DASHES}][-{_DASHES}]*(?=[A-Za-z])([^=]*)")
_INVISIBLE = re.compile("[\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060\ufeff]")
_SPACES = re.compile("[\u00a0\u2000-\u200a\u202f\u205f\u3000]+")
_OPENING_QUOTE = re.compile("(-[^=]*=)?[\u201c-\u201f\u2018\u201a\u00ab]")
_CLOSING_QUOTE = re.compile("[\u201c\u201d\u2018\u2019\u00bb]$")


def normalize_pasted(arguments: Sequence[str]) -> list[str]:
    """Normalize pasted arguments. Plain ASCII, names of existing files and quoted text with spaces are left alone."""
    arguments = _without_comment(arguments)
    if all(each.isascii() for each in arguments):
        return list(arguments)
    return [word for argument in _unquoted(arguments) for word in _normalized(argument)]


def _without_comment(arguments: Sequence[str]) -> Sequence[str]:
    """A lone # begins a comment if words follow it. Otherwise it may be a value, as in --reason '#'."""
    start = next((index for index, each in enumerate(arguments[:-1]) if each == "#"), None)
    if start is None or arguments[start + 1].startswith("-"):
        return arguments
    return arguments[:start]


def _unquoted(arguments: Sequence[str]) -> Iterator[str]:
    """Rejoin words in typographic quotes: the shell splits `--reason “before the upgrade”` into three words."""
    remaining = list(arguments)
    while remaining:
        words = [remaining.pop(0)]
        if _OPENING_QUOTE.match(words[0]) and " " not in words[0]:
            end = next((index for index, each in enumerate([*words, *remaining]) if _CLOSING_QUOTE.search(each)), None)
            if end is not None:
                words += remaining[:end]
                del remaining[:end]
                opening = _OPENING_QUOTE.match(words[0])
                text = " ".join(words)
                yield (opening[1] or "" if opening else "") + text[opening.end() if opening else 0 : -1]
                continue
        yield words[0]


def _normalized(argument: str) -> Iterator[str]:
    if argument.isascii() or " " in argument or os.path.lexists(argument):
        yield argument
        return
    for word in _SPACES.split(_INVISIBLE.sub("", argument)):
        if word:
            yield _with_hyphens(word)


def _with_hyphens(word: str) -> str:
    """Convert a long dash to an option prefix (`--new-hosts`, `-o`), or to a hyphen within an id."""
    option = _OPTION.match(word)
    if option is None:
        plain = re.sub(f"[{_DASHES}]", "-", word)
        return plain if plain.isascii() else word
    name = re.sub(f"[{_DASHES}]", "-", option[1])
    return ("-" if len(name) == 1 else "--") + name + word[option.end() :]
