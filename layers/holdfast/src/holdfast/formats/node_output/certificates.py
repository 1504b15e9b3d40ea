"""Parse the certificates that node_scripts/bundle.sh collects: "# <path>" lines, each followed by PEM blocks."""

import re
import warnings
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.utils import CryptographyDeprecationWarning
from cryptography.x509.oid import NameOID

from holdfast.formats.node_output.public_keys import fingerprint
from holdfast.models.node import Certificate

MAX_CERTIFICATES_BYTES = 1 << 20
# The prefix of a kubelet's user name, and a valid node name (RFC 1123).
_KUBELET = "system:node:"
_NODE = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")
_BLOCK = re.compile(r"-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+?-----END CERTIFICATE-----")


def read_certificates(text: str) -> tuple[Certificate, ...]:
    """Parse the certificates in order.

    Invalid blocks are skipped: the secrets bundle still contains their files, and a restore uses the parsed
    certificates only for their expiry dates.
    """
    certificates: list[Certificate] = []
    for section in re.split(r"^# ", text[:MAX_CERTIFICATES_BYTES], flags=re.MULTILINE)[1:]:
        path, _, body = section.partition("\n")
        certificates += [each for block in _BLOCK.findall(body) if (each := _certificate(path.strip(), block))]
    return tuple(certificates)


def load_certificates(data: bytes) -> list[x509.Certificate]:
    """Return the valid certificates in a PEM file, or in a stored object that holds one."""
    found = []
    for block in _BLOCK.findall(
        data[:MAX_CERTIFICATES_BYTES].decode("latin-1").replace(r"\r", "").replace(r"\n", "\n")
    ):
        with _allow_zero_serial(), suppress(ValueError):
            found.append(x509.load_pem_x509_certificate(block.encode("latin-1")))
    return found


def authority_keys(data: bytes) -> tuple[str, ...]:
    """Return the fingerprints of the certificates' public keys. A CA that was only renewed keeps its own."""
    found = []
    for each in load_certificates(data):
        with suppress(ValueError, UnsupportedAlgorithm):
            found.append(fingerprint(each.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)))
    return tuple(found)


def kubelet_node_name(text: str) -> str:
    """Return the node name in the first certificate, or "" if it is not a kubelet client certificate."""
    block = _BLOCK.search(text[:MAX_CERTIFICATES_BYTES])
    if not block:
        return ""
    try:
        with _allow_zero_serial():
            names = x509.load_pem_x509_certificate(block[0].encode()).subject.get_attributes_for_oid(
                NameOID.COMMON_NAME
            )
    except ValueError:
        return ""
    user = str(names[0].value) if names else ""
    name = user.removeprefix(_KUBELET)
    return name if user.startswith(_KUBELET) and _NODE.fullmatch(name) else ""


@contextmanager
def _allow_zero_serial() -> Iterator[None]:
    """Silence the deprecation warning for serial number 0, which kubeadm's etcd CA has (seen in 1.20)."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", CryptographyDeprecationWarning)
        yield


def _certificate(path: str, pem: str) -> Certificate | None:
    with _allow_zero_serial():
        try:
            certificate = x509.load_pem_x509_certificate(pem.encode())
            subject = certificate.subject.rfc4514_string()
            not_after = certificate.not_valid_after_utc.astimezone(UTC)
            return Certificate(path=path, subject=subject[:200], not_after=not_after, is_ca=_is_ca(certificate))
        except ValueError:
            return None


def _is_ca(certificate: x509.Certificate) -> bool:
    try:
        return certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    except x509.ExtensionNotFound:
        return False
