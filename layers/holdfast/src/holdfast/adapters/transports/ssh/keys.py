"""Convert the private key in a stored secret to a paramiko key."""

import io

import paramiko
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
    load_ssh_private_key,
)

from holdfast.errors import PermanentError
from holdfast.models.credentials import SshKey


def private_key(secret: SshKey) -> paramiko.PKey:
    """Load the key, converting it to OpenSSH format because paramiko cannot read PKCS #8.

    Raises PermanentError `ssh_key_unusable`. It is raised outside the `except` block, so that it is not chained to a
    parser error that may quote the key.
    """
    pem = secret.private_key.get_secret_value()
    passphrase = secret.passphrase.get_secret_value().encode() if secret.passphrase else None
    load = load_ssh_private_key if "BEGIN OPENSSH" in pem else load_pem_private_key
    reason = "its type is not supported; use ed25519, ECDSA or RSA"
    try:
        loaded = load(pem.encode(), passphrase)
    except TypeError:
        reason = (
            "it is not encrypted, but the secret has a passphrase"
            if passphrase
            else "it is encrypted, and the secret has no passphrase"
        )
    except ValueError, UnsupportedAlgorithm:
        reason = "it cannot be read" + (", or the passphrase is wrong" if passphrase else "")
    else:
        key_class = _paramiko_key_class(loaded)
        if key_class is not None:
            text = loaded.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()).decode()
            return key_class.from_private_key(io.StringIO(text))
    raise PermanentError(
        "ssh_key_unusable",
        f"the SSH key cannot be used: {reason}",
        hint="Check private_key and passphrase in the secret.",
    )


def _paramiko_key_class(loaded: object) -> type[paramiko.PKey] | None:
    match loaded:
        case ed25519.Ed25519PrivateKey():
            return paramiko.Ed25519Key
        case ec.EllipticCurvePrivateKey():
            return paramiko.ECDSAKey
        case rsa.RSAPrivateKey():
            return paramiko.RSAKey
    return None
