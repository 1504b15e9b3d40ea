"""Parse public keys and verify signatures offline.

Keys are SubjectPublicKeyInfo (RFC 5480), as DER or PEM (RFC 7468).
"""

import base64
import binascii
import re

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.ec import ECDSA, SECP256R1, EllipticCurvePublicKey
from cryptography.hazmat.primitives.asymmetric.utils import Prehashed
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_der_public_key

from holdfast.adapters.signing.base import Signing
from holdfast.errors import InvalidInputError

_BLOCK = re.compile(r"-----BEGIN PUBLIC KEY-----([A-Za-z0-9+/=\s]*)-----END PUBLIC KEY-----")


def read_trusted(text: str) -> tuple[bytes, ...]:
    """Convert PEM blocks to DER. Raises InvalidInputError `trusted_keys_invalid`.

    Spaces may replace line feeds, as they do in stack parameters.
    """
    if _BLOCK.sub("", text).strip():
        raise _invalid("expected only PEM blocks of public keys")
    return tuple(_der_of(block) for block in _BLOCK.findall(text))


def _der_of(block: str) -> bytes:
    try:
        der = base64.b64decode("".join(block.split()), validate=True)
    except binascii.Error as error:
        raise _invalid("a block is not valid base64") from error
    if not is_p256(der):
        raise _invalid("a block is not a P-256 public key")
    return der


def _invalid(reason: str) -> InvalidInputError:
    return InvalidInputError(
        "trusted_keys_invalid",
        f"invalid trusted keys: {reason}",
        hint="Use the output of: holdfast backup signing-key",
    )


def is_p256(der: bytes) -> bool:
    return _p256(der) is not None


def _p256(der: bytes) -> EllipticCurvePublicKey | None:
    try:
        key = load_der_public_key(der)
    except ValueError, UnsupportedAlgorithm:
        return None
    return key if isinstance(key, EllipticCurvePublicKey) and isinstance(key.curve, SECP256R1) else None


def is_valid_signature(public_key: bytes, digest: bytes, signature: bytes) -> bool:
    """Return whether `signature` (DER) is valid for `digest` (SHA-256) and `public_key` (DER)."""
    key = _p256(public_key)
    if key is None:
        return False
    try:
        key.verify(signature, digest, ECDSA(Prehashed(SHA256())))
    except InvalidSignature:
        return False
    return True


def pem(public_key: bytes) -> str:
    """Return the key as PEM, with a trailing newline."""
    return load_der_public_key(public_key).public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()


def is_trusted(signing: Signing, digest: bytes, signature: bytes) -> bool:
    """Return whether a trusted key made the signature. Configured keys are tried first, because they need no KMS."""
    if any(is_valid_signature(public_key, digest, signature) for public_key in signing.trusted):
        return True
    return signing.key is not None and is_valid_signature(signing.key.public_key(), digest, signature)
