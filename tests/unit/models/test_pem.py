"""Certificates and keys are normalized to OpenSSL's format however they were saved, or rejected with the cause."""

import base64
from collections.abc import Callable

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, NoEncryption, PrivateFormat

from holdfast.models.pem import certificates, is_encrypted, private_key
from holdfast_emulator.pki import issue_ca

CA = issue_ca()
CLEAN = CA.certificate
KEY = CA.issue_client().key
LOADED = serialization.load_pem_private_key(KEY.encode(), None)


def to_base64(text: str, encoding: str = "utf-8") -> str:
    return base64.b64encode(text.encode(encoding)).decode()


SAVED: dict[str, Callable[[str], str]] = {
    "as it is": str,
    "with a byte-order mark": lambda pem: "\ufeff" + pem,
    "by Windows": lambda pem: pem.replace("\n", "\r\n"),
    "by an old Mac": lambda pem: pem.replace("\n", "\r"),
    "without a last newline": str.strip,
    "below a comment with an umlaut": lambda pem: "# Prüfstelle Süd\n" + pem,
    "as openssl x509 -text": lambda pem: "Certificate:\n    Data:\n        Version: 3 (0x2)\n" + pem + "\nnotes -- \n",
    "as bag attributes": lambda pem: "Bag Attributes\n    friendlyName: büro\nsubject=CN = x\n" + pem,
    "newlines became spaces": lambda pem: pem.replace("\n", " "),
    "newlines were lost": lambda pem: pem.replace("\n", ""),
    "newlines were escaped": lambda pem: pem.replace("\n", "\\n"),
    "newlines were escaped twice": lambda pem: pem.replace("\n", "\\\\n"),
    "indented": lambda pem: pem.replace("\n", "\n    "),
    "an empty line after each": lambda pem: pem.replace("\n", "\n\n"),
    "from a web page": lambda pem: pem.replace("\n", "\u200b\u00a0\n"),
    "with dashes of a word processor": lambda pem: pem.replace("-----", "\u2013\u2013-"),
    "in one long line": lambda pem: "\n".join(
        (pem.split("\n")[0], "".join(pem.split("\n")[1:-2]), pem.split("\n")[-2])
    ),
    "as in a Kubernetes Secret": to_base64,
    "base64 from PowerShell": lambda pem: to_base64(pem.replace("\n", "\r\n"), "utf-16"),
    "base64 twice": lambda pem: to_base64(to_base64(pem) + "\n"),
    "base64 with a comment in a code page": lambda pem: to_base64("# Prüfstelle\n" + pem, "cp1252"),
    "base64 in lines": lambda pem: base64.encodebytes(pem.encode()).decode(),
}


@pytest.mark.parametrize("saved", SAVED.values(), ids=SAVED)
def test_certificate_and_key_are_normalized(saved: Callable[[str], str]) -> None:
    assert certificates(saved(CLEAN)) == CLEAN
    assert private_key(saved(KEY)) == KEY


def test_bundle_keeps_its_order_and_drops_other_blocks() -> None:
    other = issue_ca().certificate

    assert certificates(f"first\n{other}then\n{KEY}{CLEAN}") == other + CLEAN
    assert private_key(f"{CLEAN}-----BEGIN EC PARAMETERS-----\nBgg=\n-----END EC PARAMETERS-----\n{KEY}") == KEY


@pytest.mark.parametrize("form", [PrivateFormat.TraditionalOpenSSL, PrivateFormat.PKCS8])
@pytest.mark.parametrize("gap", ["\n", "\r\n", " "])
def test_encrypted_key_can_still_be_decrypted(form: PrivateFormat, gap: str) -> None:
    text = LOADED.private_bytes(Encoding.PEM, form, BestAvailableEncryption(b"word")).decode()

    normalized = private_key(text.replace("\n", gap))

    assert is_encrypted(normalized)
    assert not is_encrypted(KEY)
    assert serialization.load_pem_private_key(normalized.encode(), b"word").public_key() == LOADED.public_key()


DER = LOADED.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption())
BODY = "".join(CLEAN.splitlines()[1:-1])


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("", "not PEM"),
        ("hello", "not PEM"),
        (CLEAN[:300], "truncated"),
        (CLEAN[:300] + CLEAN, "truncated"),
        (CLEAN[40:], "BEGIN …----- is missing"),
        (CLEAN[:100] + "?" + CLEAN[100:], "damaged CERTIFICATE"),
        (KEY, "PRIVATE KEY instead of a CERTIFICATE"),
        (CLEAN.replace("CERTIFICATE", "TRUSTED CERTIFICATE"), "openssl x509"),
        (CLEAN.replace("CERTIFICATE", "PKCS7"), "openssl pkcs7 -print_certs"),
        (CLEAN.replace("CERTIFICATE", "CERTIFICATE REQUEST"), "issued for this request"),
        (BODY, "openssl x509 -inform DER"),
        ("/etc/kubernetes/pki/etcd/ca.crt", "file path"),
        ("C:\\new\\ca.pem", "file path"),
        ("-" * 60_000, "not PEM"),
        ("-----BEGIN " * 6_000, "not PEM"),
    ],
)
def test_invalid_certificate_is_rejected_with_the_cause(text: str, cause: str) -> None:
    with pytest.raises(ValueError, match=cause) as caught:
        certificates(text)

    assert caught.value.__context__ is None
    assert not any(line in str(caught.value) for line in CLEAN.splitlines()[1:-1])


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (KEY + KEY, "2 private keys"),
        (CLEAN, "CERTIFICATE instead of a PRIVATE KEY"),
        (base64.b64encode(DER).decode(), "openssl pkey -inform DER"),
        ("MIIJqQIBAzCCCW8GCSqGSIb3DQEHAaCC", "openssl pkcs12"),
        ("PuTTY-User-Key-File-3: ssh-ed25519\r\nEncryption: none\r\n", "puttygen"),
        ("---- BEGIN SSH2 ENCRYPTED PRIVATE KEY ----\nabc\n---- END SSH2 ENCRYPTED PRIVATE KEY ----", "puttygen"),
        ("ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI me@host", "is a public key"),
    ],
)  # fmt: skip
def test_invalid_private_key_is_rejected_with_the_cause(text: str, cause: str) -> None:
    with pytest.raises(ValueError, match=cause):
        private_key(text)
