"""Contract for signing keys: in memory, file and KMS. tests/e2e/test_embedded_signing.py covers LocalStack's KMS."""

import hashlib

import pytest
from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, generate_private_key

from builders.kms import ARN, KmsClient
from builders.moto_aws import FailingClient, moto_aws
from doubles.memory_signing import MemorySigningKey
from holdfast.adapters.signing.base import SigningKey
from holdfast.adapters.signing.file import FileSigningKey
from holdfast.adapters.signing.kms import KmsSigningKey
from holdfast.adapters.signing.public_keys import is_valid_signature
from holdfast.errors import PermanentError, TransientError

DIGEST = hashlib.sha256(b"a manifest").digest()


class Memory:
    def __init__(self) -> None:
        self.key = MemorySigningKey()

    def set_state(self, state: str) -> None:
        self.key.state = state


class Kms:
    def __init__(self, spec: str = "ECC_NIST_P256") -> None:
        self.client = KmsClient(spec)
        self.key = KmsSigningKey(self.client, ARN)

    def set_state(self, state: str) -> None:
        self.client.state = state


@pytest.fixture(params=[Memory, Kms], ids=lambda implementation: implementation.__name__.lower())
def backend(request: pytest.FixtureRequest) -> Memory | Kms:
    implementation: Memory | Kms = request.param()
    return implementation


class File:
    """A key in a file has no states."""

    def __init__(self) -> None:
        self.key = FileSigningKey("signing-key.pem", generate_private_key(SECP256R1()))


@pytest.fixture(params=[Memory, Kms, File], ids=lambda implementation: implementation.__name__.lower())
def key(request: pytest.FixtureRequest) -> SigningKey:
    created: SigningKey = request.param().key
    return created


def test_signature_verifies_with_the_public_key_and_the_digest(key: SigningKey) -> None:
    assert is_valid_signature(key.public_key(), DIGEST, key.sign(DIGEST))


def test_signature_does_not_verify_with_another_digest_or_key(key: SigningKey) -> None:
    signature = key.sign(DIGEST)
    assert not is_valid_signature(key.public_key(), hashlib.sha256(b"another").digest(), signature)
    assert not is_valid_signature(MemorySigningKey().public_key(), DIGEST, signature)
    assert not is_valid_signature(key.public_key(), DIGEST, signature[:-1])
    assert not is_valid_signature(key.public_key(), DIGEST, b"")


def test_two_signatures_of_one_digest_are_both_valid(key: SigningKey) -> None:
    signatures = {key.sign(DIGEST) for _ in range(2)}
    assert all(is_valid_signature(key.public_key(), DIGEST, item) for item in signatures)


def test_usable_key_raises_no_error(key: SigningKey) -> None:
    key.refuse_unusable()


@pytest.mark.parametrize("state", ["Disabled", "PendingDeletion"])
def test_key_that_is_not_enabled_fails_every_operation(backend: Memory | Kms, state: str) -> None:
    backend.set_state(state)
    for call in (backend.key.refuse_unusable, backend.key.public_key, lambda: backend.key.sign(DIGEST)):
        with pytest.raises(PermanentError) as caught:
            call()
        assert caught.value.code == "signing_key_unusable"
    with pytest.raises(PermanentError, match=state):
        backend.key.refuse_unusable()


def test_a_digest_of_another_length_is_refused(key: SigningKey) -> None:
    with pytest.raises(PermanentError) as caught:
        key.sign(DIGEST[:-1])
    assert caught.value.code == "signing_refused"


def test_public_key_is_fetched_from_kms_only_once() -> None:
    kms = Kms()
    first = kms.key.public_key()
    kms.set_state("Disabled")
    assert kms.key.public_key() == first
    assert kms.client.calls == {"get_public_key": 1}


@pytest.mark.parametrize("spec", ["RSA_2048", "ECC_NIST_P384"])
def test_a_key_of_another_kind_cannot_be_used(spec: str) -> None:
    key = Kms(spec).key
    for call in (key.refuse_unusable, key.public_key):
        with pytest.raises(PermanentError, match="ECC_NIST_P256") as caught:
            call()
        assert caught.value.code == "signing_key_unusable"


def test_deleted_key_cannot_be_used() -> None:
    key = KmsSigningKey(KmsClient(), ARN.replace("1234abcd", "00000000"))
    with pytest.raises(PermanentError) as caught:
        key.refuse_unusable()
    assert caught.value.code == "signing_key_unusable"


@pytest.mark.parametrize(
    ("aws_code", "code", "family"),
    [
        ("DisabledException", "signing_key_unusable", "permanent"),
        ("KMSInvalidStateException", "signing_key_unusable", "permanent"),
        ("AccessDeniedException", "signing_access_denied", "permanent"),
        ("ThrottlingException", "signing_unavailable", "transient"),
        ("KMSInternalException", "signing_unavailable", "transient"),
        ("KeyUnavailableException", "signing_unavailable", "transient"),
        ("ValidationException", "signing_refused", "permanent"),
    ],
)
def test_kms_errors_are_classified(aws_code: str, code: str, family: str) -> None:
    status = 500 if aws_code in ("KMSInternalException", "KeyUnavailableException") else 400
    with moto_aws() as client:
        key = KmsSigningKey(FailingClient(client("kms"), aws_code, status), ARN)
        for call in (key.refuse_unusable, key.public_key, lambda: key.sign(DIGEST)):
            with pytest.raises((PermanentError, TransientError)) as caught:
                call()
            assert (caught.value.code, caught.value.family) == (code, family)


def test_double_fails_on_demand() -> None:
    key = MemorySigningKey()
    key.fail("sign", TransientError("signing_unavailable", "nobody answers"))
    with pytest.raises(TransientError):
        key.sign(DIGEST)
    assert key.sign(DIGEST)
