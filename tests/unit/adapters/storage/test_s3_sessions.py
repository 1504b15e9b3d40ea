"""Store credentials come from a role or a secret. They are refreshed while in use, and failures are reported."""

from datetime import UTC, datetime, timedelta
from typing import Any

import boto3
import pytest
from botocore.exceptions import ClientError

from builders.fault_proxy import fault_proxy
from builders.s3_server import SESSION
from builders.stores import storage
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.s3_client import s3_client
from holdfast.adapters.storage.s3_sessions import (
    KEYS_TTL_S,
    MANDATORY_REFRESH_S,
    SESSION_S,
    access_key_session,
    assumed_session,
)
from holdfast.adapters.storage.s3_stores import S3Stores
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.storage import RoleSpec, StorageSpec, StoreKeys

ROLE = RoleSpec(arn="arn:aws:iam::123456789012:role/store", external_id="lab-7", session_name="holdfast-lab")


def with_roles(url: str, bucket: str) -> StorageSpec:
    other = {"arn": "arn:aws:iam::123456789012:role/store-secrets"}
    none = {"credentials": None, "secrets_credentials": None}
    return storage(endpoint=url, bucket=bucket, role=ROLE.model_dump(), secrets_role=other, **none)


class Sts:
    """An STS double that issues a new key, valid for `life`, on every call."""

    def __init__(self, life: timedelta) -> None:
        self.life = life
        self.requests: list[dict[str, Any]] = []

    def assume_role(self, **request: Any) -> dict[str, Any]:
        self.requests.append(request)
        expires = datetime.now(UTC) + self.life
        key = f"ASIA{len(self.requests)}"
        return {
            "Credentials": {
                "AccessKeyId": key, "SecretAccessKey": "s", "SessionToken": f"token-{key}", "Expiration": expires
            },
            "AssumedRoleUser": {"AssumedRoleId": "id", "Arn": "arn:aws:sts::123456789012:assumed-role/store/x"},
        }  # fmt: skip


class Source:
    """A function's session, which can create only an STS client."""

    profile_name, region_name = "default", "eu-central-1"

    def __init__(self, sts: Sts) -> None:
        self._sts = sts
        self.endpoints: list[str | None] = []

    def get_credentials(self) -> Any:
        return SESSION.get_credentials()

    def client(self, service_name: str, *, endpoint_url: str | None = None, **_: Any) -> Sts:
        assert service_name == "sts"
        self.endpoints.append(endpoint_url)
        return self._sts


def key_of(session: boto3.Session) -> str:
    return str(session.get_credentials().get_frozen_credentials().access_key)


def test_role_is_assumed_lazily_with_its_external_id() -> None:
    sts = Sts(timedelta(hours=1))
    session = assumed_session(Source(sts), ROLE)
    assert sts.requests == []
    assert key_of(session) == key_of(session) == "ASIA1"
    assert sts.requests == [
        {
            "RoleArn": ROLE.arn,
            "RoleSessionName": "holdfast-lab",
            "ExternalId": "lab-7",
            "DurationSeconds": SESSION_S,
        }
    ]


def test_external_id_is_omitted_if_the_role_has_none() -> None:
    sts = Sts(timedelta(hours=1))
    key_of(assumed_session(Source(sts), ROLE.model_copy(update={"external_id": None})))
    assert "ExternalId" not in sts.requests[0]


def test_session_is_refreshed_halfway_so_that_new_urls_last_half_an_hour() -> None:
    sts = Sts(timedelta(seconds=MANDATORY_REFRESH_S - 1))
    session = assumed_session(Source(sts), ROLE)
    assert [key_of(session), key_of(session)] == ["ASIA1", "ASIA2"]


def test_upload_outlives_its_first_session(s3_url: str, bucket: str) -> None:
    sts = Sts(timedelta(seconds=MANDATORY_REFRESH_S - 1))
    with fault_proxy(s3_url) as proxy:
        s3_stores = S3Stores(Source(sts), no_keys)
        upload = s3_stores.open(with_roles(proxy.url, bucket), "snapshots", "unused").bucket.start_upload("a")
        upload.part(1, b"x")
        upload.complete()
    signers = [headers["authorization"].split("Credential=")[1].split("/")[0] for headers in proxy.headers]
    assert len(set(signers)) == len(signers) == 4
    assert {headers["x-amz-security-token"] for headers in proxy.headers} == {f"token-{key}" for key in signers}


def no_keys(name: str) -> StoreKeys:
    raise AssertionError(f"{name} must not be read")


@pytest.mark.parametrize(
    ("status", "code", "family", "expected"),
    [
        (403, "AccessDenied", PermanentError, "storage_role_refused"),
        (400, "ValidationError", PermanentError, "storage_role_refused"),
        (400, "Throttling", TransientError, "storage_unavailable"),
        (503, "ServiceUnavailable", TransientError, "storage_unavailable"),
    ],
)
def test_failure_to_assume_the_role_is_reported(
    s3_url: str, bucket: str, status: int, code: str, family: type[HoldfastError], expected: str
) -> None:
    class Refusing(Sts):
        def assume_role(self, **_: Any) -> dict[str, Any]:
            error: Any = {"Error": {"Code": code, "Message": "no"}, "ResponseMetadata": {"HTTPStatusCode": status}}
            raise ClientError(error, "AssumeRole")

    s3_stores = S3Stores(Source(Refusing(timedelta(hours=1))), no_keys)
    with pytest.raises(family) as error:
        s3_stores.open(with_roles(s3_url, bucket), "snapshots", "unused").bucket.put("a", b"x")
    assert error.value.code == expected


def test_each_side_assumes_its_own_role(s3_url: str, bucket: str) -> None:
    sts = Sts(timedelta(hours=1))
    s3_stores = S3Stores(Source(sts), no_keys, endpoint_url="http://127.0.0.1:4566")
    spec = with_roles(s3_url, bucket).model_copy(update={"secrets_bucket": bucket})
    for side in ("snapshots", "secrets"):
        s3_stores.open(spec, side, "unused").bucket.put("a", b"x")
    assert [each["RoleArn"].rpartition("/")[2] for each in sts.requests] == ["store", "store-secrets"]


def test_sts_is_called_at_the_installations_endpoint_not_the_stores() -> None:
    source = Source(Sts(timedelta(hours=1)))
    key_of(assumed_session(source, ROLE, endpoint_url="http://127.0.0.1:4566"))
    assert source.endpoints == ["http://127.0.0.1:4566"]


class Secret:
    """A secret whose keys can be rotated. It counts how often it is read."""

    def __init__(self) -> None:
        self.number, self.read = 1, 0
        self.error: HoldfastError | None = None
        self.now = datetime(2026, 11, 20, 12, 0, tzinfo=UTC)

    def keys(self) -> StoreKeys:
        self.read += 1
        if self.error is not None:
            raise self.error
        return StoreKeys.model_validate(
            {"access_key": f"AK{self.number}", "secret_key": "s", "session_token": f"token-{self.number}"}
        )

    def clock(self) -> datetime:
        return self.now

    def advance(self, seconds: int) -> None:
        self.now += timedelta(seconds=seconds)

    @property
    def session(self) -> boto3.Session:
        return access_key_session(SESSION, self.keys, now=self.clock)


def test_keys_rotated_during_an_upload_are_picked_up(s3_url: str, bucket: str) -> None:
    """The keys in a secret may be rotated while a large database is being uploaded."""
    secret = Secret()
    with fault_proxy(s3_url) as proxy:
        upload = S3Bucket(s3_client(secret.session, endpoint_url=proxy.url), bucket).start_upload("a")
        secret.number = 2
        upload.part(1, bytes(5 * 1024 * 1024))
        secret.advance(KEYS_TTL_S + 1)
        upload.part(2, b"y")
        upload.complete()
    tokens = [headers["x-amz-security-token"] for headers in proxy.headers]
    assert tokens[:3] == ["token-1", "token-1", "token-2"]
    assert set(tokens[3:]) == {"token-2"}
    assert secret.read == 2


def test_cached_keys_last_ten_minutes_if_the_secret_is_unreadable() -> None:
    secret = Secret()
    session = secret.session
    assert key_of(session) == "AK1"
    secret.error = TransientError("secrets_unavailable", "on demand")
    secret.advance(KEYS_TTL_S + 1)
    assert key_of(session) == "AK1"
    secret.advance(KEYS_TTL_S)
    with pytest.raises(TransientError, match="on demand"):
        key_of(session)
    secret.error, secret.number = None, 2
    assert key_of(session) == "AK2"
