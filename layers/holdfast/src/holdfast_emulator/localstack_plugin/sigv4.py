"""Verify a request's AWS Signature Version 4. This module does no I/O.

Source: IAM user guide, "Create a signed AWS API request".
"""

import hashlib
import hmac
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from urllib.parse import quote

_HEADER = re.compile(
    r"AWS4-HMAC-SHA256 +Credential=(?P<key>[^/,]+)/(?P<scope>[^,]+), *SignedHeaders=(?P<headers>[^,]+), *"
    r"Signature=(?P<signature>[0-9a-f]{64})"
)


@dataclass(frozen=True)
class Signature:
    """A parsed signature. `scope` is date/region/service/terminator."""

    key: str
    scope: str
    headers: tuple[str, ...]
    value: str


def signature_of(authorization: str) -> Signature | None:
    """Parse an Authorization header, or return None if it is not SigV4."""
    match = _HEADER.fullmatch(authorization.strip())
    if match is None:
        return None
    return Signature(match["key"], match["scope"], tuple(match["headers"].split(";")), match["signature"])


def is_valid_signature(
    signature: Signature,
    secret: str,
    *,
    method: str,
    path: str,
    query: Sequence[tuple[str, str]],
    headers: Mapping[str, str],
    body: bytes,
) -> bool:
    """Verify the signature. `path` must be raw, `query` decoded and header names lowercase."""
    canonical = "\n".join(
        (
            method,
            quote(path, safe="/~-._"),
            "&".join(sorted(f"{quote(name, safe='~-._')}={quote(value, safe='~-._')}" for name, value in query)),
            *(f"{name}:{' '.join(headers.get(name, '').split())}" for name in signature.headers),
            "",
            ";".join(signature.headers),
            hashlib.sha256(body).hexdigest(),
        )
    )
    hashed = hashlib.sha256(canonical.encode()).hexdigest()
    text = "\n".join(("AWS4-HMAC-SHA256", headers.get("x-amz-date", ""), signature.scope, hashed))
    key = f"AWS4{secret}".encode()
    for part in signature.scope.split("/"):
        key = hmac.digest(key, part.encode(), "sha256")
    return hmac.compare_digest(hmac.digest(key, text.encode(), "sha256").hex(), signature.value)
