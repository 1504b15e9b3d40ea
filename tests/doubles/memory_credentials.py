"""An in-memory credential store. Like Secrets Manager, it holds raw text, so tests can use malformed secrets."""

import os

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
    secret_not_found,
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
from holdfast.adapters.credentials.writer import secret_exists
from holdfast.adapters.faults import FaultInjector
from holdfast.errors import PermanentError
from holdfast.models.credentials import EtcdTls, KubernetesAccess, RancherKey, SshKey, Webhook
from holdfast.models.storage import StoreKeys


class MemoryDataKeys:
    def __init__(self) -> None:
        self._keys: dict[tuple[bytes, str], bytes] = {}

    def generate(self, owner: str) -> tuple[bytes, bytes]:
        key, wrapped = os.urandom(32), os.urandom(32)
        self._keys[wrapped, owner] = key
        return key, wrapped

    def unwrap(self, wrapped: bytes, owner: str) -> bytes:
        if (wrapped, owner) not in self._keys:
            raise PermanentError("secrets_refused", f"could not decrypt the key of {owner}")
        return self._keys[wrapped, owner]


class MemoryCredentials(FaultInjector):
    def __init__(self, secrets: dict[str, str] | None = None) -> None:
        super().__init__()
        self._secrets = dict(secrets or {})

    def put(self, name: str, text: str) -> None:
        self._secrets[name] = text

    def etcd_tls(self, name: str) -> EtcdTls:
        self._raise_injected("etcd_tls")
        return parse_etcd_tls(name, self._text(name, ETCD_TLS))

    def ssh_key(self, name: str) -> SshKey:
        self._raise_injected("ssh_key")
        return parse_ssh_key(name, self._text(name, SSH_KEY))

    def kubernetes(self, name: str) -> KubernetesAccess:
        self._raise_injected("kubernetes")
        return parse_kubernetes_access(name, self._text(name, KUBERNETES))

    def store_keys(self, name: str) -> StoreKeys:
        self._raise_injected("store_keys")
        return parse_store_keys(name, self._text(name, STORE_KEYS))

    def slack_token(self, name: str) -> SecretStr:
        self._raise_injected("slack_token")
        return parse_slack_token(name, self._text(name, SLACK_APP))

    def signing_secrets(self, name: str) -> tuple[SecretStr, ...]:
        self._raise_injected("signing_secrets")
        return parse_signing_secrets(name, self._text(name, SLACK_APP))

    def webhook(self, name: str) -> Webhook:
        self._raise_injected("webhook")
        return parse_webhook(name, self._text(name, WEBHOOK))

    def rancher(self, name: str) -> RancherKey:
        self._raise_injected("rancher")
        return parse_rancher_key(name, self._text(name, RANCHER))

    def _text(self, name: str, secret_format: SecretFormat) -> str:
        if name not in self._secrets:
            raise secret_not_found(name, secret_format)
        return self._secrets[name]


class MemorySecretWriter(FaultInjector):
    """An in-memory SecretWriter. Tests inspect `secrets`."""

    def __init__(self) -> None:
        super().__init__()
        self.secrets: dict[str, str] = {}

    def exists(self, name: str) -> bool:
        self._raise_injected("exists")
        return name in self.secrets

    def put(self, name: str, text: SecretStr, *, replace: bool) -> bool:
        self._raise_injected("put")
        new = name not in self.secrets
        if not new and not replace:
            raise secret_exists(name)
        self.secrets[name] = text.get_secret_value()
        return new
