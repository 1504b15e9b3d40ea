"""Fingerprints of public keys, by which a cluster's own keys are recognized."""

import base64
import binascii
import hashlib
import re
from contextlib import suppress

_BLOCK = re.compile(r"-----BEGIN PUBLIC KEY-----([A-Za-z0-9+/=\s]+)-----END")
_MAX_KEYS = 4


def fingerprint(key: bytes) -> str:
    """Return the start of the hash that `kubeadm join` takes as --discovery-token-ca-cert-hash. `key` is in DER."""
    return hashlib.sha256(key).hexdigest()[:16]


def public_keys(text: str) -> tuple[str, ...]:
    """Return the fingerprints of the PEM blocks in a text. Invalid blocks are skipped."""
    found = []
    for block in _BLOCK.findall(text)[:_MAX_KEYS]:
        with suppress(binascii.Error):
            found.append(fingerprint(base64.b64decode(block)))
    return tuple(found)
