"""Credentials parsed from a secret. A `ClusterSpec` holds only the secret's name."""

import re
import ssl
from datetime import datetime
from typing import TYPE_CHECKING, Annotated, Self

from pydantic import AfterValidator, Field, SecretStr, model_validator

from holdfast.models.base import Model

# `cryptography` is imported lazily: every Lambda function loads these models, but few read a secret.
if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
    from cryptography.hazmat.primitives.serialization import SSHPrivateKeyTypes
    from cryptography.x509 import Certificate


def _pem(label: str) -> AfterValidator:
    def check(value: SecretStr) -> SecretStr:
        if not re.search(rf"-----BEGIN (?:[A-Z]+ )?{label}-----", value.get_secret_value()):
            raise ValueError(f"is not PEM: it needs a line -----BEGIN {label}-----")
        return value

    return AfterValidator(check)


def _leaf_certificate(pem: SecretStr) -> "Certificate":
    from cryptography import x509

    try:
        return x509.load_pem_x509_certificates(pem.get_secret_value().encode())[0]
    except ValueError as error:
        raise ValueError("cert is not a valid X.509 certificate") from error


def _check_ca_bundle(pem: SecretStr) -> None:
    """Validate the CAs with OpenSSL, the library that later uses them for TLS.

    The `cryptography` package would not do: it rejects serial number 0, which kubeadm's etcd CA has (seen in 1.20).
    """
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=pem.get_secret_value())
    except ssl.SSLError as error:
        raise ValueError("ca is not a valid X.509 certificate") from error


def _check_pair(cert: SecretStr, pem: SecretStr) -> None:
    from cryptography.hazmat.primitives import serialization

    leaf = _leaf_certificate(cert)
    try:
        key = serialization.load_pem_private_key(pem.get_secret_value().encode(), password=None)
    except TypeError as error:
        raise ValueError("key is encrypted; provide it unencrypted") from error
    except ValueError as error:
        raise ValueError("key is not a valid private key") from error
    if key.public_key() != leaf.public_key():
        raise ValueError('"key" does not belong to the certificate in "cert"')


def _check_token(token: SecretStr) -> SecretStr:
    """Validate a token, stripping the surrounding whitespace that files add."""
    text = token.get_secret_value().strip()
    if not re.fullmatch(r"[\x21-\x7e]+", text):
        raise ValueError("is not a valid token: it must be one line of printable characters without spaces")
    return SecretStr(text)


class EtcdTls(Model):
    """Mutual TLS credentials for etcd, in PEM. All are treated as secrets, to keep them out of logs.

    `ca` may hold several certificates, and `cert` a chain with the leaf first. The key must be unencrypted and match
    `cert`; a mismatch would otherwise surface as an unexplained handshake failure. `server_token` is the K3s or RKE2
    token that a new machine needs to read the database.
    """

    ca: Annotated[SecretStr, _pem("CERTIFICATE")]
    cert: Annotated[SecretStr, _pem("CERTIFICATE")]
    key: Annotated[SecretStr, _pem("PRIVATE KEY")]
    server_token: Annotated[SecretStr, AfterValidator(_check_token)] | None = None

    @model_validator(mode="after")
    def _key_belongs_to_certificate(self) -> Self:
        _check_ca_bundle(self.ca)
        _check_pair(self.cert, self.key)
        return self

    @property
    def client_not_after(self) -> datetime:
        """When the client certificate expires, in UTC."""
        return _leaf_certificate(self.cert).not_valid_after_utc


class SshKey(Model):
    """An SSH private key in any format that OpenSSH writes, with its `passphrase` if encrypted."""

    private_key: Annotated[SecretStr, _pem("PRIVATE KEY")]
    passphrase: SecretStr | None = None

    def load(self) -> "PrivateKeyTypes | SSHPrivateKeyTypes":
        from cryptography.hazmat.primitives import serialization

        pem = self.private_key.get_secret_value()
        load = serialization.load_ssh_private_key if "BEGIN OPENSSH" in pem else serialization.load_pem_private_key
        passphrase = self.passphrase.get_secret_value() if self.passphrase else ""
        return load(pem.encode(), passphrase.encode() or None)

    @model_validator(mode="after")
    def _check_key(self) -> Self:
        from cryptography.exceptions import UnsupportedAlgorithm

        try:
            self.load()
        except TypeError as error:
            raise ValueError("passphrase is required if private_key is encrypted, and not allowed otherwise") from error
        except (ValueError, UnsupportedAlgorithm) as error:
            raise ValueError("private_key is not a valid SSH key, or the passphrase is wrong") from error
        return self


def _check_server_url(server: str) -> str:
    if not re.fullmatch(r"https://[^\s/?#@]+(/[^\s?#]*)?", server):
        raise ValueError("must be an API server URL: https://HOST[:PORT][/PATH]")
    return server.rstrip("/")


def _webhook_url(url: SecretStr) -> SecretStr:
    """Validate a webhook URL. Anyone who knows the URL can post to it, so it is never displayed or sent unencrypted."""
    if not re.fullmatch(r"https://[A-Za-z0-9.-]+(:[0-9]{1,5})?(/[\x21-\x7e]*)?", url.get_secret_value()):
        raise ValueError("must be a webhook URL: https://HOST[:PORT]/PATH, without a user name or spaces")
    return url


class Webhook(Model):
    """A webhook. `key` signs its messages (HMAC-SHA256), and `ca` is a private CA in PEM."""

    url: Annotated[SecretStr, AfterValidator(_webhook_url)]
    key: Annotated[SecretStr, Field(min_length=16)] | None = None
    ca: Annotated[SecretStr, _pem("CERTIFICATE")] | None = None

    @model_validator(mode="after")
    def _check_ca(self) -> Self:
        if self.ca is not None:
            _check_ca_bundle(self.ca)
        return self


class KubernetesAccess(Model):
    """Credentials for a cluster's API. `ca` is PEM, or None for the system's CAs.

    Authenticates with either `token` or the pair `cert` and `key`. Tokens are passed unchanged (OpenShift's sha256~…,
    EKS's k8s-aws-v1.…).
    """

    server: Annotated[str, AfterValidator(_check_server_url)]
    ca: Annotated[SecretStr, _pem("CERTIFICATE")] | None = None
    token: Annotated[SecretStr, AfterValidator(_check_token)] | None = None
    cert: Annotated[SecretStr, _pem("CERTIFICATE")] | None = None
    key: Annotated[SecretStr, _pem("PRIVATE KEY")] | None = None
    server_name: str | None = None

    @model_validator(mode="after")
    def _require_one_identity(self) -> Self:
        if self.ca is not None:
            _check_ca_bundle(self.ca)
        if (self.cert is None) != (self.key is None):
            raise ValueError("a client certificate and its key must be given together")
        if (self.token is None) == (self.cert is None):
            raise ValueError("provide either a token or a client certificate")
        if self.cert is not None and self.key is not None:
            _check_pair(self.cert, self.key)
        return self


def _bearer_token(token: SecretStr) -> SecretStr:
    if not re.fullmatch(r"[^:]+:[^:]+", token.get_secret_value()):
        raise ValueError(
            "is only half of a Rancher API key: use the bearer token, which has the form ACCESS_KEY:SECRET_KEY"
        )
    return token


class RancherKey(Model):
    """A Rancher API token. `ca` is PEM, or None for the system's CAs."""

    token: Annotated[SecretStr, AfterValidator(_check_token), AfterValidator(_bearer_token)]
    ca: Annotated[SecretStr, _pem("CERTIFICATE")] | None = None

    @model_validator(mode="after")
    def _check_ca(self) -> Self:
        if self.ca is not None:
            _check_ca_bundle(self.ca)
        return self
