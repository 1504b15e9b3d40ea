"""Whether a stack can be created or updated in each state, and which parameters it gets."""

from typing import Any

import pytest

from builders.stored_v1 import STORED
from holdfast.errors import InvalidInputError, RefusedError
from holdfast.runtime.deploy.decisions import (
    MAX_NAME_LENGTH,
    check_combination,
    check_name,
    check_partition,
    kind_of_change,
    parameters_for,
    read_parameters,
    read_tags,
    refuse_downgrade,
)
from template.stack import resources

DECLARED: dict[str, dict[str, Any]] = {
    "LogLevel": {"Type": "String", "AllowedValues": ["INFO", "DEBUG"]},
    "LogRetentionDays": {"Type": "Number", "AllowedValues": [1, 90]},
    "SlackSecret": {"Type": "String", "AllowedPattern": "^$|^holdfast-notify/[a-z]+$", "Description": "A secret."},
    "SubnetIds": {"Type": "CommaDelimitedList"},
    "LargestMemory": {"Type": "Number", "MinValue": 1769, "MaxValue": 10240},
    "Storage": {"Type": "String", "MaxLength": 2000},
    "TrustedKeys": {"Type": "String"},
}


def stack(status: str, *parameters: str) -> dict[str, Any]:
    names = parameters or ("LogLevel", "SecretsBucketName", "SnapshotsBucketName")
    return {"StackStatus": status, "Parameters": [{"ParameterKey": name, "ParameterValue": ""} for name in names]}


@pytest.mark.parametrize("found", [None, {"StackStatus": "REVIEW_IN_PROGRESS"}])
def test_missing_stack_is_created(found: dict[str, Any] | None) -> None:
    assert kind_of_change("holdfast", found) == "CREATE"


@pytest.mark.parametrize("status", ["CREATE_COMPLETE", "UPDATE_COMPLETE", "UPDATE_ROLLBACK_COMPLETE"])
def test_existing_stack_is_updated(status: str) -> None:
    assert kind_of_change("holdfast", stack(status)) == "UPDATE"


@pytest.mark.parametrize(
    ("found", "code", "expected"),
    [
        (stack("ROLLBACK_COMPLETE"), "stack_must_be_deleted", "--delete-failed"),
        (stack("DELETE_FAILED"), "stack_must_be_deleted", "--delete-failed"),
        (stack("UPDATE_IN_PROGRESS"), "stack_in_progress", "wait"),
        (stack("UPDATE_ROLLBACK_FAILED"), "stack_update_stuck", "--stack-name holdfast"),
        (stack("CREATE_COMPLETE", "LogLevel"), "stack_of_others", "--stack"),
        (stack("ROLLBACK_COMPLETE", "LogLevel"), "stack_of_others", "--stack"),
    ],
)
def test_stack_that_cannot_be_updated_is_refused_with_a_hint(found: dict[str, Any], code: str, expected: str) -> None:
    with pytest.raises(RefusedError) as refused:
        kind_of_change("holdfast", found)
    assert refused.value.code == code
    assert expected in refused.value.hint


@pytest.mark.parametrize("name", ["", "1st", "a_b", "a b", "ä", "a" * 48, "a\n"])
def test_invalid_stack_name_is_rejected(name: str) -> None:
    with pytest.raises(InvalidInputError) as refused:
        check_name(name)
    assert refused.value.code == "stack_name_invalid"


def test_function_names_fit_with_the_longest_stack_name() -> None:
    check_name("a" * MAX_NAME_LENGTH)
    names = [each["FunctionName"]["Fn::Sub"] for each in resources("AWS::Serverless::Function").values()]
    assert max(len(name.replace("${AWS::StackName}", "a" * MAX_NAME_LENGTH)) for name in names) == 64


def test_parameter_values_may_be_empty_or_contain_commas() -> None:
    texts = ["SubnetIds=subnet-1,subnet-2", "SlackSecret=", "LogRetentionDays=90"]
    assert read_parameters(texts, DECLARED) == {
        "SubnetIds": "subnet-1,subnet-2",
        "SlackSecret": "",
        "LogRetentionDays": "90",
    }


def test_readable_storage_and_trusted_keys_are_passed_on_unchanged() -> None:
    key = f"-----BEGIN PUBLIC KEY----- {STORED['public_key']} -----END PUBLIC KEY-----"
    for values in (
        {"Storage": '{"attempts": 3}', "TrustedKeys": f"{key}\n{key}", "LargestMemory": "10240"},
        {"Storage": "", "TrustedKeys": "", "LargestMemory": "1769"},
    ):
        assert read_parameters([f"{name}={value}" for name, value in values.items()], DECLARED) == values


@pytest.mark.parametrize(
    ("texts", "code", "expected"),
    [
        (["SubnetIds"], "parameter_invalid", "NAME=VALUE"),
        (["LogLevel=INFO", "LogLevel=DEBUG"], "parameter_invalid", "twice"),
        (["LogLevel=info"], "parameter_invalid", "INFO, DEBUG"),
        (["LogRetentionDays=2"], "parameter_invalid", "1, 90"),
        (["SlackSecret=https://hooks.example.com/secret"], "parameter_invalid", "does not match"),
        (["SubnetIds=subnet-1 LogLevel=DEBUG"], "parameter_invalid", "repeat --parameter"),
        (["SubnetIds=subnet-1,LogLevel=DEBUG"], "parameter_invalid", "repeat --parameter"),
        (["ParameterKey=LogLevel,ParameterValue=DEBUG"], "parameter_invalid", "NAME=VALUE"),
        (["LargestMemory=4GB"], "parameter_invalid", "whole number"),
        (["LargestMemory=512"], "parameter_invalid", "at least 1769"),
        (["LargestMemory=16384"], "parameter_invalid", "at most 10240"),
        ([f"Storage={{{' ' * 2000}}}"], "parameter_invalid", "at most 2000 characters"),
        (["Storage={bucket:etcd}"], "parameter_invalid", "double quotes"),  # the shell removed them
        (['Storage={"buckett": "etcd"}'], "parameter_invalid", "buckett"),
        (["TrustedKeys=holdfast.pem"], "parameter_invalid", "PEM blocks"),
        (["SubnetId=subnet-1"], "parameter_unknown", "did you mean SubnetIds?"),
        (["X=1"], "parameter_unknown", "LogLevel, LogRetentionDays"),
    ],
)
def test_invalid_parameter_is_reported(texts: list[str], code: str, expected: str) -> None:
    with pytest.raises(InvalidInputError) as refused:
        read_parameters(texts, DECLARED)
    assert refused.value.code == code
    assert expected in f"{refused.value.message} {refused.value.hint}"
    assert "hooks.example.com" not in refused.value.message


def test_omitted_parameters_keep_their_value_and_new_ones_get_the_default() -> None:
    found = {
        "Parameters": [{"ParameterKey": name, "ParameterValue": "x"} for name in ("LogLevel", "SubnetIds", "Gone")]
    }
    assert parameters_for({"LogLevel": "DEBUG"}, DECLARED, found) == [
        {"ParameterKey": "LogLevel", "ParameterValue": "DEBUG"},
        {"ParameterKey": "SubnetIds", "UsePreviousValue": True},
    ]
    assert parameters_for({}, DECLARED, None) == []


@pytest.mark.parametrize(("partition", "region"), [("aws-us-gov", "us-gov-west-1"), ("aws-cn", "cn-north-1")])
def test_other_partitions_are_refused(partition: str, region: str) -> None:
    with pytest.raises(RefusedError, match=f"region_unsupported.*{region}"):
        check_partition(f"arn:{partition}:iam::123456789012:user/me", region)


def test_storage_and_trusted_keys_must_fit_together_even_if_one_is_kept() -> None:
    kept = {"Storage": "s" * 2000}
    check_combination({"TrustedKeys": "k" * 1000}, kept, "eu-west-1")
    check_combination({"LogLevel": "INFO"}, kept | {"TrustedKeys": "k" * 1001}, "eu-west-1")  # Lambda accepted these
    with pytest.raises(InvalidInputError, match="3001 characters"):
        check_combination({"TrustedKeys": "k" * 1001}, kept, "eu-west-1")


def test_signing_key_must_be_in_the_region_of_the_stack() -> None:
    key = {"SigningKeyArn": "arn:aws:kms:eu-west-1:111111111111:key/1234abcd"}
    check_combination(key, {}, "eu-west-1")
    with pytest.raises(InvalidInputError, match="eu-west-1, but the stack is in eu-north-1"):
        check_combination(key, {}, "eu-north-1")


def test_tags_are_added_changed_kept_and_removed() -> None:
    previous = {"team": "ops", "stage": "test", "old": "x"}
    tags = read_tags(["Cost Center=a=b", "stage = prod", "old="], previous)
    assert tags == {"team": "ops", "stage": "prod", "Cost Center": "a=b"}


@pytest.mark.parametrize("text", ["team", "=ops", " =ops", "AWS:team=ops", "a=1,b=2", "a=1 b=2", f"team={'x' * 257}"])
def test_invalid_tags_are_refused(text: str) -> None:
    with pytest.raises(InvalidInputError, match="tag_invalid"):
        read_tags([text], {})


def test_tag_keys_must_differ_in_more_than_case() -> None:
    with pytest.raises(InvalidInputError, match="team and Team differ only in case"):
        read_tags(["Team=ops"], {"team": "ops"})
    assert read_tags(["Team=ops", "team="], {"team": "ops"}) == {"Team": "ops"}


@pytest.mark.parametrize("deployed", ["", "0.9.0", "0.10.0", "0.10.0+ffff"])
def test_an_older_stack_and_another_build_are_updated(deployed: str) -> None:
    assert refuse_downgrade("holdfast", deployed, "0.10.0+aaaa") is None  # type: ignore[func-returns-value]


@pytest.mark.parametrize("deployed", ["0.10.1", "0.11.0+aaaa", "1.0.0"])
def test_a_newer_stack_is_not_downgraded(deployed: str) -> None:
    with pytest.raises(RefusedError) as refused:
        refuse_downgrade("holdfast", deployed, "0.10.0+aaaa")
    assert (refused.value.code, deployed in refused.value.message) == ("release_differs", True)
