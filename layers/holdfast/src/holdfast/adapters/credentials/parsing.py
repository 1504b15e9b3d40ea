"""The part of a credential store that parses secrets."""

from abc import ABC, abstractmethod

from pydantic import SecretStr

from holdfast.adapters.credentials.failures import (
    ETCD_TLS,
    KUBERNETES,
    RANCHER,
    SLACK_APP,
    SSH_KEY,
    STORE_KEYS,
    WEBHOOK,
    SecretFormat,
)
from holdfast.adapters.credentials.formats import (
    parse_etcd_tls,
    parse_kubernetes_access,
    parse_rancher_key,
    parse_signing_secrets,
    parse_slack_token,
    parse_ssh_key,
    parse_store_keys,
    parse_webhook,
)
from holdfast.models.credentials import EtcdTls, KubernetesAccess, RancherKey, SshKey, Webhook
from holdfast.models.storage import StoreKeys


class ParsedCredentials(ABC):
    """A `CredentialStore` whose subclass reads the text of a secret."""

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

    @abstractmethod
    def _text(self, name: str, secret_format: SecretFormat) -> str: ...
