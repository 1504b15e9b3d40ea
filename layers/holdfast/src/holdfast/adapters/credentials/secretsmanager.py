"""Read credentials from AWS Secrets Manager. Secret values never appear in messages, exception causes or logs."""

from typing import Any

from holdfast.adapters.aws import AwsErrors
from holdfast.adapters.credentials.decoding import decode_text
from holdfast.adapters.credentials.failures import (
    SecretFormat,
    secret_malformed,
    secret_not_found,
)
from holdfast.adapters.credentials.parsing import ParsedCredentials
from holdfast.errors import PermanentError

_DECRYPT_HINT = (
    "grant the role secretsmanager:GetSecretValue on the secret and kms:Decrypt on its key; "
    "holdfast doctor finds secrets that still use the key of another stack"
)
_ERRORS = AwsErrors(
    unavailable="secrets_unavailable",
    denied="secret_access_denied",
    refused="secrets_refused",
    denied_hint=_DECRYPT_HINT,
)


class SecretsManagerCredentials(ParsedCredentials):
    """The Secrets Manager implementation of `CredentialStore`."""

    def __init__(self, client: Any) -> None:
        self._client = client

    def _text(self, name: str, secret_format: SecretFormat) -> str:
        exceptions = self._client.exceptions
        with _ERRORS.translate(f"read the secret {name}"):
            try:
                response = self._client.get_secret_value(SecretId=name)
            except exceptions.ResourceNotFoundException:
                raise secret_not_found(name, secret_format) from None
            except exceptions.InvalidRequestException as error:
                # Secrets Manager returns this for a secret that is scheduled for deletion.
                raise secret_not_found(name, secret_format, str(error.response["Error"]["Message"])) from None
            except exceptions.DecryptionFailure:
                raise PermanentError(
                    "secret_access_denied",
                    f"the secret {name} cannot be decrypted with its KMS key",
                    hint=_DECRYPT_HINT,
                ) from None
        if "SecretString" in response:
            return str(response["SecretString"])
        # `--secret-binary fileb://FILE` stores the file's bytes, in whichever encoding the editor used.
        text = decode_text(response["SecretBinary"])
        if text is None:
            raise secret_malformed(name, "it is stored as binary and is not UTF-8 text", secret_format)
        return text
