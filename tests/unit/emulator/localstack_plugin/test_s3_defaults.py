"""The template's bucket encryption rules are converted to the S3 API's format."""

from typing import Any

import pytest

from holdfast_emulator.localstack_plugin.s3_defaults import rules_of


@pytest.mark.parametrize("enabled", [True, "true"])
def test_declared_rule_is_converted_to_the_api_format(enabled: bool | str) -> None:
    by_default = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "a key"}
    rule = {"BucketKeyEnabled": enabled, "ServerSideEncryptionByDefault": by_default}
    assert rules_of({"BucketEncryption": {"ServerSideEncryptionConfiguration": [rule]}}) == [
        {"BucketKeyEnabled": True, "ApplyServerSideEncryptionByDefault": by_default}
    ]


@pytest.mark.parametrize("model", [{}, {"BucketEncryption": None}, {"BucketEncryption": {}}])
def test_bucket_without_a_rule_keeps_the_s3_default(model: dict[str, Any]) -> None:
    assert rules_of(model) == []
