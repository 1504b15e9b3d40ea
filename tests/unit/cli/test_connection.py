"""Connecting with the global options: each failure has its own code and a hint."""

from pathlib import Path

import pytest

from builders.moto_aws import FailingClient, moto_aws
from holdfast.cli.connection import account_of, connect, stack_outputs
from holdfast.cli.options import GlobalOptions
from holdfast.errors import HoldfastError, PermanentError, TransientError

TEMPLATE = """
Resources: {Topic: {Type: AWS::SNS::Topic}}
Outputs: {TopicArn: {Value: !Ref Topic}, Table: {Value: holdfast}}
"""
WITHOUT_OUTPUTS = "Resources: {Topic: {Type: AWS::SNS::Topic}}"


@pytest.fixture(autouse=True)
def _empty_environment(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """No credentials, no profile, no embedded stack, no instance metadata."""
    for name in ("AWS_PROFILE", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_ENDPOINT_URL", "AWS_REGION"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.delenv("AWS_DEFAULT_REGION", raising=False)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(tmp_path / "credentials"))
    monkeypatch.chdir(tmp_path)


def with_credentials(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "test")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "test")


def code_of(options: GlobalOptions) -> str:
    with pytest.raises(HoldfastError) as raised:
        connect(options)
    assert raised.value.hint
    return raised.value.code


def test_missing_credentials_are_an_error_with_a_hint() -> None:
    assert code_of(GlobalOptions()) == "aws_credentials_missing"


def test_unknown_profile_is_named() -> None:
    assert code_of(GlobalOptions(profile="nobody")) == "aws_profile_unknown"


def test_missing_region_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    with_credentials(monkeypatch)
    assert code_of(GlobalOptions()) == "aws_region_missing"


def test_commands_without_a_stack_report_the_same_errors(monkeypatch: pytest.MonkeyPatch) -> None:
    """`doctor` and `credentials` use only the account."""
    for options, code in (
        (GlobalOptions(profile="nobody"), "aws_profile_unknown"),
        (GlobalOptions(), "aws_region_missing"),
    ):
        with_credentials(monkeypatch)
        with pytest.raises(HoldfastError) as caught:
            account_of(options)
        assert caught.value.code == code


@pytest.mark.parametrize("url", ["localhost:4566", "ftp://x", "http://"])
def test_invalid_endpoint_is_refused(url: str) -> None:
    assert code_of(GlobalOptions(endpoint_url=url)) == "endpoint_invalid"


def test_unreachable_endpoint_is_a_transient_error(monkeypatch: pytest.MonkeyPatch) -> None:
    with_credentials(monkeypatch)
    # Nothing listens on port 9 (discard), so the connection is refused immediately.
    options = GlobalOptions(endpoint_url="http://127.0.0.1:9", region="eu-west-1")
    assert code_of(options) == "aws_unavailable"


def test_stack_outputs_become_the_settings() -> None:
    with moto_aws() as client:
        cloudformation = client("cloudformation")
        cloudformation.create_stack(StackName="mine", TemplateBody=TEMPLATE)
        outputs = stack_outputs(cloudformation, "mine")
    assert outputs["Table"] == "holdfast"
    assert outputs["TopicArn"].startswith("arn:aws:sns:")


def test_missing_stack_and_unfinished_stack_have_different_errors() -> None:
    with moto_aws() as client:
        cloudformation = client("cloudformation")
        with pytest.raises(PermanentError) as missing:
            stack_outputs(cloudformation, "holdfast", lambda: "123456789012")
        cloudformation.create_stack(StackName="holdfast", TemplateBody=WITHOUT_OUTPUTS)
        with pytest.raises(PermanentError) as unready:
            stack_outputs(cloudformation, "holdfast")
    assert missing.value.code == "stack_missing"
    assert missing.value.message == (
        f"there is no stack holdfast in the account 123456789012, region {cloudformation.meta.region_name}"
    )
    assert all(option in missing.value.hint for option in ("--region", "--profile", "--stack", "holdfast local up"))
    assert unready.value.code == "stack_not_ready"


@pytest.mark.parametrize(
    ("answer", "code"),
    [
        ("AccessDenied", "aws_access_denied"),
        ("InvalidClientTokenId", "aws_access_denied"),
        ("Throttling", "aws_unavailable"),
        ("SomethingNew", "aws_refused"),
    ],
)
def test_aws_errors_are_translated(answer: str, code: str) -> None:
    with moto_aws() as client, pytest.raises(HoldfastError) as raised:
        stack_outputs(FailingClient(client("cloudformation"), answer), "holdfast")
    assert raised.value.code == code
    assert isinstance(raised.value, TransientError) is (code == "aws_unavailable")
