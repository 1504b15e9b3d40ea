"""Data keys from AWS KMS."""

from typing import Any

from holdfast.adapters.aws import AwsErrors

_ERRORS = AwsErrors(
    unavailable="secrets_unavailable",
    denied="secret_access_denied",
    refused="secrets_refused",
    denied_hint="Allow kms:GenerateDataKey and kms:Decrypt on the stack's key for secrets.",
)


class KmsDataKeys:
    def __init__(self, kms: Any, arn: str) -> None:
        self._kms, self._arn = kms, arn

    def generate(self, owner: str) -> tuple[bytes, bytes]:
        with _ERRORS.translate(f"generate a key for {owner} with {self._arn}"):
            key = self._kms.generate_data_key(KeyId=self._arn, KeySpec="AES_256", EncryptionContext=_context(owner))
        return bytes(key["Plaintext"]), bytes(key["CiphertextBlob"])

    def unwrap(self, wrapped: bytes, owner: str) -> bytes:
        with _ERRORS.translate(f"decrypt the key of {owner} with {self._arn}"):
            key = self._kms.decrypt(KeyId=self._arn, CiphertextBlob=wrapped, EncryptionContext=_context(owner))
        return bytes(key["Plaintext"])


def _context(owner: str) -> dict[str, str]:
    """The roles' policies require this purpose, so their permission does not extend to bundles or credentials."""
    return {"holdfast:purpose": "snapshot-key", "holdfast:owner": owner}
