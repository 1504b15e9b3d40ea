"""Read credentials from AWS Secrets Manager. Secret values never appear in messages, exception causes or logs."""

from typing import Any

from pydantic import SecretStr

from holdfast.aws import AwsErrors
from holdfast.credentials.decoding import decode_text
from holdfast.credentials.failures import (
    ETCD_TLS,
    KUBERNETES,
    RANCHER,
    SLACK_APP,
    SSH_KEY,
    STORE_KEYS,
    WEBHOOK,
    SecretFormat,
    secret_malformed,
    secret_not_found,
)
from holdfast.credentials.formats import (
    parse_etcd_tls,
    parse_kubernetes_access,
    parse_rancher_key,
    parse_signing_secrets,
    parse_slack_token,
    parse_ssh_key,
    parse_store_keys,
    parse_webhook,
)
from holdfast.errors import PermanentError
from holdfast.models.credentials import EtcdTls, KubernetesAccess, RancherKey, SshKey, Webhook
from holdfast.models.storage import StoreKeys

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


class SecretsManagerCredentials:
    """The Secrets Manager implementation of `CredentialStore`."""

    def __init__(self, client: Any) -> None:
        self._client = client

    def etcd_tls(self, name: str) -> EtcdTls:
        return parse_etcd_tls(name, self._text(name, ETCD_TLS))

    def ssh_key(self, name: str) -> SshKey:
        return parse_ssh_key(name, self._text(name, SSH_KEY))

    def kubernetes(self, name: str) -> KubernetesAccess:
        return parse_kubernetes_access(name, self._text(name, KUBERNETES))

    def store_keys(self, name: str) -> StoreKeys:
        return parse_store_keys(name, self._text(name, STORE_KEYS))

    def slack_token(self, name: str) -> SecretStr:
        return parse_slack_token(name, self._text(name, SLACK_APP))

    def signing_secrets(self, name: str) -> tuple[SecretStr, ...]:
        return parse_signing_secrets(name, self._text(name, SLACK_APP))

    def webhook(self, name: str) -> Webhook:
        return parse_webhook(name, self._text(name, WEBHOOK))

    def rancher(self, name: str) -> RancherKey:
        return parse_rancher_key(name, self._text(name, RANCHER))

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
