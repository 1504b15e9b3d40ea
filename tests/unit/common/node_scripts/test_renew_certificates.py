"""renew_certificates.sh changes nothing about a certificate but its validity and serial number."""

import base64
import shutil
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from builders.restore_node import RestoreNode
from holdfast_emulator.pki import KeyPair, issue_ca

CA, PEER, ADMIN = "/pki/ca.crt", "/pki/peer.crt", "/admin.conf"
KEPT = (x509.SubjectAlternativeName, x509.KeyUsage, x509.ExtendedKeyUsage, x509.BasicConstraints)


@pytest.fixture(params=["dash", "busybox"])
def node(request: pytest.FixtureRequest, tmp_path: Path) -> RestoreNode:
    return RestoreNode(tmp_path / "node", request.param, {"openssl": f'exec {shutil.which("openssl")} "$@"'})


def unpack_expired_bundle(node: RestoreNode) -> Path:
    tree, authority = node.keep / "files/tree", issue_ca("kubernetes")
    peer = authority.issue_member("n1", days=-1, address="2001:db8::1")
    admin = authority.issue_client("admin", days=-1, group="kubeadm:cluster-admins")
    user = {"client-certificate-data": admin.certificate, "client-key-data": admin.key}
    users = [{"name": "admin", "user": {name: base64.b64encode(text.encode()).decode() for name, text in user.items()}}]
    (tree / "pki").mkdir(parents=True)
    (tree / "admin.conf").write_text(yaml.safe_dump({"users": users}))
    key = authority.private_key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    for name, pair in (("ca", KeyPair(authority.certificate, key)), ("peer", peer)):
        (tree / f"pki/{name}.crt").write_text(pair.certificate)
        (tree / f"pki/{name}.key").write_text(pair.key)
    return tree


def certificates(tree: Path) -> list[x509.Certificate]:
    embedded = yaml.safe_load((tree / "admin.conf").read_text())["users"][0]["user"]["client-certificate-data"]
    texts = ((tree / "pki/peer.crt").read_bytes(), base64.b64decode(embedded))
    return [x509.load_pem_x509_certificate(each) for each in texts]


def identity(certificate: x509.Certificate) -> tuple[object, ...]:
    extensions = {each.value for each in certificate.extensions if isinstance(each.value, KEPT)}
    return certificate.subject, certificate.issuer, certificate.public_key(), extensions


def test_files_and_kubeconfigs_keep_their_keys_names_and_uses(node: RestoreNode) -> None:
    tree = unpack_expired_bundle(node)
    before = certificates(tree)

    assert node.run_ok("renew_certificates", paths=f"{PEER}\n{ADMIN}", authorities=CA, days="365") == {"files": 2}

    for old, new in zip(before, certificates(tree), strict=True):
        new.verify_directly_issued_by(x509.load_pem_x509_certificate((tree / "pki/ca.crt").read_bytes()))
        assert identity(new) == identity(old)
        assert new.not_valid_after_utc > datetime.now(UTC) + timedelta(days=364)


def test_an_external_authority_is_named_as_the_reason(node: RestoreNode) -> None:
    (unpack_expired_bundle(node) / "pki/ca.key").unlink()
    result = node.run("renew_certificates", paths=PEER, authorities=CA, days="365")
    assert result.code == "certificate_expires"
    assert "no key of its certificate authority" in result.report["message"]
