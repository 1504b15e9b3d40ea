"""An in-memory certificate authority for local clusters. Not for production.

Tests, the demo and benchmarks need real mutual TLS, including expired and untrusted certificates. Keys are P-256, so
issuing a certificate takes about a millisecond.
"""

from __future__ import annotations

import ipaddress
import warnings
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.types import CertificatePublicKeyTypes
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

LOOPBACK_NAMES: tuple[x509.GeneralName, ...] = (
    x509.DNSName("localhost"),
    x509.IPAddress(ipaddress.ip_address("127.0.0.1")),
)
_SERVER_AND_CLIENT_AUTH = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH])
_CLIENT_AUTH = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CLIENT_AUTH])
_CLOCK_SKEW = timedelta(minutes=5)


@dataclass(frozen=True)
class KeyPair:
    """A certificate and its private key, both PEM."""

    certificate: str
    key: str


@dataclass(frozen=True)
class CertificateAuthority:
    certificate: str
    private_key: ec.EllipticCurvePrivateKey

    def issue_member(
        self, name: str, *, days: float = 365, address: str = "127.0.0.1", names: Iterable[str] = ()
    ) -> KeyPair:
        """Issue an etcd member's certificate, for both server and client use. `names` are additional DNS names."""
        addresses = () if address == "127.0.0.1" else (x509.IPAddress(ipaddress.ip_address(address)),)
        alternative_names = (*LOOPBACK_NAMES, *addresses, *map(x509.DNSName, names))
        return self._issue(_subject(name), _SERVER_AND_CLIENT_AUTH, alternative_names, timedelta(days=days))

    def issue_client(
        self, name: str = "holdfast", *, days: float = 365, group: str = "", groups: Iterable[str] = ()
    ) -> KeyPair:
        """Issue a client certificate. If `days` is negative, it has already expired.

        `group` and `groups` become its organizations, which an API server treats as the user's groups.
        """
        return self._issue(_subject(name, *([group] if group else []), *groups), _CLIENT_AUTH, (), timedelta(days=days))

    def _issue(
        self, subject: x509.Name, usage: x509.ExtendedKeyUsage, names: tuple[x509.GeneralName, ...], lifetime: timedelta
    ) -> KeyPair:
        key = ec.generate_private_key(ec.SECP256R1())
        authority = x509.load_pem_x509_certificate(self.certificate.encode())
        not_after = datetime.now(UTC) + lifetime
        builder = (
            _certificate_builder(subject, not_after)
            .issuer_name(authority.subject)
            .public_key(key.public_key())
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(usage, critical=False)
            .add_extension(_authority_key_id(authority.public_key()), critical=False)
        )
        if names:
            builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
        return KeyPair(_pem(builder.sign(self.private_key, hashes.SHA256())), _key_pem(key))


def issue_ca(name: str = "Holdfast local etcd CA") -> CertificateAuthority:
    key = ec.generate_private_key(ec.SECP256R1())
    subject = _subject(name)
    certificate = (
        _certificate_builder(subject, datetime.now(UTC) + timedelta(days=3650))
        .issuer_name(subject)
        .public_key(key.public_key())
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_authority_key_usage(), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .sign(key, hashes.SHA256())
    )
    return CertificateAuthority(_pem(certificate), key)


def _subject(name: str, *organizations: str) -> x509.Name:
    groups = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, each) for each in organizations]
    with warnings.catch_warnings():
        # Service account names exceed the X.520 length limit, but are accepted in practice.
        warnings.simplefilter("ignore", UserWarning)
        return x509.Name([*groups, x509.NameAttribute(NameOID.COMMON_NAME, name, _validate=len(name) <= 64)])


def _certificate_builder(subject: x509.Name, not_after: datetime) -> x509.CertificateBuilder:
    not_before = min(datetime.now(UTC) - _CLOCK_SKEW, not_after - timedelta(days=1))
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .serial_number(x509.random_serial_number())
        .not_valid_before(not_before)
        .not_valid_after(not_after)
    )


def _authority_key_id(authority: CertificatePublicKeyTypes) -> x509.AuthorityKeyIdentifier:
    """Return the authority key identifier, which RFC 5280 requires and `ssl` enforces since Python 3.13."""
    return x509.AuthorityKeyIdentifier.from_issuer_public_key(authority)  # type: ignore[arg-type]


def _authority_key_usage() -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        key_cert_sign=True,
        crl_sign=True,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _pem(certificate: x509.Certificate) -> str:
    return certificate.public_bytes(serialization.Encoding.PEM).decode()


def _key_pem(key: ec.EllipticCurvePrivateKey) -> str:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    ).decode()
