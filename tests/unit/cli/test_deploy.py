"""`holdfast deploy` against an in-process CloudFormation, with a small template."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from pydantic import SecretStr

from builders.clones import clone_in
from builders.command_line import holdfast
from builders.moto_aws import ACCOUNT, REGION, moto_aws
from holdfast.cli.connection import account_of
from holdfast.cli.options import GlobalOptions

TEMPLATE = """
Parameters:
  SnapshotsBucketName: {Type: String, Default: ""}
  SecretsBucketName: {Type: String, Default: ""}
  LogLevel: {Type: String, Default: INFO, AllowedValues: [INFO, DEBUG]}
Resources:
  Topic: {Type: AWS::SNS::Topic, Properties: {DisplayName: !Ref LogLevel}}
Outputs:
  TopicArn: {Value: !Ref Topic}
"""


@pytest.fixture
def aws(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Callable[[str], Any]]:
    monkeypatch.chdir(clone_in(tmp_path, TEMPLATE))
    for name in ("AWS_PROFILE", "AWS_ENDPOINT_URL", "AWS_REGION", "HOLDFAST_STACK", "HOLDFAST_OUTPUT"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("AWS_DEFAULT_REGION", REGION)
    with moto_aws() as client:
        yield client


def levels(aws: Callable[[str], Any]) -> dict[str, str]:
    """Return the LogLevel parameter of each stack."""
    return {
        stack["StackName"]: parameter["ParameterValue"]
        for stack in aws("cloudformation").describe_stacks()["Stacks"]
        for parameter in stack["Parameters"]
        if parameter["ParameterKey"] == "LogLevel"
    }


def test_target_and_changes_are_shown_before_deploying(aws: Callable[[str], Any]) -> None:
    prompts: list[str] = []

    def yes(question: str) -> str:
        prompts.append(question)
        return "yes"

    result = holdfast("deploy", "--parameter", "LogLevel=DEBUG", on_prompt=yes)
    assert result.code == 0, result.stderr
    assert ACCOUNT in prompts[0]
    assert REGION in prompts[0]
    assert result.stderr.index(ACCOUNT) < result.stderr.index("AWS::SNS::Topic")
    assert "holdfast cluster init" in result.stdout
    assert levels(aws) == {"holdfast": "DEBUG"}


def test_the_outputs_of_a_deployed_stack_are_shown_again(aws: Callable[[str], Any]) -> None:
    aws("cloudformation").create_stack(StackName="mine", TemplateBody=TEMPLATE)
    shown = holdfast("outputs", "--stack", "mine", "-o", "json").value["outputs"]
    assert shown["TopicArn"].startswith("arn:aws:sns:")
    assert shown["TopicArn"] in holdfast("outputs", "--stack", "mine").stdout
    assert holdfast("outputs", "-o", "json").error["code"] == "stack_missing"


def test_declining_changes_nothing(aws: Callable[[str], Any]) -> None:
    result = holdfast("deploy", on_prompt=lambda _: "no")
    assert (result.code, levels(aws)) == (3, {})
    assert "deploy_declined" in result.stderr


def test_dry_run_shows_the_changes_and_leaves_no_stack(aws: Callable[[str], Any]) -> None:
    value = holdfast("deploy", "--dry-run", "-o", "json").value
    assert value["deployment"] == {"account": ACCOUNT, "region": REGION, "stack": "holdfast", "change": "planned"}
    assert [(each["action"], each["resource"]) for each in value["changes"]] == [("Add", "Topic")]
    assert (value["outputs"], levels(aws)) == (None, {})
    # S3 may refuse for a while to create a bucket that was just deleted.
    (bucket,) = aws("s3").list_buckets()["Buckets"]
    assert aws("s3").list_objects_v2(Bucket=bucket["Name"])["KeyCount"] == 0
    assert aws("cloudformation").list_stacks(StackStatusFilter=["REVIEW_IN_PROGRESS"])["StackSummaries"] == []


def test_update_keeps_parameters_that_are_not_given(aws: Callable[[str], Any], tmp_path: Path) -> None:
    assert holdfast("deploy", "--yes", "--stack", "mine", "--parameter", "LogLevel=DEBUG").code == 0
    another = TEMPLATE.replace("Outputs:", "  Another: {Type: AWS::SNS::Topic}\nOutputs:")
    (tmp_path / "template.yaml").write_text(another)
    value = holdfast("deploy", "--yes", "--stack", "mine", "-o", "json").value
    assert [(each["action"], each["resource"]) for each in value["changes"]] == [("Add", "Another")]
    assert levels(aws) == {"mine": "DEBUG"}


@pytest.mark.parametrize("output", ["human", "json"])
def test_losing_a_bucket_is_reported_in_every_format(aws: Callable[[str], Any], output: str) -> None:
    template = TEMPLATE.replace("Outputs:", "  Snapshots: {Type: AWS::S3::Bucket}\nOutputs:")
    aws("cloudformation").create_stack(StackName="holdfast", TemplateBody=template)
    result = holdfast("deploy", "--dry-run", "-o", output)
    assert "loses access to their data: Snapshots" in " ".join(result.stderr.split())


@pytest.mark.parametrize(
    ("old", "new", "warns"),
    [("{}", '{"folder": "etcd"}', True), ("{}", '{"attempts": 3}', False), ("{folder:etcd}", "{}", False)],
)
def test_moving_the_storage_is_reported(
    aws: Callable[[str], Any], tmp_path: Path, old: str, new: str, warns: bool
) -> None:
    template = TEMPLATE.replace("Resources:", f"  Storage: {{Type: String, Default: '{old}'}}\nResources:")
    (tmp_path / "template.yaml").write_text(template)
    aws("cloudformation").create_stack(StackName="holdfast", TemplateBody=template)
    result = holdfast("deploy", "--dry-run", "--parameter", f"Storage={new}")
    assert (result.code, "loses access to the backups" in result.stderr) == (0, warns)


def test_tags_are_set_on_the_stack(aws: Callable[[str], Any]) -> None:
    result = holdfast("deploy", "--yes", "--tag", "team=ops")
    assert result.code == 0, result.stderr
    assert aws("cloudformation").describe_stacks()["Stacks"][0]["Tags"] == [{"Key": "team", "Value": "ops"}]


def test_new_secrets_get_the_tags_and_the_key_of_the_stack(aws: Callable[[str], Any]) -> None:
    key, tags = f"arn:aws:kms:{REGION}:{ACCOUNT}:key/1234abcd", [{"Key": "team", "Value": "ops"}]
    template = f"{TEMPLATE}  SecretsKeyArn: {{Value: '{key}'}}\n"
    aws("cloudformation").create_stack(StackName="mine", TemplateBody=template, Tags=tags)
    account_of(GlobalOptions()).secrets("mine").put("holdfast/prod-1/ssh", SecretStr("x"), replace=False)
    secret = aws("secretsmanager").describe_secret(SecretId="holdfast/prod-1/ssh")
    assert (secret["Tags"], secret["KmsKeyId"]) == (tags, key)


def test_yes_is_required_without_a_terminal(aws: Callable[[str], Any]) -> None:
    result = holdfast("deploy", "-o", "json")
    assert (result.code, result.error["code"]) == (2, "deploy_unattended")
    assert aws("s3").list_buckets()["Buckets"] == []


def test_the_stack_of_another_tool_is_left_alone(aws: Callable[[str], Any]) -> None:
    aws("cloudformation").create_stack(
        StackName="holdfast", TemplateBody=TEMPLATE.replace("SnapshotsBucketName", "ShopName")
    )
    result = holdfast("deploy", "--yes", "-o", "json")
    assert (result.code, result.error["code"]) == (3, "stack_of_others")


def test_named_bucket_is_not_created_if_it_is_missing(aws: Callable[[str], Any]) -> None:
    result = holdfast("deploy", "--yes", "--bucket", "builds-of-the-company", "-o", "json")
    assert (result.code, result.error["code"]) == (1, "deploy_bucket_unusable")
    assert aws("s3").list_buckets()["Buckets"] == []


def test_missing_credentials_or_region_are_reported(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_PROFILE", "AWS_REGION", "AWS_DEFAULT_REGION"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    for name in ("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"):
        monkeypatch.setenv(name, str(tmp_path / "none"))
    assert holdfast("deploy", "--yes", "-o", "json").error["code"] == "aws_credentials_missing"
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "test")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "test")
    assert holdfast("deploy", "--yes", "-o", "json").error["code"] == "aws_region_missing"
