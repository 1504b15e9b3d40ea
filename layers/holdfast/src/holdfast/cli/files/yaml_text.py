"""Normalize typed or pasted text for the YAML parser.

Unicode spaces become plain spaces, line endings are unified, accents are composed and invisible characters are removed.
Tabs become spaces, except in indentation, where their width is ambiguous.
Line and column numbers in the result match what the user sees.
"""

import re
import unicodedata

_UNICODE_SPACES = dict.fromkeys((0xA0, *range(0x2000, 0x200B), 0x2028, 0x2029, 0x202F, 0x205F, 0x3000), " ")
_INVISIBLE = dict.fromkeys((0xAD, 0x200B, 0x200E, 0x2060, 0xFEFF))
_BETWEEN_WORDS = re.compile(r"(?<=\S)[ \t]+|^[ \t]+(?=#|$)", re.MULTILINE)


def normalize_text(text: str) -> str:
    text = (
        unicodedata.normalize("NFC", text.translate(_UNICODE_SPACES | _INVISIBLE))
        .replace("\r\n", "\n")
        .replace("\r", "\n")
    )
    if text.lstrip().startswith("{"):
        return text.replace("\t", " ")  # JSON, where indentation is insignificant
    return _BETWEEN_WORDS.sub(lambda match: " " * len(match[0]), text)
