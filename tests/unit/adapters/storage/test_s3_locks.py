"""The adapter understands the different responses that stores give about Object Lock."""

from datetime import UTC, datetime
from typing import Any

import pytest
from botocore.stub import Stubber

from builders.s3_server import client_of
from holdfast.adapters.storage.base import LockState
from holdfast.adapters.storage.s3_locks import S3Locks
from holdfast.errors import PermanentError

UNTIL = datetime(2027, 1, 1, tzinfo=UTC)
MISSING = ("NoSuchObjectLockConfiguration", 404)


@pytest.fixture
def client() -> Any:
    return client_of("http://127.0.0.1:9")


def locked(stub: Stubber, mode: str = "GOVERNANCE") -> None:
    stub.add_response("get_object_retention", {"Retention": {"Mode": mode, "RetainUntilDate": UNTIL}})


def refused(stub: Stubber, operation: str, code: str, status: int, text: str = "") -> None:
    stub.add_client_error(operation, code, text, status)


# For an object without a lock, S3 and LocalStack return the first code and Ceph RADOS Gateway 16 the second.
@pytest.mark.parametrize("code", ["NoSuchObjectLockConfiguration", "ObjectLockConfigurationNotFoundError"])
def test_unlocked_object_can_be_locked(client: Any, code: str) -> None:
    with Stubber(client) as stub:
        refused(stub, "get_object_retention", code, 404)
        expected = {"Bucket": "b", "Key": "k", "Retention": {"Mode": "COMPLIANCE", "RetainUntilDate": UNTIL}}
        stub.add_response("put_object_retention", {}, expected)
        S3Locks(client, "b").lock("k", "compliance", UNTIL.replace(microsecond=900_000))
        stub.assert_no_pending_responses()


def test_existing_identical_lock_is_not_set_again(client: Any) -> None:
    with Stubber(client) as stub:
        locked(stub)
        S3Locks(client, "b").lock("k", "governance", UNTIL)


@pytest.mark.parametrize(("code", "status"), [("InvalidRequest", 400), ("NotImplemented", 501)])
def test_store_without_object_lock_is_distinguished_from_an_unlocked_object(
    client: Any, code: str, status: int
) -> None:
    for call in ("lock", "hold"):
        operation = "get_object_retention" if call == "lock" else "put_object_legal_hold"
        arguments = ("governance", UNTIL) if call == "lock" else ()
        with Stubber(client) as stub:
            refused(stub, operation, code, status, "Bucket is missing Object Lock Configuration")
            with pytest.raises(PermanentError) as error:
                getattr(S3Locks(client, "b"), call)("k", *arguments)
        assert error.value.code == "object_lock_unsupported"
    with Stubber(client) as stub:
        refused(stub, "get_object_retention", code, status)
        refused(stub, "get_object_legal_hold", code, status)
        assert S3Locks(client, "b").lock_state("k") == LockState()


def test_hold_and_retention_are_reported_independently(client: Any) -> None:
    with Stubber(client) as stub:
        refused(stub, "get_object_retention", *MISSING)
        stub.add_response("get_object_legal_hold", {"LegalHold": {"Status": "ON"}})
        assert S3Locks(client, "b").lock_state("k") == LockState(held=True)
        locked(stub, "COMPLIANCE")
        refused(stub, "get_object_legal_hold", *MISSING)
        assert S3Locks(client, "b").lock_state("k") == LockState("compliance", UNTIL)


@pytest.mark.parametrize("call", ["get_object_retention", "get_object_legal_hold"])
def test_denied_access_is_not_mistaken_for_a_missing_lock(client: Any, call: str) -> None:
    with Stubber(client) as stub:
        if call == "get_object_legal_hold":
            locked(stub)
        refused(stub, call, "AccessDenied", 403)
        with pytest.raises(PermanentError) as error:
            S3Locks(client, "b").lock_state("k")
    assert error.value.code == "storage_access_denied"


def test_refusal_of_a_stricter_mode_includes_the_stores_message(client: Any) -> None:
    message = "can't change retention mode from GOVERNANCE without governance bypass"
    with Stubber(client) as stub:
        locked(stub)
        refused(stub, "put_object_retention", "AccessDenied", 403, message)
        with pytest.raises(PermanentError) as error:
            S3Locks(client, "b").lock("k", "compliance", UNTIL)
    assert error.value.code == "storage_access_denied"
    assert message in error.value.message
