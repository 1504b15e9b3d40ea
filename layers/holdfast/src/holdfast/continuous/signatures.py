"""The signatures of roll-ups.

`<roll-up>.sig` is an ECDSA signature (DER) of the roll-up's header, by the key that signs manifests. The header covers
the rest of the file, and starts with the format's name, so that it cannot pass for another signed document.
"""

import hashlib

from holdfast.adapters.signing.base import Signing
from holdfast.adapters.signing.public_keys import is_trusted
from holdfast.adapters.storage.base import ObjectReader, ObjectWriter
from holdfast.common.log_keys import signature_key
from holdfast.errors import DamagedError, none_on
from holdfast.models.signature import SignatureState

_MAX_SIGNATURE_BYTES = 72


def sign_rollup(writer: ObjectWriter, signing: Signing, key: str, header_bytes: bytes) -> None:
    """Store the signature, if the installation has a key. Call this before storing the roll-up."""
    if signing.key is not None:
        signature = signing.key.sign(hashlib.sha256(header_bytes).digest())
        writer.put(signature_key(key), signature, content_type="application/octet-stream")


def rollup_signature(reader: ObjectReader, signing: Signing, key: str, header_bytes: bytes) -> SignatureState:
    """Check a roll-up's signature. Raises DamagedError `log_damaged` if no trusted key made it for this header."""
    if not signing.is_required:
        return "unchecked"
    stored = none_on("object_not_found", lambda: reader.head(signature_key(key)))
    if stored is None:
        return "missing"
    digest = hashlib.sha256(header_bytes).digest()
    if stored.size > _MAX_SIGNATURE_BYTES or not is_trusted(signing, digest, reader.read(stored.key)):
        raise DamagedError(
            "log_damaged",
            f"{key} was modified, or was not signed with a trusted key",
            hint="Use a backup, and find out who wrote to the backups. If you changed the signing key, trust the old "
            "one: see docs/reference/signing.md.",
            key=key,
        )
    return "valid"
