"""Sanitize untrusted text for terminals and pages."""

import unicodedata

# Newlines, and the joiners that some languages and emoji need.
_KEPT = frozenset("\n\u200c\u200d")
# Control characters (which start escape sequences), bidirectional marks, Unicode line separators and lone surrogates.
UNSAFE_CATEGORIES = frozenset(("Cc", "Cf", "Zl", "Zp", "Cs"))


def printable(text: str) -> str:
    """Replace each character that a terminal or browser would interpret.

    Each one becomes �, so the length does not change. Newlines are kept.
    """
    if text.isascii() and text.isprintable():
        return text
    return "".join(_sanitize(each) for each in text)


def one_line(text: str) -> str:
    """Sanitize text and join its lines, so that it cannot forge a line of output."""
    return printable(text.replace("\r\n", " ").replace("\n", " "))


def _sanitize(character: str) -> str:
    if character in _KEPT:
        return character
    if character == "\t":
        return " "
    return "�" if unicodedata.category(character) in UNSAFE_CATEGORIES else character
