"""The names of encryption keys, as encrypted values carry them.

The API server accepts any non-empty name. It writes `k8s:enc:PROVIDER:VERSION:NAME:` before the ciphertext, and reads a
value with the configured keys whose prefix it has. A name may contain colons, so a value alone does not show where the
name ends. Its label therefore ends at the first colon, unless that colon is part of a timestamp, as in the names that
K3s gives to rotated keys. (Source: apiserver `server/options/encryptionconfig`, `storage/value/transformer.go`.)
"""

import re
from collections.abc import Iterable

ENCRYPTED = b"k8s:enc:"
_LABEL = re.compile(
    rb"k8s:enc:([a-z0-9]{1,32}:v[0-9]{1,2}:[^\0-\x1f:]{1,1024}(?::\d\d:\d\d(?:Z|[+-]\d\d:\d\d))?):",
)
_PLAIN_NAME = re.compile(r"[a-z0-9]+:[A-Za-z0-9._/-]+(?<!-\d\dT\d\d)")


def key_label(data: bytes, start: int = 0, end: int | None = None) -> str | None:
    """Return "provider:version:name" of the value in `data[start:end]`, or None if it has no such header."""
    match = _LABEL.match(data, start, len(data) if end is None else end)
    return match[1].decode(errors="replace") if match else None


def key_name(label: str) -> str:
    """Return the "provider:name" of a label."""
    provider, _, rest = label.partition(":")
    return f"{provider}:{rest.partition(':')[2]}"


def missing_keys(needed: Iterable[str], configured: Iterable[str]) -> list[str]:
    """Return the needed keys that match no configured key, sorted. Both are given as "provider:name"."""
    prefixes = [f"{each}:" for each in configured]
    return sorted({name for name in needed if not any(each.startswith(f"{name}:") for each in prefixes)})


def is_plain_name(name: str) -> bool:
    """Return whether every release lists this "provider:name" in a secrets bundle's record.

    Older ones omitted names with other characters, and cut a label off at the first colon of a timestamp.
    """
    return _PLAIN_NAME.fullmatch(name) is not None
