"""Translation of storage errors, tested without a server."""

from datetime import UTC, datetime, timedelta
from email.utils import format_datetime

import pytest
from botocore.exceptions import (
    BotoCoreError,
    ClientError,
    IncompleteReadError,
    NoCredentialsError,
    ReadTimeoutError,
    SSLError,
    UnauthorizedSSOTokenError,
)

from holdfast.adapters.storage.failures import storage_errors
from holdfast.errors import HoldfastError


def _translated(error: Exception) -> HoldfastError:
    with pytest.raises(HoldfastError) as found, storage_errors("s3://bucket/key"):
        raise error
    return found.value


def _head_error(status: int, date: datetime) -> ClientError:
    metadata = {"HTTPStatusCode": status, "HTTPHeaders": {"date": format_datetime(date, usegmt=True)}}
    return ClientError(
        {"Error": {"Code": str(status), "Message": "Forbidden"}, "ResponseMetadata": metadata},
        "HeadObject",
    )


@pytest.mark.parametrize(
    ("error", "code", "family"),
    [
        (NoCredentialsError(), "storage_credentials", "permanent"),
        (UnauthorizedSSOTokenError(), "storage_credentials", "permanent"),
        (ReadTimeoutError(endpoint_url="http://s3"), "storage_unavailable", "transient"),
        (IncompleteReadError(actual_bytes=1, expected_bytes=2), "storage_unavailable", "transient"),
        (SSLError(endpoint_url="https://s3", error="self-signed"), "storage_tls", "permanent"),
        (BotoCoreError(), "storage_failed", "permanent"),
    ],
)
def test_botocore_error_gets_a_code(error: BotoCoreError, code: str, family: str) -> None:
    translated = _translated(error)
    assert (translated.code, translated.family) == (code, family)
    assert "s3://bucket/key" in translated.message


def test_denied_head_with_a_large_clock_offset_is_clock_skew() -> None:
    assert _translated(_head_error(403, datetime.now(UTC) - timedelta(hours=1))).code == "storage_clock_skew"


def test_denied_head_without_a_clock_offset_is_access_denied() -> None:
    assert _translated(_head_error(403, datetime.now(UTC))).code == "storage_access_denied"


def test_holdfast_errors_pass_through_unchanged() -> None:
    ours = HoldfastError("any", "thing")
    assert _translated(ours) is ours
