"""Assemble a TLS client certificate chain and key from the PEM blocks in a secret.

TLS needs the leaf certificate first, followed by its issuers. Bundles come in any order, and a mismatched key would
otherwise surface later as an unexplained handshake failure.
"""

import warnings
from collections.abc import Mapping
from datetime import datetime

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.utils import CryptographyDeprecationWarning

from holdfast.adapters.credentials.failures import SecretFormat, secret_malformed
from holdfast.models.pem import is_encrypted, private_key


def normalize_key(text: str) -> str:
    """Return the key in a format that TLS libraries accept.

    If the key must be converted first, raises ValueError with the command that does so.
    """
    key = private_key(text)
    if key.startswith("-----BEGIN OPENSSH"):
        raise ValueError("is in OpenSSH format; to convert it: ssh-keygen -p -N '' -m PKCS8 -f KEY")
    if is_encrypted(key):
        raise ValueError("is encrypted; remove the passphrase with openssl pkey -in KEY -out KEY.plain")
    return key


def leaf_first(name: str, fields: Mapping[str, object], secret_format: SecretFormat) -> dict[str, object]:
    """Reorder `cert` so that the certificate matching `key` comes first, followed by its issuers.

    Raises `secret_malformed` if none matches. Unparsable values are left for the model to reject.
    """
    cert, key = fields.get("cert"), fields.get("key")
    if not isinstance(cert, str) or not isinstance(key, str):
        return dict(fields)
    try:
        public_key = serialization.load_pem_private_key(key.encode(), password=None).public_key()
        certificates = _load_certificates(cert)
    except TypeError, ValueError, UnsupportedAlgorithm:
        return dict(fields)
    leaf = next((each for each in certificates if each.public_key() == public_key), None)
    if leaf is None:
        ca = fields.get("ca")
        detail = '; it matches the one in "ca"' if isinstance(ca, str) and _matches_ca(public_key, ca) else ""
        raise secret_malformed(name, f'"key" does not belong to the certificate in "cert"{detail}', secret_format)
    chain = [leaf]
    # The chain grows during the loop. Take every match: an issuer that was renewed with a new key has two certificates.
    for link in chain:
        chain += [each for each in certificates if each.subject == link.issuer and each not in chain]
    return dict(fields) | {"cert": "".join(each.public_bytes(serialization.Encoding.PEM).decode() for each in chain)}


def not_after(cert: str) -> datetime:
    """Return the expiry time of the first certificate in `cert`, in UTC."""
    return _load_certificates(cert)[0].not_valid_after_utc


def _load_certificates(text: str) -> list[x509.Certificate]:
    with warnings.catch_warnings():  # kubeadm's etcd CA has serial number 0 (observed with 1.20)
        warnings.simplefilter("ignore", CryptographyDeprecationWarning)
        return x509.load_pem_x509_certificates(text.encode())


def _matches_ca(public_key: object, ca: str) -> bool:
    """Return whether the key matches a certificate in `ca`.

    If so, either the secret holds the CA's key, or `ca` and `cert` are swapped.
    """
    try:
        return any(each.public_key() == public_key for each in _load_certificates(ca))
    except ValueError:
        return False
