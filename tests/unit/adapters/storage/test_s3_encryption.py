"""A store that ignores the requested encryption is detected from its response."""

import pytest

from holdfast.adapters.storage.s3_client import encryption_parameters, require_encryption
from holdfast.errors import PermanentError
from holdfast.models.storage import EncryptionSpec

KMS = EncryptionSpec(kind="kms", key="k-1", secrets_key="k-2").headers("snapshots")


@pytest.mark.parametrize("response", [{}, {"ServerSideEncryption": "AES256"}])
def test_response_without_the_requested_encryption_is_refused(response: dict[str, str]) -> None:
    with pytest.raises(PermanentError) as ignored:
        require_encryption(encryption_parameters(KMS), response, "s3://b/k")
    assert ignored.value.code == "storage_encryption_ignored"
    assert "aws:kms" in ignored.value.message


def test_response_with_the_requested_encryption_is_accepted() -> None:
    require_encryption(encryption_parameters(KMS), {"ServerSideEncryption": "aws:kms"}, "s3://b/k")


def test_any_response_is_accepted_if_no_encryption_is_requested() -> None:
    for response in ({}, {"ServerSideEncryption": "aws:kms"}):
        require_encryption(encryption_parameters({}), response, "s3://b/k")
