"""The template deploys in a new account, and a failed first deployment leaves nothing that blocks the next one."""

import json
import re
from typing import Any

from builders.cases import for_each
from template.stack import functions, resources, stack

# A new account's memory limit per function, in MB. Lambda rejects more: "Member must have value less than or equal to
# 3008".
NEW_ACCOUNT_MEMORY_MB = 3008
RESOURCES: dict[str, dict[str, Any]] = stack()["Resources"]
# These resources have no name that could be taken, and only constants and references to existing resources.
CANNOT_FAIL = ("AWS::CloudWatch::Alarm", "AWS::IAM::ManagedPolicy", "AWS::SNS::")
# The maximum length of values, such as an ARN with the longest stack name. Other values count as 80 characters.
MAX_LENGTHS = {
    "HOLDFAST_SENDS_MAIL": 3,
    "HOLDFAST_TOPIC_ARN": 120,
    "HOLDFAST_STATE_MACHINE_ARN": 130,
    "HOLDFAST_EVENT_BUS": 256,
    "HOLDFAST_STACK_NAME": 47,
    "HOLDFAST_SNAPSHOTS_BUCKET": 63,
    "HOLDFAST_COPY_BUCKET": 63,
    "HOLDFAST_COPY_REGION": 25,
    "HOLDFAST_COPY_ACCOUNT": 12,
    "HOLDFAST_FOUR_EYES": len("yes"),
    "HOLDFAST_SCHEDULED_DRILLS": len("yes"),
    "POWERTOOLS_LOG_LEVEL": len("WARNING"),
    **dict.fromkeys(("HOLDFAST_SNAPSHOTS_KEY_ARN", "HOLDFAST_SECRETS_KEY_ARN", "HOLDFAST_SIGNING_KEY_ARN"), 90),
}


def default_of(value: Any) -> int:
    return int(stack()["Parameters"][value["Ref"]]["Default"] if isinstance(value, dict) else value)


def test_no_function_has_more_memory_than_a_new_account_allows() -> None:
    default = stack()["Globals"]["Function"]["MemorySize"]
    sizes = {name: default_of(each.properties.get("MemorySize", default)) for name, each in functions().items()}
    assert max(sizes.values()) == NEW_ACCOUNT_MEMORY_MB
    assert {name for name, size in sizes.items() if size == NEW_ACCOUNT_MEMORY_MB} == {
        "backup_snapshot",
        "backup_verify",
        "drill",
        "evidence",
    }


def references_in(value: Any) -> set[str]:
    """Return every resource that a value refers to."""
    if isinstance(value, str):
        return set(re.findall(r"\$\{([A-Za-z]+)", value)) & set(RESOURCES)
    if isinstance(value, list):
        return set().union(*map(references_in, value))
    if not isinstance(value, dict):
        return set()
    own = {value["Ref"]} if "Ref" in value else {value["Fn::GetAtt"][0]} if "Fn::GetAtt" in value else set()
    return (own & set(RESOURCES)).union(*map(references_in, value.values()))


def created_before(name: str) -> set[str]:
    """Return the resources that CloudFormation creates before this one."""
    seen: set[str] = set()
    waiting = [name]
    while waiting:
        resource = RESOURCES[waiting.pop()]
        depends_on = resource.get("DependsOn", [])
        more = references_in([resource.get("Properties"), resource.get("Metadata")]) | (
            {depends_on} if isinstance(depends_on, str) else set(depends_on)
        )
        if resource["Type"] == "AWS::Serverless::Function":
            more |= references_in(stack()["Globals"])
        waiting += more - seen
        seen |= more
    return seen


def test_bucket_policies_are_created_after_everything_that_can_fail() -> None:
    """A service role that DeploymentRole does not name could not delete them, and the rollback would fail."""
    created = created_before("SecretsBucketPolicy")
    assert "SnapshotsBucketPolicy" in created
    later = set(RESOURCES) - created - {"SecretsBucketPolicy"}
    assert sorted(name for name in later if not RESOURCES[name]["Type"].startswith(CANNOT_FAIL)) == []


def test_every_resource_supports_updates() -> None:
    """AWS documents that wait conditions and their handles do not."""
    assert [name for name, each in RESOURCES.items() if "WaitCondition" in each["Type"]] == []


def test_the_stack_name_can_be_reused_in_another_region() -> None:
    """Dashboards, roles and policies belong to the account, not to a region."""
    assert "${AWS::Region}" in RESOURCES["Dashboard"]["Properties"]["DashboardName"]["Fn::Sub"]
    assert not any({"RoleName", "ManagedPolicyName"} & set(each["Properties"]) for each in RESOURCES.values())


def test_subnets_without_security_groups_are_refused_before_anything_is_created() -> None:
    def given(name: str) -> dict[str, Any]:
        return {"Fn::Not": [{"Fn::EachMemberEquals": [{"Ref": name}, ""]}]}

    rules = [(each["RuleCondition"], each["Assertions"][0]["Assert"]) for each in stack()["Rules"].values()]
    assert (given("SubnetIds"), given("SecurityGroupIds")) in rules


def test_object_restores_are_planned_with_a_full_vcpu() -> None:
    """With less, scanning a snapshot of 8 GiB takes almost the whole timeout."""
    assert functions()["restore_started"].properties["MemorySize"] >= 1769


@for_each(sorted(RESOURCES))
def test_retained_resource_has_no_fixed_name_that_blocks_a_new_deployment(name: str) -> None:
    resource = RESOURCES[name]
    if resource.get("DeletionPolicy") == "Retain":
        assert "TableName" not in resource["Properties"]
        assert resource["Type"] == "AWS::DynamoDB::Table"


def test_table_has_deletion_protection() -> None:
    assert resources("AWS::DynamoDB::Table")["Table"]["DeletionProtectionEnabled"] is True


def test_longest_storage_and_trusted_keys_fit_into_the_environment() -> None:
    """Lambda allows 4 KiB, measured as JSON, where a newline or a quote takes two characters."""
    parameters = stack()["Parameters"]
    limits = {parameters[name]["Description"].rpartition("at most ")[2] for name in ("Storage", "TrustedKeys")}
    assert limits == {"3000 characters."}
    text = "-----BEGIN PUBLIC KEY-----" + "\n" + "k" * 40
    for name, function in functions().items():
        both = {"HOLDFAST_STORAGE", "HOLDFAST_TRUSTED_KEYS"} <= set(function.environment)
        long = text * 50
        values = {each: "v" * MAX_LENGTHS.get(each, 80) for each in function.environment}
        values |= {
            "HOLDFAST_TRUSTED_KEYS": "",
            "HOLDFAST_STORAGE": long[: 3000 if both else parameters["Storage"]["MaxLength"]],
        }
        assert len(json.dumps(values)) < 4096, name
