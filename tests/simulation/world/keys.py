"""A cluster's certificate authority and service account key, and the records that describe its machines."""

import io
import json
import tarfile
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cache

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat
from cryptography.x509.oid import NameOID

from builders.recorded_cluster import node_files, records_of
from holdfast_emulator.machines.kubeadm_files import PKI, Authorities, Member
from simulation.world.etcd import Etcd

_ROOT_CA = "/registry/configmaps/kube-system/kube-root-ca.crt"


@dataclass(frozen=True)
class Keys:
    """`certificate` is ca.crt, and `signing_key` is sa.pub."""

    certificate: str
    signing_key: str = field(compare=False)

    @property
    def inventory(self) -> str:
        """What a node's survey says about them."""
        authority = x509.load_pem_x509_certificate(self.certificate.encode()).public_key()
        pem = authority.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()
        return f"kubelet\n{pem}\nsigning key\n{self.signing_key}"


@cache
def pki_files(number: int) -> dict[str, str]:
    """Return the keys of one installation. The same number gives the same bytes, on which the ids of imports depend."""
    ca, signing = (ec.derive_private_key(2 * number + each, ec.SECP256R1()) for each in (1, 2))
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "kubernetes")])
    start, end = datetime(2020, 1, 1, tzinfo=UTC), datetime(2050, 1, 1, tzinfo=UTC)
    builder = x509.CertificateBuilder(name, name, ca.public_key(), 1, start, end)
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    files = {
        "ca.crt": builder.sign(ca, hashes.SHA256(), ecdsa_deterministic=True).public_bytes(Encoding.PEM),
        "ca.key": ca.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()),
        "sa.key": signing.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()),
        "sa.pub": signing.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo),
    }
    return {name: text.decode() for name, text in files.items()}


def keys_of(number: int) -> Keys:
    return Keys(pki_files(number)["ca.crt"], pki_files(number)["sa.pub"])


@cache
def machine_records(host: str, keys: Keys) -> dict[str, bytes]:
    member = Member(host, f"10.78.0.1{host[1:]}")
    return records_of(member, node_files(Authorities(), member) | {f"{PKI}/ca.crt": keys.certificate})


def published_authority(etcd: Etcd) -> str:
    """Return the certificate that this cluster's workers and pods trust, or "" if all keys were deleted."""
    return str(json.loads(etcd.keys[_ROOT_CA].data)["data"]["ca.crt"]) if _ROOT_CA in etcd.keys else ""


def bundle_of(encryption_keys: tuple[str, ...], keys: Keys | None) -> bytes:
    return json.dumps([encryption_keys, keys and [keys.certificate, keys.signing_key]]).encode()


def read_bundle(body: bytes) -> tuple[tuple[str, ...], Keys | None]:
    """Read the result of `bundle_of`, or the archive that an import has built."""
    if body.startswith(b"["):
        encryption_keys, keys = json.loads(body)
        return tuple(encryption_keys), Keys(*keys) if keys else None
    with tarfile.open(fileobj=io.BytesIO(body)) as archive:
        files = (archive.extractfile(f"{PKI[1:]}/{name}") for name in ("ca.crt", "sa.pub"))
        return (), Keys(*(each.read().decode() for each in files if each))
