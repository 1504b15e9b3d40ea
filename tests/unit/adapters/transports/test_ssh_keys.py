"""Private keys in every format that OpenSSH writes, and unusable keys."""

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, rsa
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_ssh_public_key,
)
from pydantic import SecretStr

from builders.ssh_keys import encrypted_pem
from holdfast.adapters.transports.ssh.keys import private_key
from holdfast.errors import PermanentError
from holdfast.models.credentials import SshKey

KEYS: dict[str, ed25519.Ed25519PrivateKey | ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey] = {
    "ed25519": ed25519.Ed25519PrivateKey.generate(),
    "ecdsa": ec.generate_private_key(ec.SECP384R1()),
    "rsa": rsa.generate_private_key(65_537, 2048),
}
FORMATS = {
    "openssh": PrivateFormat.OpenSSH,
    "pkcs8": PrivateFormat.PKCS8,
    "traditional": PrivateFormat.TraditionalOpenSSL,
}


@pytest.mark.parametrize("passphrase", [None, "right"])
@pytest.mark.parametrize(
    ("kind", "key_format"),
    [(kind, key_format) for kind in KEYS for key_format in FORMATS if (kind, key_format) != ("ed25519", "traditional")],
)
def test_key_is_read_in_every_format(kind: str, key_format: str, passphrase: str | None) -> None:
    encryption = BestAvailableEncryption(passphrase.encode()) if passphrase else NoEncryption()
    pem = KEYS[kind].private_bytes(Encoding.PEM, FORMATS[key_format], encryption).decode()
    loaded = private_key(SshKey.model_validate({"private_key": pem, "passphrase": passphrase}))
    assert load_ssh_public_key(f"{loaded.get_name()} {loaded.get_base64()}".encode()) == KEYS[kind].public_key()


@pytest.mark.parametrize(
    ("passphrase", "reason"), [(None, "no passphrase"), ("wrong-5ecret", "the passphrase is wrong")]
)
def test_undecryptable_key_is_reported_without_leaking_secrets(passphrase: str | None, reason: str) -> None:
    pem = encrypted_pem("right")
    # The model normally rejects such a key. Skip its validation to test the second line of defence.
    secret = SshKey.model_construct(
        private_key=SecretStr(pem), passphrase=SecretStr(passphrase) if passphrase else None
    )
    with pytest.raises(PermanentError) as error:
        private_key(secret)
    assert error.value.code == "ssh_key_unusable"
    assert reason in error.value.message
    assert (error.value.__cause__, error.value.__context__) == (None, None)
    error_text = f"{error.value!r} {error.value} {error.value.hint}"
    assert not any(line in error_text for line in [*pem.splitlines(), "wrong-5ecret"])


def test_unsupported_key_type_is_reported() -> None:
    pem = ed448.Ed448PrivateKey.generate().private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    with pytest.raises(PermanentError) as error:
        private_key(SshKey.model_validate({"private_key": pem}))
    assert error.value.code == "ssh_key_unusable"
    assert "ed25519, ECDSA or RSA" in error.value.message
