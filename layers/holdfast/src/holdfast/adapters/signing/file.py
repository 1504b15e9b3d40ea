"""The signing key of a data folder."""

from cryptography.hazmat.primitives.asymmetric.ec import ECDSA, EllipticCurvePrivateKey
from cryptography.hazmat.primitives.asymmetric.utils import Prehashed
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from holdfast.errors import PermanentError


class FileSigningKey:
    def __init__(self, name: str, private: EllipticCurvePrivateKey) -> None:
        self.name, self._private = name, private

    def sign(self, digest: bytes) -> bytes:
        if len(digest) != SHA256.digest_size:
            raise PermanentError("signing_refused", f"a SHA-256 digest has 32 bytes, not {len(digest)}")
        return self._private.sign(digest, ECDSA(Prehashed(SHA256())))

    def public_key(self) -> bytes:
        return self._private.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)

    def refuse_unusable(self) -> None:
        """Do nothing: unlike a KMS key, one that was read from its file cannot be disabled."""
