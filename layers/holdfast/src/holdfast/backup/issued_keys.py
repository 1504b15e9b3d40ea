"""Create the keys and certificates that an import's files lack, as kubeadm would."""

from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from ipaddress import ip_address
from typing import Self

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from holdfast.distributions.imports import Leaf, Pair
from holdfast.formats.node_output.certificates import load_certificates

type _Key = rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey

_YEAR, _CLOCK_SKEW = timedelta(days=365), timedelta(hours=1)
_PEM = serialization.Encoding.PEM


@dataclass(frozen=True)
class _Authority:
    certificate: x509.Certificate
    key: _Key

    @classmethod
    def read(cls, pair: Pair) -> Self | None:
        key = _read_key(pair.key)
        own = (each for each in load_certificates(pair.certificate) if key and each.public_key() == key.public_key())
        certificate = next(own, None)
        return cls(certificate, key) if certificate and key else None

    def has_issued(self, pair: Pair, leaf: Leaf) -> bool:
        """Return whether a machine can keep a certificate. A restore renews those that have expired."""
        own = _Authority.read(pair)
        if own is None:
            return False
        try:
            own.certificate.verify_directly_issued_by(self.certificate)
            names = (
                own.certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName) if leaf.hosts else None
            )
        except ValueError, TypeError, InvalidSignature, x509.ExtensionNotFound:
            return False
        return names is None or _name_of(leaf.hosts[0]) in list(names.value)

    def issue(self, leaf: Leaf, now: datetime) -> Pair:
        key: _Key = (
            _new_rsa_key() if isinstance(self.key, rsa.RSAPrivateKey) else ec.generate_private_key(self.key.curve)
        )
        usages = [ExtendedKeyUsageOID.SERVER_AUTH] if leaf.hosts else []
        usages += [ExtendedKeyUsageOID.CLIENT_AUTH] if leaf.is_client else []
        builder = _builder(_subject(leaf.name, leaf.group), key, now, now + _YEAR, is_ca=False)
        builder = builder.issuer_name(self.certificate.subject).add_extension(x509.ExtendedKeyUsage(usages), False)
        with suppress(x509.ExtensionNotFound):  # CAs from before kubeadm 1.19 have no key id
            own_id = self.certificate.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
            builder = builder.add_extension(
                x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(own_id), False
            )
        if leaf.hosts:
            builder = builder.add_extension(x509.SubjectAlternativeName(map(_name_of, leaf.hosts)), False)
        return Pair(builder.sign(self.key, hashes.SHA256()).public_bytes(_PEM), _private_pem(key))


@dataclass(frozen=True)
class NewKeys:
    """The `KeyMaker` of distributions/imports.py.

    Keys that are not kept only complete a machine's description. They are elliptic, because RSA keys take seconds.
    """

    are_kept: bool = True

    def signer(self, authority: Pair) -> _Authority | None:
        return _Authority.read(authority)

    def new_authority(self, name: str, now: datetime) -> Pair:
        key, subject = self._new_key(), _subject(name)
        builder = _builder(subject, key, now, now + 10 * _YEAR, is_ca=True).issuer_name(subject)
        builder = builder.add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), False)
        return Pair(builder.sign(key, hashes.SHA256()).public_bytes(_PEM), _private_pem(key))

    def new_signing_key(self) -> bytes:
        return _private_pem(self._new_key())

    def public_key_of(self, private: bytes) -> bytes | None:
        key = _read_key(private)
        return key.public_key().public_bytes(_PEM, serialization.PublicFormat.SubjectPublicKeyInfo) if key else None

    def _new_key(self) -> _Key:
        return _new_rsa_key() if self.are_kept else ec.generate_private_key(ec.SECP256R1())


def _read_key(pem: bytes) -> _Key | None:
    try:
        key = serialization.load_pem_private_key(pem, None, unsafe_skip_rsa_key_validation=True)
    except ValueError, TypeError, UnsupportedAlgorithm:
        return None
    return key if isinstance(key, rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey) else None


def _new_rsa_key() -> rsa.RSAPrivateKey:
    return rsa.generate_private_key(65537, 2048)


def _private_pem(key: _Key) -> bytes:
    return key.private_bytes(_PEM, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption())


def _subject(name: str, group: str = "") -> x509.Name:
    """Go accepts common names of more than 64 characters, which the names of Nodes can lead to."""
    groups = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, group)] if group else []
    return x509.Name([*groups, x509.NameAttribute(NameOID.COMMON_NAME, name, _validate=False)])


def _name_of(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _builder(subject: x509.Name, key: _Key, now: datetime, until: datetime, *, is_ca: bool) -> x509.CertificateBuilder:
    usage = x509.KeyUsage(
        digital_signature=True,
        key_encipherment=True,
        key_cert_sign=is_ca,
        content_commitment=False,
        data_encipherment=False,
        key_agreement=False,
        crl_sign=False,
        encipher_only=False,
        decipher_only=False,
    )
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _CLOCK_SKEW)
        .not_valid_after(until)
        .add_extension(x509.BasicConstraints(ca=is_ca, path_length=None), True)
        .add_extension(usage, True)
    )
