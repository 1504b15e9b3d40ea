"""Encrypt secrets for one node, because Systems Manager retains command parameters.

For each step, the node generates an RSA key pair. We encrypt a random password with the public key (OAEP, SHA-256). The
password encrypts the secrets in the format of `openssl enc -aes-256-cbc -md sha256 -pbkdf2 -iter 10000`: "Salted__", 8
bytes of salt, then the data. The key and IV come from PBKDF2-HMAC-SHA256 (openssl-enc(1); apps/enc.c in OpenSSL 3).
node_scripts/step.sh decrypts the secrets. There is no MAC: anyone who can alter a command's parameters can already run
any command.
"""

import base64
import binascii
import secrets
from collections.abc import Mapping

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.kdf.pbkdf2 import PBKDF2HMAC
from cryptography.hazmat.primitives.padding import PKCS7
from pydantic import SecretStr

from holdfast.adapters.transports.steps import SealedSecrets, assignments
from holdfast.errors import PermanentError

ITERATIONS = 10_000
MIN_KEY_BITS = 2048


def seal(where: str, values: Mapping[str, SecretStr], public_key: str) -> SealedSecrets:
    """Encrypt `values` for the node's `public_key` (SubjectPublicKeyInfo, DER, base64).

    Raises PermanentError `ssm_key_refused`.
    """
    key = _load_public_key(where, public_key)
    password = secrets.token_hex(32).encode()
    text = assignments({name: value.get_secret_value() for name, value in values.items()})
    oaep = padding.OAEP(padding.MGF1(hashes.SHA256()), hashes.SHA256(), None)
    return SealedSecrets(
        password=base64.b64encode(key.encrypt(password, oaep)).decode(),
        data=base64.b64encode(_encrypt(password, text.encode())).decode(),
    )


def _load_public_key(where: str, public_key: str) -> rsa.RSAPublicKey:
    try:
        key = serialization.load_der_public_key(base64.b64decode(public_key, validate=True))
    except ValueError, binascii.Error, UnsupportedAlgorithm:
        raise _refused(where, "the node sent an invalid public key") from None
    if not isinstance(key, rsa.RSAPublicKey) or key.key_size < MIN_KEY_BITS:
        raise _refused(where, f"the node's key is not an RSA key of at least {MIN_KEY_BITS} bits")
    return key


def _encrypt(password: bytes, data: bytes) -> bytes:
    salt = secrets.token_bytes(8)
    derived = PBKDF2HMAC(hashes.SHA256(), 48, salt, ITERATIONS).derive(password)
    padder = PKCS7(128).padder()
    encryptor = Cipher(algorithms.AES256(derived[:32]), modes.CBC(derived[32:])).encryptor()
    padded = padder.update(data) + padder.finalize()
    return b"Salted__" + salt + encryptor.update(padded) + encryptor.finalize()


def _refused(where: str, problem: str) -> PermanentError:
    return PermanentError(
        "ssm_key_refused",
        f"{where}: {problem}; no secret was sent",
        hint="Check the node's OpenSSL: openssl version",
    )
