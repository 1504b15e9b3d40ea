"""Store secrets in AWS Secrets Manager. Secret values never appear in messages, exception causes or logs."""

from collections.abc import Mapping
from typing import Any

from botocore.exceptions import ClientError
from pydantic import SecretStr

from holdfast.adapters.aws import AwsErrors, error_text, tag_list
from holdfast.adapters.credentials.writer import secret_deleted, secret_exists
from holdfast.errors import PermanentError

_ERRORS = AwsErrors(
    unavailable="secrets_unavailable",
    denied="secret_access_denied",
    refused="secrets_refused",
    denied_hint="you need secretsmanager:CreateSecret (secretsmanager:UpdateSecret for --replace), "
    "secretsmanager:TagResource if the stack has tags, and kms:GenerateDataKey, kms:Encrypt and kms:Decrypt on the "
    "stack's secrets key",
)


class SecretsManagerWriter:
    """The SecretWriter for Secrets Manager. `key` is the ARN or alias of a KMS key; `tags` are for new secrets."""

    def __init__(self, client: Any, key: str, tags: Mapping[str, str] | None = None) -> None:
        self._client = client
        self._key = key
        self._tags = {"Tags": tag_list(tags)} if tags else {}

    def exists(self, name: str) -> bool:
        try:
            with _ERRORS.translate(f"look up the secret {name}"):
                try:
                    self._client.describe_secret(SecretId=name)
                except self._client.exceptions.ResourceNotFoundException:
                    return False
        except PermanentError as error:
            if error.code != "secret_access_denied":
                raise
            return False
        return True

    def put(self, name: str, text: SecretStr, *, replace: bool) -> bool:
        with _ERRORS.translate(f"store the secret {name}"):
            if replace and self._replace(name, text):
                return False
            self._create(name, text)
        return True

    def _replace(self, name: str, text: SecretStr) -> bool:
        """Replace the secret's value and its key, which may be an earlier stack's. Return False if it is missing."""
        exceptions = self._client.exceptions
        try:
            self._client.update_secret(SecretId=name, SecretString=text.get_secret_value(), KmsKeyId=self._key)
        except exceptions.ResourceNotFoundException:
            return False
        except exceptions.InvalidRequestException as error:
            _refuse_deleted(name, error)
            raise
        return True

    def _create(self, name: str, text: SecretStr) -> None:
        exceptions = self._client.exceptions
        try:
            self._client.create_secret(
                Name=name,
                Description="Holdfast",
                SecretString=text.get_secret_value(),
                KmsKeyId=self._key,
                **self._tags,
            )
        except exceptions.ResourceExistsException:
            raise secret_exists(name) from None
        except exceptions.InvalidRequestException as error:
            _refuse_deleted(name, error)
            raise


def _refuse_deleted(name: str, error: ClientError) -> None:
    """Raise if the secret is scheduled for deletion. Only the message shows this; the error code is generic."""
    if "deletion" in error_text(error) or "deleted" in error_text(error):
        raise secret_deleted(name) from None
