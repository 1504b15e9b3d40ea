"""Certificates of a secrets bundle, from text that a node sent."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

from hypothesis import given
from hypothesis import strategies as st

from holdfast.formats.node_output.certificates import read_certificates
from holdfast_emulator.pki import issue_ca

KUBEADM_CA = Path(__file__).parents[3] / "data" / "kubeadm-1.20-ca.crt"


def test_each_certificate_has_its_path_and_expiry() -> None:
    ca = issue_ca()
    client = ca.issue_client()
    text = f"# /etc/kubernetes/pki/etcd/ca.crt\n{ca.certificate}# /etc/kubernetes/pki/client.crt\n{client.certificate}"
    authority, leaf = read_certificates(text)
    assert (authority.path, authority.is_ca) == ("/etc/kubernetes/pki/etcd/ca.crt", True)
    assert (leaf.path, leaf.is_ca) == ("/etc/kubernetes/pki/client.crt", False)
    assert datetime.now(UTC) < leaf.not_after < datetime.now(UTC) + timedelta(days=4000)
    assert leaf.subject


def test_each_certificate_in_a_chain_is_listed() -> None:
    ca = issue_ca()
    found = read_certificates(f"# /chain.crt\n{ca.issue_client().certificate}\n{ca.certificate}")
    assert [each.path for each in found] == ["/chain.crt", "/chain.crt"]


def test_kubeadm_ca_with_serial_number_0_is_parsed() -> None:
    (found,) = read_certificates(f"# /etc/kubernetes/pki/etcd/ca.crt\n{KUBEADM_CA.read_text()}")
    assert found.is_ca


def test_invalid_blocks_are_skipped() -> None:
    broken = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
    assert read_certificates(f"# /a.crt\n{broken}# /b.crt\nnothing\n") == ()


@given(st.text())
def test_any_text_is_read_without_an_error(text: str) -> None:
    read_certificates(text)
    read_certificates(f"# /x\n-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----")
