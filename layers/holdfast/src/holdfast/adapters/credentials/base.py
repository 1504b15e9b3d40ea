"""The contract for reading credentials. Secret values never reach a log, an event, a plan or an error message."""

from typing import Protocol

from pydantic import SecretStr

from holdfast.models.credentials import EtcdTls, KubernetesAccess, RancherKey, SshKey, Webhook
from holdfast.models.storage import StoreKeys


class DataKeys(Protocol):
    """Keys that one function can pass to another without revealing them. `owner` names what a key encrypts.

    Methods raise PermanentError `secret_access_denied` or `secrets_refused`, or TransientError `secrets_unavailable`.
    """

    def generate(self, owner: str) -> tuple[bytes, bytes]:
        """Return a new 256-bit key, and its wrapped form, which is no secret."""

    def unwrap(self, wrapped: bytes, owner: str) -> bytes:
        """Return the key. Raises `secrets_refused` if it was generated for another owner."""


class CredentialStore(Protocol):
    """Each method reads the secret `name` in one format.

    Methods raise PermanentError `secret_not_found`, `secret_access_denied`, `secret_malformed` (naming the field, never
    its value) or `secrets_refused`, or TransientError `secrets_unavailable`.
    """

    def etcd_tls(self, name: str) -> EtcdTls:
        """Read JSON {"ca", "cert", "key"}, all in PEM."""

    def ssh_key(self, name: str) -> SshKey:
        """Read JSON {"private_key": PEM, "passphrase": optional}."""

    def kubernetes(self, name: str) -> KubernetesAccess:
        """Read the current context of a kubeconfig (YAML or JSON), or JSON {"server", "ca", "token"}.

        Also raises RefusedError `kubeconfig_runs_programs` for exec plugins and auth providers, and
        `kubeconfig_names_files` for files that are referenced instead of embedded.
        """

    def store_keys(self, name: str) -> StoreKeys:
        """Read JSON {"access_key", "secret_key", "session_token": optional}."""

    def slack_token(self, name: str) -> SecretStr:
        """Read the bot token from a Slack app's secret, JSON {"signing_secret", "bot_token"}."""

    def signing_secrets(self, name: str) -> tuple[SecretStr, ...]:
        """Read a Slack app's signing secrets. There are two during a rotation."""

    def webhook(self, name: str) -> Webhook:
        """Read JSON {"url", "key": optional, "ca": optional PEM}."""

    def rancher(self, name: str) -> RancherKey:
        """Read JSON {"token", "ca": optional PEM}, or a bare Rancher API token."""
