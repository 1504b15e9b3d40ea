"""Maps the calls that roles made on a deployed stack to the grants in the template.

A grant is one action on one resource, as written in template.yaml. The stack has the same statements in the same order
but with real names, so each call in the IAM log can be matched to the grants that it used.

Each principal in a role's trust policy is a grant too: `sts:AssumeRole`, with the principal as its resource.
"""

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import astuple, dataclass, replace
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import pytest

from builders.product import session_of
from holdfast_emulator.deploy import STACK
from holdfast_emulator.localstack_plugin.iam_policy import as_list, matches
from holdfast_emulator.stack import StackInfo
from template.stack import Statement, resources, statements, text_of

# The session name for calls that are expected to be denied. They count neither as uses nor as failures.
TRIAL = "trial"


@dataclass(frozen=True, order=True)
class Grant:
    """One action on one resource. `owner` is the role or managed policy, and `resource` is formatted by `text_of`."""

    owner: str
    action: str
    resource: str


@dataclass(frozen=True)
class GrantUsage:
    """The calls on one stack. `denied` holds lines of the IAM log, and `failed` counts the tests failed so far."""

    used: frozenset[Grant]
    denied: tuple[Mapping[str, Any], ...]
    failed: int = 0


@dataclass
class Records:
    """Stores each stack's calls in a file, so that pytest workers with different stacks can share them."""

    folder: Path
    session: pytest.Session

    @contextmanager
    def ensure_record(self, name: str) -> Iterator[None]:
        """Ensure that a record exists afterwards, even if the stack did not start: another worker may wait for it."""
        try:
            yield
        finally:
            if self.read(name) is None:
                self._write(name, GrantUsage(frozenset(), (), failed=1))

    def save(self, name: str, info: StackInfo, iam_log: Path) -> None:
        """Save the stack's record. Call this before the stack shuts down."""
        self._write(name, replace(grant_usage(info, iam_log), failed=self.session.testsfailed))

    def _write(self, name: str, usage: GrantUsage) -> None:
        temporary = self._file(name).with_suffix(".part")
        temporary.write_text(json.dumps([[astuple(each) for each in usage.used], usage.denied, usage.failed]))
        temporary.rename(self._file(name))

    def read(self, name: str) -> GrantUsage | None:
        if not self._file(name).exists():
            return None
        used, denied, failed = json.loads(self._file(name).read_text())
        return GrantUsage(frozenset(Grant(*each) for each in used), tuple(denied), failed)

    def _file(self, name: str) -> Path:
        return self.folder / f"calls on {name}.json"


def grants() -> frozenset[Grant]:
    """Return all grants in the template, including conditional ones and those of trust policies."""
    return frozenset(_trusts()) | frozenset(
        Grant(each.owner, action, text_of(resource))
        for each in statements()
        for action in each.actions
        for resource in each.resources
    )


def _trusts() -> Iterator[Grant]:
    for owner, role in resources("AWS::IAM::Role").items():
        for declared in role["AssumeRolePolicyDocument"]["Statement"]:
            statement = declared["Fn::If"][1] if "Fn::If" in declared else declared
            for principals in statement["Principal"].values():
                yield from (Grant(owner, "sts:AssumeRole", text_of(each)) for each in as_list(principals))


def grant_usage(info: StackInfo, iam_log: Path) -> GrantUsage:
    lines = [json.loads(line) for line in iam_log.read_text().splitlines()]
    calls = [line for line in lines if line["session"] != TRIAL]
    allowed = {(each["role"], each["action"], each["resource"]) for each in calls if each["decision"] == "allowed"}
    deployed = _DeployedPolicies(info)
    used = {
        grant
        for role in {role for role, _, _ in allowed}
        for grant, pattern in deployed.grants_of(role)
        if any(
            caller == role and called_action == grant.action and matches(pattern, target)
            for caller, called_action, target in allowed
        )
    }
    # A role's calls show that it was assumed, but not by whom. So trust in another of the stack's roles needs a reason.
    active = {deployed.logical_id(role) for role, _, _ in allowed}
    used |= {each for each in _trusts() if each.owner in active and not each.resource.endswith("Role.Arn")}
    return GrantUsage(frozenset(used), tuple(each for each in calls if each["decision"] != "allowed"))


class _DeployedPolicies:
    """Pairs the statements of a stack's roles and policies with those in the template."""

    def __init__(self, info: StackInfo) -> None:
        self._iam = session_of(info).client("iam", endpoint_url=info.endpoint)
        cloudformation = session_of(info).client("cloudformation", endpoint_url=info.endpoint)
        stack_resources = cloudformation.describe_stack_resources(StackName=STACK)["StackResources"]
        self._logical = {each["PhysicalResourceId"]: each["LogicalResourceId"] for each in stack_resources}

    def logical_id(self, role: str) -> str | None:
        return self._logical.get(role)

    def grants_of(self, role: str) -> Iterator[tuple[Grant, str]]:
        """Yield each grant of the role with its deployed resource pattern."""
        if role in self._logical:
            owner = self._logical[role]
            declared = resources("AWS::IAM::Role")[owner].get("Policies", ())
            documents = [self._inline(role, each["PolicyName"]) for each in declared]
            yield from _paired(owner, documents)
        for attached in self._iam.list_attached_role_policies(RoleName=role)["AttachedPolicies"]:
            arn = attached["PolicyArn"]
            if arn in self._logical:
                version = self._iam.get_policy(PolicyArn=arn)["Policy"]["DefaultVersionId"]
                policy = self._iam.get_policy_version(PolicyArn=arn, VersionId=version)["PolicyVersion"]["Document"]
                yield from _paired(self._logical[arn], [_parsed(policy)])

    def _inline(self, role: str, policy: str) -> Mapping[str, Any]:
        return _parsed(self._iam.get_role_policy(RoleName=role, PolicyName=policy)["PolicyDocument"])


def _parsed(document: Any) -> Mapping[str, Any]:
    return dict(json.loads(unquote(document)) if isinstance(document, str) else document)


def _has_all(deployed: list[Mapping[str, Any]], declared: list[Statement]) -> bool:
    """Return whether the declared statements' actions occur among the deployed ones, in their order."""
    actions = (tuple(as_list(each["Action"])) for each in deployed)
    return all(statement.actions in actions for statement in declared)


def _paired(owner: str, documents: list[Mapping[str, Any]]) -> Iterator[tuple[Grant, str]]:
    """Pair declared and deployed statements, skipping those that the stack omits because their condition is false."""
    declared: list[Statement] = [each for each in statements() if each.owner == owner]
    real = [each for document in documents for each in as_list(document["Statement"]) if each["Effect"] == "Allow"]
    for position, statement in enumerate(declared):
        required = [each for each in declared[position + 1 :] if not each.optional]
        if statement.optional and not (_has_all(real[:1], [statement]) and _has_all(real[1:], required)):
            continue
        deployed = real.pop(0)
        assert tuple(as_list(deployed["Action"])) == statement.actions, owner
        for resource, pattern in zip(statement.resources, as_list(deployed["Resource"]), strict=True):
            for action in statement.actions:
                yield Grant(owner, action, text_of(resource)), pattern
