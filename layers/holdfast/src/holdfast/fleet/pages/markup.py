"""Build HTML. Plain strings are always escaped; only the results of `element` are markup."""

import re
from collections.abc import Iterable
from html import escape

from holdfast.common.text.safe_text import printable

# Void elements, and elements whose end tag is optional.
_VOID = frozenset(("meta", "input", "br"))
_OPTIONAL_END = frozenset(("li", "tr", "th", "td", "tbody", "thead"))
# Browsers break lines after hyphens, and ids are full of them.
_HYPHENATED = re.compile(r"(\S*\w-\w\S*)")


class Markup(str):
    """HTML that is safe to emit without escaping."""

    __slots__ = ()


type Part = str | Markup


def element(tag: str, /, *inside: Part, **attributes: str | bool) -> Markup:
    """Build an element. `class_` becomes `class`, and `aria_label` becomes `aria-label`. False omits an attribute."""
    attribute_text = "".join(_attribute(key, value) for key, value in attributes.items() if value is not False)
    end = "" if tag in _VOID or tag in _OPTIONAL_END else f"</{tag}>"
    return Markup(f"<{tag}{attribute_text}>{fragment(inside)}{end}")


def fragment(parts: Iterable[Part]) -> Markup:
    return Markup("".join(part if isinstance(part, Markup) else _text(part) for part in parts))


def user_text(text: str) -> Markup:
    """Embed untrusted text. Ids stay on one line, and right-to-left text cannot reorder the sentence around it."""
    parts = (element("span", part, class_="whole") if index % 2 else part for index, part in enumerate(_parts(text)))
    return fragment(parts) if text.isascii() else element("bdi", *parts)


def _parts(text: str) -> list[str]:
    """Split the text so that the parts at odd indexes are the hyphenated words."""
    return _HYPHENATED.split(text)


def _attribute(key: str, value: str | bool) -> str:
    name = key.rstrip("_").replace("_", "-")
    return f" {name}" if value is True else f' {name}="{_text(str(value))}"'


def _text(text: str) -> str:
    return escape(printable(text))
