"""Extract a host key fingerprint from the output of any OpenSSH tool."""

import binascii
import hashlib
import re
from base64 import b64decode, b64encode

_FINGERPRINT = re.compile(r"(?i:sha256):([A-Za-z0-9+/]{43})(?![A-Za-z0-9+/])")
_PUBLIC_KEY = re.compile(r"(?:^|\s)(?:ssh|ecdsa|sk-ssh|sk-ecdsa)-\S{1,60}\s+(AAAA[A-Za-z0-9+/]{16,4000}={0,2})(?:\s|$)")


def as_fingerprint(value: object) -> object:
    """Convert a line from `ssh-keygen -lf`, ssh-keyscan, known_hosts or a .pub file to `SHA256:…`.

    Other values are returned unchanged.
    """
    if not isinstance(value, str):
        return value
    if fingerprint := _FINGERPRINT.search(value):
        return f"SHA256:{fingerprint[1]}"
    public = _PUBLIC_KEY.search(value)
    if public is None:
        return value
    try:
        key = b64decode(public[1], validate=True)
    except binascii.Error:
        return value
    return "SHA256:" + b64encode(hashlib.sha256(key).digest()).decode("ascii").rstrip("=")
