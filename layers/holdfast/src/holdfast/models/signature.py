"""A manifest's stored signature, and the result of verifying it."""

from typing import Annotated, Literal

from pydantic import StringConstraints

from holdfast.models.base import Model, Sha256Hex, StoredModel

# valid      signed by a trusted key
# missing    trusted keys are configured, but there is no signature
# unchecked  no key is configured
SignatureState = Literal["valid", "missing", "unchecked"]


class ManifestSignature(StoredModel):
    """`manifest.sig`. `signature` is the base64 DER (r, s) signature over the manifest's SHA-256.

    `key` is informational. Verification uses only the installation's trusted keys, never the key named here.
    """

    schema_version: Literal[1] = 1
    algorithm: Literal["ECDSA_SHA_256"] = "ECDSA_SHA_256"
    key: Annotated[str, StringConstraints(max_length=2048)]
    manifest_sha256: Sha256Hex
    signature: Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9+/]{1,200}={0,2}$")]


class PublicKeyInfo(Model):
    """A public key in PEM, with the SHA-256 of its DER form for out-of-band comparison."""

    key: str
    public_key: str
    sha256: Sha256Hex
