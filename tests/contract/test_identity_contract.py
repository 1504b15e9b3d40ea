"""Contract for caller identities: in memory, and STS (on moto)."""

from collections.abc import Iterator

import pytest

from builders.moto_aws import ACCOUNT, FailingClient, moto_aws
from doubles.memory_identity import MemoryIdentity
from holdfast.adapters.identity.base import Identity
from holdfast.adapters.identity.sts import StsIdentity
from holdfast.errors import PermanentError, TransientError


@pytest.fixture(params=["memory", "sts"])
def identity(request: pytest.FixtureRequest) -> Iterator[Identity]:
    if request.param == "memory":
        yield MemoryIdentity()
        return
    with moto_aws() as client:
        yield StsIdentity(client("sts"))


def test_the_caller_is_an_arn_of_the_account(identity: Identity) -> None:
    assert identity.caller().startswith("arn:aws:")
    assert ACCOUNT in identity.caller()


def test_expired_credentials_are_reported_with_a_hint() -> None:
    with moto_aws() as client:
        identity = StsIdentity(FailingClient(client("sts"), "ExpiredToken", 403))
        with pytest.raises(PermanentError) as caught:
            identity.caller()
    assert caught.value.code == "identity_access_denied"
    assert "log in again" in caught.value.hint


def test_throttling_is_a_transient_error() -> None:
    with moto_aws() as client:
        identity = StsIdentity(FailingClient(client("sts"), "Throttling"))
        with pytest.raises(TransientError) as caught:
            identity.caller()
    assert caught.value.code == "identity_unavailable"


def test_double_fails_on_demand() -> None:
    identity = MemoryIdentity()
    identity.fail("caller", TransientError("identity_unavailable", "nobody answers"))
    with pytest.raises(TransientError):
        identity.caller()
    assert identity.caller()
