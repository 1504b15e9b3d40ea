"""Webhooks whose certificate comes from an older private CA, which lacks the extensions that are required today."""

import ipaddress
import socket
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID
from pydantic import SecretStr

from builders.webhook_receiver import receiver
from holdfast.adapters.notify.https import HttpsWebhookSender
from holdfast.adapters.transports.kubernetes.tls import tls_context
from holdfast.errors import PermanentError
from holdfast.models.credentials import KubernetesAccess
from holdfast_emulator.pki import KeyPair, issue_ca


def issue(name: str, issuer: KeyPair | None = None, *, address: str = "127.0.0.1") -> KeyPair:
    """Issue a certificate as OpenSSL 1 did by default: no key identifiers, and only basic constraints for a CA."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    now = datetime.now(UTC)
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(hours=1))
        .not_valid_after(now + timedelta(days=1))
    )
    if issuer is None:
        builder = builder.issuer_name(subject).add_extension(x509.BasicConstraints(True, None), critical=False)
        signer = key
    else:
        names = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(address))])
        builder = builder.issuer_name(x509.load_pem_x509_certificate(issuer.certificate.encode()).subject)
        builder = builder.add_extension(names, critical=False)
        loaded = serialization.load_pem_private_key(issuer.key.encode(), None)
        assert isinstance(loaded, ec.EllipticCurvePrivateKey)
        signer = loaded
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    certificate = builder.sign(signer, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
    return KeyPair(certificate.decode(), private.decode())


AUTHORITY = issue("an older authority")


def test_certificate_is_accepted_if_the_secret_names_the_ca() -> None:
    with receiver(key_pair=issue("receiver", AUTHORITY)) as site:
        HttpsWebhookSender(timeout_s=5).post(site.webhook(ca=AUTHORITY.certificate), b"{}", {})
    assert len(site.requests) == 1


@pytest.mark.parametrize("wrong", ["another authority", "another address"])
def test_wrong_ca_or_address_is_still_rejected(wrong: str) -> None:
    address = "127.0.0.2" if wrong == "another address" else "127.0.0.1"
    ca = issue_ca().certificate if wrong == "another authority" else AUTHORITY.certificate
    with receiver(key_pair=issue("receiver", AUTHORITY, address=address)) as site:
        webhook = site.webhook(ca=ca)
        with pytest.raises(PermanentError, match="webhook_tls"):
            HttpsWebhookSender(timeout_s=5).post(webhook, b"{}", {})
    assert site.requests == []


def test_kubernetes_transport_accepts_such_a_ca_too() -> None:
    """Verify the same certificate with the Kubernetes transport's TLS context."""
    access = KubernetesAccess(server="https://127.0.0.1", ca=SecretStr(AUTHORITY.certificate), token=SecretStr("t"))
    with (
        receiver(key_pair=issue("receiver", AUTHORITY)) as site,
        socket.create_connection(("127.0.0.1", site.port), timeout=5) as plain,
        tls_context(access).wrap_socket(plain, server_hostname="127.0.0.1") as secured,
    ):
        assert secured.getpeercert()
