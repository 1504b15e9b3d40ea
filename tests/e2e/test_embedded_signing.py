"""The embedded stack's KMS signs as the adapter expects (tests/contract/test_signing_contract.py)."""

import hashlib

import pytest

from builders.probe import Probe
from doubles.memory_signing import MemorySigningKey
from holdfast.adapters.signing.kms import KmsSigningKey
from holdfast.adapters.signing.public_keys import is_valid_signature
from holdfast.errors import PermanentError

pytestmark = pytest.mark.exhaustive
DIGEST = hashlib.sha256(b"a manifest").digest()


@pytest.fixture
def key(probe: Probe) -> KmsSigningKey:
    kms = probe.client("kms")
    metadata = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]
    return KmsSigningKey(kms, metadata["Arn"])


def test_kms_signature_verifies_locally_with_the_public_key(key: KmsSigningKey) -> None:
    signature = key.sign(DIGEST)
    assert is_valid_signature(key.public_key(), DIGEST, signature)
    assert not is_valid_signature(key.public_key(), hashlib.sha256(b"another").digest(), signature)
    assert not is_valid_signature(MemorySigningKey().public_key(), DIGEST, signature)
    key.refuse_unusable()


def test_key_that_is_disabled_or_pending_deletion_cannot_sign(probe: Probe, key: KmsSigningKey) -> None:
    kms = probe.client("kms")
    for change, options, state in (
        (kms.disable_key, {}, "Disabled"),
        (kms.schedule_key_deletion, {"PendingWindowInDays": 7}, "PendingDeletion"),
    ):
        change(KeyId=key.name, **options)
        with pytest.raises(PermanentError, match=state) as caught:
            key.refuse_unusable()
        assert caught.value.code == "signing_key_unusable"
        with pytest.raises(PermanentError) as caught:
            key.sign(DIGEST)
        assert caught.value.code == "signing_key_unusable"


def test_key_of_the_wrong_type_is_refused(probe: Probe) -> None:
    kms = probe.client("kms")
    metadata = kms.create_key(KeySpec="RSA_2048", KeyUsage="SIGN_VERIFY")["KeyMetadata"]
    for call in (KmsSigningKey(kms, metadata["Arn"]).refuse_unusable, KmsSigningKey(kms, metadata["Arn"]).public_key):
        with pytest.raises(PermanentError) as caught:
            call()
        assert caught.value.code == "signing_key_unusable"
