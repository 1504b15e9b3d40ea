"""Unusable credentials are rejected when they are stored rather than during a backup, and are never printed."""

import warnings
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, PrivateFormat
from pydantic import ValidationError

from holdfast.models.credentials import EtcdTls
from holdfast_emulator.pki import issue_ca

CA = issue_ca()
CLIENT = CA.issue_client(days=10)
GOOD = {"ca": CA.certificate, "cert": CLIENT.certificate, "key": CLIENT.key}


def error_text(**changes: str) -> str:
    with pytest.raises(ValidationError) as caught:
        EtcdTls.model_validate(GOOD | changes)
    return str(caught.value)


def test_a_matching_set_is_accepted() -> None:
    assert EtcdTls.model_validate(GOOD).cert.get_secret_value() == CLIENT.certificate


def test_kubeadm_ca_with_serial_number_0_is_accepted() -> None:
    authority = (Path(__file__).resolve().parents[2] / "data" / "kubeadm-1.20-ca.crt").read_text()
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        tls = EtcdTls.model_validate(GOOD | {"ca": authority})
    assert tls.ca.get_secret_value() == authority


def test_the_expiry_of_the_client_certificate_can_be_read() -> None:
    remaining = EtcdTls.model_validate(GOOD).client_not_after - datetime.now(UTC)
    assert timedelta(days=9) < remaining <= timedelta(days=10)


def test_a_chain_is_accepted_with_the_clients_own_certificate_first() -> None:
    tls = EtcdTls.model_validate(GOOD | {"cert": CLIENT.certificate + CA.certificate})
    assert tls.client_not_after == EtcdTls.model_validate(GOOD).client_not_after


@pytest.mark.parametrize("field", ["ca", "cert", "key"])
def test_error_for_non_pem_text_names_the_field(field: str) -> None:
    assert field in error_text(**{field: "/etc/kubernetes/pki/etcd/ca.crt"})


def test_swapped_certificate_and_key_are_rejected() -> None:
    assert "BEGIN CERTIFICATE" in error_text(cert=CLIENT.key, key=CLIENT.certificate)


def test_broken_pem_is_refused() -> None:
    assert "not a valid X.509 certificate" in error_text(
        cert="-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
    )


def test_a_key_of_another_certificate_is_refused() -> None:
    assert "does not belong" in error_text(key=CA.issue_client().key)


def test_an_encrypted_key_is_refused() -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(b"secret")).decode()
    assert "encrypted" in error_text(key=pem)


def test_key_never_appears_in_output_or_errors() -> None:
    body = CLIENT.key.splitlines()[1]
    assert body not in repr(EtcdTls.model_validate(GOOD))
    assert body not in EtcdTls.model_validate(GOOD).model_dump_json()
    assert body not in error_text(cert="nonsense")
