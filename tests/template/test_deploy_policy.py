"""docs/examples/deploy-policy.json compared with the permissions that CloudFormation's resource schemas name.

cfn-lint ships the schemas. A schema lists the permissions for all properties of a type. NOT_NEEDED explains the ones
that this template does not use.
"""

import json
from collections.abc import Iterator
from fnmatch import fnmatchcase
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import pytest

from template.stack import ROOT, stack

POLICY = json.loads((ROOT / "docs/examples/deploy-policy.json").read_text())["Statement"]
# The resource types that the SAM transform generates.
GENERATED = {
    "AWS::Serverless::Api": ("AWS::ApiGateway::RestApi", "AWS::ApiGateway::Deployment", "AWS::ApiGateway::Stage"),
    "AWS::Serverless::Function": (
        "AWS::Events::Rule",
        "AWS::Lambda::EventInvokeConfig",
        "AWS::Lambda::Function",
        "AWS::Lambda::Permission",
        "AWS::SNS::Subscription",
    ),
    "AWS::Serverless::LayerVersion": ("AWS::Lambda::LayerVersion",),
    "AWS::Serverless::StateMachine": ("AWS::Events::Rule", "AWS::IAM::Role", "AWS::StepFunctions::StateMachine"),
}
# Patterns of permissions that no resource of the template needs, each with the reason.
NOT_NEEDED = {
    "ecr:*": "functions are deployed as zip files, not as images",
    "elasticfilesystem:*": "functions mount no file system",
    "firehose:TagDeliveryStream": "log groups deliver to no stream",
    "kinesis:*": "the table has no Kinesis stream",
    "kms:Decrypt": "table, functions and state machines have no KMS key of their own",
    "kms:DisableKey": "the keys are always enabled",
    "kms:DisableKeyRotation": "the keys always rotate",
    "kms:EnableKey": "the keys are always enabled",
    "kms:Encrypt": "table and functions have no KMS key of their own",
    "kms:GenerateDataKey": "functions and state machines have no KMS key of their own",
    "kms:RevokeGrant": "the table has no KMS key of its own",
    "s3files:*": "functions mount no file system",
    "s3tables:*": "the buckets have no metadata tables",
}


def _many(value: str | list[str]) -> list[str]:
    return [value] if isinstance(value, str) else value


@cache
def schema(kind: str) -> dict[str, Any]:
    package = find_spec("cfnlint")
    assert package is not None
    assert package.submodule_search_locations
    folder = Path(package.submodule_search_locations[0]) / "data/schemas"
    names = json.loads((folder / "providers/eu-west-1.json").read_text())
    found: dict[str, Any] = json.loads((folder / f"resources/{names[kind]}.json").read_text())
    return found


def kinds() -> set[str]:
    declared = {each["Type"] for each in stack()["Resources"].values()}
    return {each for kind in declared for each in GENERATED.get(kind, (kind,))}


def needed(kind: str) -> Iterator[tuple[str, str]]:
    """Yield (permission, handler) pairs."""
    for handler in ("create", "read", "update", "delete"):
        for permission in schema(kind).get("handlers", {}).get(handler, {}).get("permissions", ()):
            yield permission, handler


def matches(permission: str, patterns: Iterator[str]) -> bool:
    return any(fnmatchcase(permission.lower(), pattern.lower()) for pattern in patterns)


def test_the_policy_has_what_cloudformation_needs_for_every_resource() -> None:
    allowed = [action for each in POLICY for action in _many(each["Action"])]
    missing = {
        f"{permission} ({kind}, {handler})"
        for kind in kinds()
        for permission, handler in needed(kind)
        if not matches(permission, iter([*allowed, *NOT_NEEDED]))
    }
    assert missing == set()


def test_every_exception_is_in_a_schema_and_not_in_the_policy() -> None:
    named = {permission for kind in kinds() for permission, _ in needed(kind)}
    allowed = [action for each in POLICY for action in _many(each["Action"])]
    assert {pattern for pattern in NOT_NEEDED if not any(matches(each, iter([pattern])) for each in named)} == set()
    assert {each for each in NOT_NEEDED if matches(each, iter(allowed))} == set()


@pytest.mark.parametrize("service", ["management.chatbot", "ops.apigateway"])
def test_the_policy_allows_creating_service_linked_roles(service: str) -> None:
    """Not in any schema; see "Using service-linked roles" in the API Gateway developer guide."""
    (roles,) = (each for each in POLICY if each["Action"] == "iam:CreateServiceLinkedRole")
    assert f"arn:aws:iam::*:role/aws-service-role/{service}.amazonaws.com/*" in roles["Resource"]
