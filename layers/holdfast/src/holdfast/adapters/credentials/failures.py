"""Errors shared by all credential stores. These functions are never passed a secret's value."""

from datetime import datetime
from typing import NamedTuple

from holdfast.errors import PermanentError


class SecretFormat(NamedTuple):
    """A secret's format, as shown in hints: an example file name and the expected content."""

    file: str
    content: str


ETCD_TLS = SecretFormat("etcd.json", 'JSON with "ca", "cert" and "key", each in PEM with \\n for line breaks')
SSH_KEY = SecretFormat(
    "ssh.json", 'JSON with "private_key" (PEM with \\n for line breaks) and, if the key is encrypted, "passphrase"'
)
KUBERNETES = SecretFormat(
    "kubeconfig",
    "a kubeconfig with embedded certificates and keys (kubectl config view --flatten --minify --raw), or JSON with "
    '"server", "ca" (PEM) and "token"',
)

STORE_KEYS = SecretFormat(
    "store.json", 'JSON with "access_key", "secret_key" and, for short-lived keys, "session_token"'
)
WEBHOOK = SecretFormat(
    "webhook.json",
    'JSON with "url" (https), and optionally "key" (a signing key of at least 16 characters) and "ca" (PEM)',
)
RANCHER = SecretFormat(
    "rancher.json",
    'the bare token, or JSON with "token" (token-xxxxx:secret, as shown by Rancher) and, for a private CA, "ca" (PEM)',
)

SLACK_APP = SecretFormat(
    "slack.json", 'JSON with "signing_secret" (32 letters and digits) and "bot_token" (starts with xoxb-)'
)


def secret_not_found(name: str, secret_format: SecretFormat, detail: str = "") -> PermanentError:
    return PermanentError(
        "secret_not_found",
        f"the secret {name} does not exist" + (f": {detail}" if detail else ""),
        hint=f"put {secret_format.content} into {secret_format.file}, and create it: "
        f"aws secretsmanager create-secret --name {name} --secret-string file://{secret_format.file}",
    )


def secret_malformed(name: str, problem: str, secret_format: SecretFormat) -> PermanentError:
    return PermanentError(
        "secret_malformed", f"the secret {name} is invalid: {problem}", hint=f"provide {secret_format.content}"
    )


def client_certificate_expired(name: str, expired_at: datetime) -> PermanentError:
    return PermanentError(
        "secret_expired",
        f"the client certificate in the secret {name} expired on {expired_at:%Y-%m-%d %H:%M} UTC",
        hint="issue a new certificate, and replace the secret: see docs/reference/transports.md",
    )
