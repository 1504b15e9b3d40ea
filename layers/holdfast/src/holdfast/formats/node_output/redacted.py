"""Read what node_scripts/redact.sh prints, and compute the digests that node_scripts/edits.sh compares.

A filter on the node replaces every word with its length, except for a list of settings such as addresses and paths, and
the control plane's flags. It also hides the values of flags that are named like a secret, passwords and queries in
URLs, and the path of a kubeconfig's server. Plans and backups record only the settings that may have to change, with
their positions. Private keys are made on the node.

The hash covers what the filter shows, and the length of the rest, so it cannot be used to guess a password. If a hidden
value is replaced by one of the same length, the edit still applies, and keeps the new value.
"""

import hashlib
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

from holdfast.formats.node_output.yaml_text import MAX_YAML_CHARS
from holdfast.models.settings import HIDDEN

_ESCAPE = re.compile(r"`(r|[0-9]{1,6}`)")
_BYTE_ORDER_MARK, _MARK_BYTES = "`b", 3
TOO_LARGE = "too large"
# The digest detects accidents, and appears in printed commands.
_HASH_CHARS = 16


@dataclass(frozen=True)
class RedactedFile:
    """`text` has one character for each byte of the file, from the byte `offset` on."""

    text: str
    offset: int = 0

    @classmethod
    def read(cls, section: str) -> Self:
        body = section.removeprefix(_BYTE_ORDER_MARK)
        if sum(int(each[:-1]) for each in _ESCAPE.findall(body) if each != "r") > MAX_YAML_CHARS:
            return cls(TOO_LARGE)
        text = _ESCAPE.sub(lambda match: "\r" if match[1] == "r" else HIDDEN * int(match[1][:-1]), body)
        return cls(text, 0 if body == section else _MARK_BYTES)

    @property
    def size(self) -> int:
        return self.offset + len(self.text)

    @property
    def digest(self) -> str:
        shown = re.finditer(f"[^{HIDDEN}]+", self.text)
        return digest([(self.offset + each.start(), each[0]) for each in shown if re.search(r"\w", each[0])], self.size)


def embedded_yaml(text: str) -> str:
    """Return the YAML in a redacted JSON string, without the escapes whose letters are hidden."""
    return re.sub(r"\\.", lambda match: HIDDEN * 2 if HIDDEN in match[0] else match[0], text)


def digest(parts: Sequence[tuple[int, str]], size: int) -> str:
    """Return the digest of a file of `size` bytes that has these texts at these offsets, in ascending order."""
    inner = [(start, kept) for start, text in parts if (kept := text[: max(size - 1 - start, 0)])]
    ranges = (*(f"{start + 1}-{start + len(text)}" for start, text in inner), f"{size}-")
    line = "".join(text for _, text in inner).replace("\n", "\r") + "\r\n"
    return f"{','.join(ranges)}:{hashlib.sha256(line.encode()).hexdigest()[:_HASH_CHARS]}"
