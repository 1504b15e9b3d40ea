"""Parse the JSON body of a list response while it arrives, holding little more than one item in memory."""

import codecs
import json
import re
from collections.abc import Iterable, Iterator
from typing import Any

# etcd stores at most 1.5 MiB by default, and JSON can be several times larger.
_MAX_VALUE_CHARS = 32 << 20
_TOKEN = re.compile(r"[^ \t\r\n]")


class ListBody:
    """Iterating yields each item and its text. After that, `fields` has the list's other fields.

    Raises ValueError if the body is malformed or ends early. The error never quotes the body.
    """

    def __init__(self, chunks: Iterable[bytes]) -> None:
        self.fields: dict[str, Any] = {}
        self._pieces = codecs.iterdecode(chunks, "utf-8", errors="replace")
        self._decode = json.JSONDecoder().raw_decode
        self._text, self._position = "", 0

    def __iter__(self) -> Iterator[tuple[Any, str]]:
        self._take("{")
        for _ in self._members("}"):
            name, _text = self._value()
            self._take(":")
            if name == "items" and self._peek() == "[":
                self._take("[")
                yield from (self._value() for _ in self._members("]"))
            else:
                self.fields[str(name)] = self._value()[0]
        if self._text[self._position :].strip() or any(piece.strip() for piece in self._pieces):
            raise ValueError("text follows the list")

    def _members(self, closing: str) -> Iterator[None]:
        """Pause before each member of an object or array."""
        if self._peek() == closing:
            self._take(closing)
            return
        yield
        while self._take(f",{closing}") == ",":
            yield

    def _take(self, allowed: str) -> str:
        character = self._peek()
        if character not in allowed:
            raise ValueError(f"expected one of {allowed}")
        self._position += 1
        return character

    def _peek(self) -> str:
        while (token := _TOKEN.search(self._text, self._position)) is None:
            self._position = len(self._text)
            self._read_more()
        self._position = token.start()
        return token[0]

    def _value(self) -> tuple[Any, str]:
        self._peek()
        while True:
            try:
                value, end = self._decode(self._text, self._position)
            except ValueError, RecursionError:
                end = 0
            # Without the next character, a number could be incomplete.
            if 0 < end < len(self._text) and self._text[end] not in ".eE":
                text, self._position = self._text[self._position : end], end
                return value, text
            self._read_more()

    def _read_more(self) -> None:
        """At least double the unparsed text, so that a large value is not parsed once for each chunk."""
        pieces, added = [self._text[self._position :]], 0
        if len(pieces[0]) > _MAX_VALUE_CHARS:
            raise ValueError("a value is malformed or too large")
        while added <= len(pieces[0]) and (piece := next(self._pieces, None)) is not None:
            pieces.append(piece)
            added += len(piece)
        if not added:
            raise ValueError("the list is malformed or truncated")
        self._text, self._position = "".join(pieces), 0
