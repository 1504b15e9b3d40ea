"""The contract of a signing key, tested by tests/contract/test_signing_contract.py.

Implementations raise TransientError `signing_unavailable`, and PermanentError `signing_access_denied`,
`signing_refused` or `signing_key_unusable` (disabled, pending deletion, missing, or of the wrong type).
"""

from dataclasses import dataclass
from typing import Protocol


class SigningKey(Protocol):
    """An ECDSA P-256 key. The private key is never exposed."""

    @property
    def name(self) -> str:
        """The key's name in signatures: for KMS, its ARN."""

    def sign(self, digest: bytes) -> bytes:
        """Sign a SHA-256 digest, and return the signature as DER. The signature differs on every call."""

    def public_key(self) -> bytes:
        """Return the SubjectPublicKeyInfo as DER, cached for the life of the process."""

    def refuse_unusable(self) -> None:
        """Raise `signing_key_unusable` if the key cannot sign."""


@dataclass(frozen=True)
class Signing:
    """The signing key, if any, and the trusted public keys (DER).

    The trusted keys can include former signing keys and the current one. They verify signatures without KMS.
    """

    key: SigningKey | None = None
    trusted: tuple[bytes, ...] = ()

    @property
    def is_required(self) -> bool:
        """Whether manifests must be signed."""
        return self.key is not None or bool(self.trusted)
