"""docs/examples/copies.yaml together with the stack's own policies, judged by the embedded stack's IAM evaluator."""

import re
import shlex
from collections.abc import Mapping, Sequence
from typing import Any

import pytest

from builders.embedded import PROJECT
from holdfast.runtime.deploy.decisions import check_combination, read_parameters
from holdfast.runtime.workstation import template
from holdfast_emulator.localstack_plugin.iam_policy import Principal, combine_decisions, decide, statements_for
from template.stack import resources, stack, statements

COPIES = template.read(PROJECT / "docs/examples/copies.yaml")
FIRST, SECOND = "111122223333", "444455556666"
SIDES = ("Snapshots", "Secrets")
BUCKETS = {side: f"arn:aws:s3:::copies-{side.lower()}" for side in SIDES}
KEYS = {side: f"arn:aws:kms:eu-north-1:{SECOND}:key/{side.lower()}" for side in SIDES}
VALUES = {
    "AWS::Partition": "aws",
    "AWS::AccountId": SECOND,
    "AWS::Region": "eu-north-1",
    "HoldfastAccount": FIRST,
    "HoldfastStack": "holdfast",
    "Owner": SECOND,
    **{name: arn for side, arn in BUCKETS.items() for name in (f"{side}Bucket.Arn", f"Replica{side}BucketArn")},
    **{name: arn for side, arn in KEYS.items() for name in (f"{side}Key.Arn", f"Replica{side}KeyArn")},
}
EVERYTHING = [{"Effect": "Allow", "Action": "*", "Resource": "*"}]
DESTRUCTIVE = (
    "s3:BypassGovernanceRetention",
    "s3:DeleteBucket",
    "s3:DeleteBucketPolicy",
    "s3:DeleteObject",
    "s3:DeleteObjectVersion",
    "s3:PutBucketObjectLockConfiguration",
    "s3:PutBucketPolicy",
    "s3:PutBucketVersioning",
    "s3:PutLifecycleConfiguration",
    "s3:ReplicateDelete",
    "kms:DisableKey",
    "kms:PutKeyPolicy",
    "kms:ScheduleKeyDeletion",
)


def resolved(value: Any) -> Any:
    if isinstance(value, list):
        return [resolved(each) for each in value]
    if not isinstance(value, dict):
        return value
    if "Fn::Sub" in value:
        text = value["Fn::Sub"] if isinstance(value["Fn::Sub"], str) else value["Fn::Sub"][0]
        return re.sub(r"\$\{([^}]+)\}", lambda found: VALUES.get(found[1], found[0]), text)
    if "Ref" in value or "Fn::GetAtt" in value:
        name = value.get("Ref") or ".".join(value["Fn::GetAtt"])
        return VALUES.get(name, name)
    return {name: resolved(each) for name, each in value.items()}


def is_allowed(role: str, own_policy: Sequence[Mapping[str, Any]], side: str, action: str) -> bool:
    """Return whether a role of the first account may act on a bucket of the copies, on its objects or on its key."""
    account = Principal(f"arn:aws:iam::{FIRST}:root", FIRST)  # across accounts, this stands for all of its roles
    context = {
        "aws:PrincipalArn": f"arn:aws:iam::{FIRST}:role/{role}",
        "aws:SecureTransport": "true",
        "kms:ViaService": "s3.eu-north-1.amazonaws.com",
    }
    if action.startswith("kms:"):
        policy, targets = COPIES["Resources"][f"{side}Key"]["Properties"]["KeyPolicy"], [KEYS[side]]
    else:
        policy = COPIES["Resources"][f"{side}BucketPolicy"]["Properties"]["PolicyDocument"]
        targets = [BUCKETS[side], f"{BUCKETS[side]}/prod-1/manifest.json"]
    theirs = statements_for(resolved(policy)["Statement"], account)
    decisions = (
        combine_decisions(
            decide(own_policy, action, target, context), decide(theirs, action, target, context), same_account=False
        )
        for target in targets
    )
    return "allowed" in decisions


def replication_role(side: str) -> str:
    return f"holdfast-{side}ReplicationRole-Ab3dEf6hIj9L"


@pytest.mark.parametrize("side", SIDES)
def test_each_replication_role_may_do_all_that_the_stack_grants_it(side: str) -> None:
    granted = resources("AWS::IAM::ManagedPolicy")[f"{side}ReplicationPolicy"]["PolicyDocument"]["Statement"]
    policy = resolved([each for each in granted if "Replica" in str(each["Resource"])])
    actions = [action for each in policy for action in each["Action"]]
    assert {"s3:ReplicateObject", "kms:Encrypt"} <= set(actions)
    assert [action for action in actions if not is_allowed(replication_role(side), policy, side, action)] == []


@pytest.mark.parametrize("side", SIDES)
@pytest.mark.parametrize("role", ["admin", "holdfast-BreakGlassRole-1", *map(replication_role, SIDES)])
def test_nobody_in_the_first_account_may_delete_or_read_a_copy(role: str, side: str) -> None:
    actions = (*DESTRUCTIVE, "s3:GetObject", "s3:GetObjectVersion", "s3:PutObject")
    assert [action for action in actions if is_allowed(role, EVERYTHING, side, action)] == []


def test_only_its_own_role_writes_to_each_bucket_and_an_administrator_lists_both() -> None:
    assert not is_allowed("admin", EVERYTHING, "Snapshots", "s3:ReplicateObject")
    assert not is_allowed(replication_role("Snapshots"), EVERYTHING, "Secrets", "s3:ReplicateObject")
    assert all(is_allowed("admin", EVERYTHING, side, "s3:ListBucket") for side in SIDES)


def test_every_role_that_looks_for_copies_may_list_them() -> None:
    needed = [each for each in statements() if {"Ref": "ReplicaSnapshotsBucketArn"} in each.resources]
    assert {"CheckFreshnessRole", "EvidenceRole"} <= {each.owner for each in needed}
    for each in needed:
        assert each.actions == ("s3:ListBucket",)
        assert is_allowed(f"holdfast-{each.owner}-1A2B3C", EVERYTHING, "Snapshots", "s3:ListBucket")


@pytest.mark.parametrize("side", SIDES)
def test_a_replaced_version_stays_locked_for_as_long_as_a_copy_is_kept(side: str) -> None:
    bucket = COPIES["Resources"][f"{side}Bucket"]["Properties"]
    (expiry,) = bucket["LifecycleConfiguration"]["Rules"]
    assert bucket["VersioningConfiguration"] == {"Status": "Enabled"}
    assert bucket["ObjectLockConfiguration"]["Rule"]["DefaultRetention"]["Days"] == expiry["ExpirationInDays"]


def test_deploy_accepts_the_output_and_it_sets_every_parameter_of_the_copies() -> None:
    words = shlex.split(resolved(COPIES["Outputs"]["DeployCommand"]["Value"]))
    overrides = read_parameters(words[5::2], stack()["Parameters"])
    check_combination(overrides, {}, "eu-west-1")
    assert words[:4] == ["holdfast", "deploy", "--stack", "holdfast"]
    assert overrides.keys() == {name for name in stack()["Parameters"] if name.startswith("Replica")}


def test_the_console_groups_and_labels_every_parameter_once() -> None:
    interface = stack()["Metadata"]["AWS::CloudFormation::Interface"]
    grouped = [name for group in interface["ParameterGroups"] for name in group["Parameters"]]
    assert sorted(grouped) == sorted(interface["ParameterLabels"]) == sorted(stack()["Parameters"])
