"""Secrets sealed for a node can be decrypted only with that node's key, using openssl."""

import base64
import subprocess
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from pydantic import SecretStr

from holdfast.adapters.transports.ssm.sealing import seal
from holdfast.adapters.transports.steps import SealedSecrets
from holdfast.errors import PermanentError

SECRETS = {"plan_url": SecretStr("https://bucket/plan?X-Amz-Signature=it's$ecret\n"), "other": SecretStr("x" * 5000)}


def public_text(key: rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey) -> str:
    encoding, key_format = serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    return base64.b64encode(key.public_key().public_bytes(encoding, key_format)).decode()


@pytest.fixture(scope="module")
def key() -> rsa.RSAPrivateKey:
    return rsa.generate_private_key(65537, 2048)


def unseal(sealed: SealedSecrets, key: rsa.RSAPrivateKey, folder: Path) -> str:
    """Decrypt with the same two openssl commands that node_scripts/step.sh runs."""
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    (folder / "private.pem").write_bytes(private)
    (folder / "sealed_pass").write_bytes(base64.b64decode(sealed.password))
    (folder / "sealed").write_bytes(base64.b64decode(sealed.data))
    oaep = ["-pkeyopt", "rsa_padding_mode:oaep", "-pkeyopt", "rsa_oaep_md:sha256"]
    decrypt = ["openssl", "pkeyutl", "-decrypt", "-inkey", "private.pem", *oaep, "-in", "sealed_pass", "-out", "pass"]
    subprocess.run(decrypt, cwd=folder, check=True)
    cipher = ["-aes-256-cbc", "-md", "sha256", "-pbkdf2", "-iter", "10000"]
    decrypt_data = ["openssl", "enc", "-d", *cipher, "-pass", "file:pass", "-in", "sealed"]
    return subprocess.run(decrypt_data, cwd=folder, check=True, capture_output=True, text=True).stdout


def test_openssl_decrypts_with_the_node_key_and_a_shell_reads_the_values(
    key: rsa.RSAPrivateKey, tmp_path: Path
) -> None:
    text = unseal(seal("n1", SECRETS, public_text(key)), key, tmp_path)
    printed = subprocess.run(
        ["sh", "-c", f'{text}printf "%s|%s" "$plan_url" "$other"'], capture_output=True, text=True, check=True
    )
    assert printed.stdout == "|".join(value.get_secret_value() for value in SECRETS.values())


def test_sealing_twice_gives_different_ciphertexts(key: rsa.RSAPrivateKey) -> None:
    one, two = (seal("n1", SECRETS, public_text(key)) for _ in range(2))
    assert one.password != two.password
    assert one.data[12:] != two.data[12:]


def test_another_key_cannot_decrypt(key: rsa.RSAPrivateKey, tmp_path: Path) -> None:
    sealed = seal("n1", SECRETS, public_text(rsa.generate_private_key(65537, 2048)))
    with pytest.raises(subprocess.CalledProcessError):
        unseal(sealed, key, tmp_path)


@pytest.mark.parametrize(
    "public_key",
    [
        "",
        "not base64!",
        base64.b64encode(b"no key").decode(),
        public_text(ec.generate_private_key(ec.SECP256R1())),
        public_text(rsa.generate_private_key(65537, 1024)),  # noqa: S505 - it must be refused
    ],
    ids=["empty", "not base64", "not a key", "elliptic curve", "1024 bits"],
)
def test_invalid_or_weak_key_is_rejected(public_key: str) -> None:
    with pytest.raises(PermanentError) as error:
        seal("n1", SECRETS, public_key)
    assert error.value.code == "ssm_key_refused"
    assert "openssl" in error.value.hint
