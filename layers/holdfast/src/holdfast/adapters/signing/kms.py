"""An AWS KMS key of type ECC_NIST_P256 for SIGN_VERIFY.

Sign and GetPublicKey reject keys that are disabled (DisabledException) or pending deletion (KMSInvalidStateException);
DescribeKey works in every state. Source: AWS KMS API reference.
"""

from typing import Any

from botocore.exceptions import ClientError

from holdfast.adapters.aws import AwsErrors, error_code, error_text
from holdfast.adapters.signing.public_keys import is_p256
from holdfast.errors import PermanentError

_ERRORS = AwsErrors(
    unavailable="signing_unavailable",
    denied="signing_access_denied",
    refused="signing_refused",
    denied_hint="Allow kms:GetPublicKey and kms:DescribeKey on the signing key, and kms:Sign for the roles that sign "
    "(docs/reference/iam.md).",
)
_UNUSABLE = frozenset(
    {
        "DisabledException",
        "InvalidKeyUsageException",
        "KMSInvalidStateException",
        "NotFoundException",
        "UnsupportedOperationException",
    }
)
_SPEC, _USAGE, _ALGORITHM = "ECC_NIST_P256", "SIGN_VERIFY", "ECDSA_SHA_256"


class KmsSigningKey:
    def __init__(self, kms: Any, arn: str) -> None:
        self._kms = kms
        self.name = arn
        self._public_key = b""

    def sign(self, digest: bytes) -> bytes:
        response = self._call(
            "sign",
            "sign with the key",
            Message=digest,
            MessageType="DIGEST",
            SigningAlgorithm=_ALGORITHM,
        )
        return bytes(response["Signature"])

    def public_key(self) -> bytes:
        if not self._public_key:
            response = self._call("get_public_key", "get the public key of")
            der = bytes(response["PublicKey"])
            if not is_p256(der):
                raise self._unusable(f"its type is not {_SPEC}")
            self._public_key = der
        return self._public_key

    def refuse_unusable(self) -> None:
        metadata = self._call("describe_key", "describe the key")["KeyMetadata"]
        spec, usage = metadata.get("KeySpec"), metadata.get("KeyUsage")
        if (spec, usage) != (_SPEC, _USAGE):
            raise self._unusable(f"its type is {spec} for {usage}, but must be {_SPEC} for {_USAGE}")
        if metadata["KeyState"] != "Enabled":
            raise self._unusable(f"it is {metadata['KeyState']}")

    def _call(self, operation: str, action: str, **parameters: Any) -> dict[str, Any]:
        with _ERRORS.translate(f"{action} {self.name}"):
            try:
                response: dict[str, Any] = getattr(self._kms, operation)(KeyId=self.name, **parameters)
            except ClientError as error:
                if error_code(error) in _UNUSABLE:
                    raise self._unusable(error_text(error)) from error
                raise
        return response

    def _unusable(self, reason: str) -> PermanentError:
        return PermanentError(
            "signing_key_unusable",
            f"the signing key {self.name} cannot be used: {reason}",
            hint="Enable it, cancel its deletion, or deploy the stack with another key (docs/reference/signing.md).",
        )
