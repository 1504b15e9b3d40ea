"""Policy evaluation follows IAM: deny by default, an explicit deny wins, and unsupported elements never allow."""

from typing import Any

import pytest

from holdfast_emulator.localstack_plugin.iam_policy import (
    Decision,
    Principal,
    combine_decisions,
    decide,
    statements_for,
)

OBJECT = "arn:aws:s3:::snapshots/prod/a"


def allow(**elements: Any) -> dict[str, Any]:
    return {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::snapshots/*", **elements}


def test_call_without_a_matching_allow_is_denied() -> None:
    assert decide([], "s3:GetObject", OBJECT, {}) == "implicitDeny"
    assert decide([allow()], "s3:PutObject", OBJECT, {}) == "implicitDeny"
    assert decide([allow()], "s3:GetObject", "arn:aws:s3:::secrets/prod/a", {}) == "implicitDeny"


def test_actions_ignore_case_and_resources_do_not() -> None:
    assert decide([allow(Action="S3:Get*")], "s3:GetObject", OBJECT, {}) == "allowed"
    assert decide([allow()], "s3:GetObject", OBJECT.replace("snapshots", "Snapshots"), {}) == "implicitDeny"


def test_a_deny_wins_over_any_allow() -> None:
    deny = {"Effect": "Deny", "Action": ["s3:*"], "Resource": "*"}

    assert decide([allow(), deny, allow()], "s3:GetObject", OBJECT, {}) == "explicitDeny"


def test_not_action_and_not_resource_mean_all_others() -> None:
    others = {"Effect": "Allow", "NotAction": "s3:Delete*", "NotResource": "arn:aws:s3:::secrets/*"}

    assert decide([others], "s3:GetObject", OBJECT, {}) == "allowed"
    assert decide([others], "s3:DeleteObject", OBJECT, {}) == "implicitDeny"
    assert decide([others], "s3:GetObject", "arn:aws:s3:::secrets/a", {}) == "implicitDeny"


@pytest.mark.parametrize(
    ("condition", "context", "allowed"),
    [
        ({"StringEquals": {"k": ["a", "b"]}}, {"k": "b"}, True),
        ({"StringEquals": {"k": "a"}}, {"k": "A"}, False),
        ({"StringEqualsIgnoreCase": {"k": "a"}}, {"k": "A"}, True),
        ({"StringLike": {"k": "prod/*"}}, {"k": "prod/x"}, True),
        ({"StringNotEquals": {"k": "a"}}, {"k": "a"}, False),
        ({"StringNotLike": {"k": "a*"}}, {"k": "b"}, True),
        ({"ArnLike": {"k": "arn:aws:s3:::*"}}, {"k": "arn:aws:s3:::a"}, True),
        ({"ArnEquals": {"k": "arn:aws:s3:::b"}}, {"k": "arn:aws:s3:::a"}, False),
        ({"Bool": {"k": True}}, {"k": "true"}, True),
        ({"Bool": {"k": "false"}}, {"k": "true"}, False),
        ({"StringEquals": {"k": "a"}}, {}, False),
        ({"StringNotEquals": {"k": "a"}}, {}, True),
        ({"StringEqualsIfExists": {"k": "a"}}, {}, True),
        ({"StringEqualsIfExists": {"k": "a"}}, {"k": "b"}, False),
        ({"StringEquals": {"k": "a", "l": "b"}}, {"k": "a"}, False),
        ({"IpAddress": {"k": "10.0.0.0/8"}}, {"k": "10.0.0.1"}, False),
    ],
)
def test_statement_applies_only_if_all_conditions_hold(
    condition: dict[str, Any], context: dict[str, str], *, allowed: bool
) -> None:
    expected = "allowed" if allowed else "implicitDeny"

    assert decide([allow(Condition=condition)], "s3:GetObject", OBJECT, context) == expected


def test_deny_with_an_unsupported_condition_applies() -> None:
    deny = {
        "Effect": "Deny",
        "Action": "*",
        "Resource": "*",
        "Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}},
    }

    assert decide([allow(), deny], "s3:GetObject", OBJECT, {}) == "explicitDeny"


def test_a_deny_whose_condition_does_not_hold_denies_nothing() -> None:
    deny = {"Effect": "Deny", "Action": "*", "Resource": "*", "Condition": {"StringEquals": {"k": "a"}}}

    assert decide([allow(), deny], "s3:GetObject", OBJECT, {"k": "b"}) == "allowed"


@pytest.mark.parametrize(
    ("condition", "context", "holds"),
    [
        ({"Null": {"s3:prefix": "true"}}, {}, True),
        ({"Null": {"s3:prefix": True}}, {"s3:prefix": ""}, False),
        ({"Null": {"s3:prefix": "false"}}, {"s3:prefix": ""}, True),
        ({"NumericGreaterThan": {"s3:max-keys": 10}}, {"s3:max-keys": "11"}, True),
        ({"NumericGreaterThan": {"s3:max-keys": 10}}, {"s3:max-keys": "10"}, False),
        ({"NumericLessThanEquals": {"s3:max-keys": "10"}}, {"s3:max-keys": "9"}, True),
        ({"NumericNotEquals": {"s3:max-keys": "10"}}, {}, True),
        ({"ArnNotLike": {"aws:PrincipalArn": "arn:aws:iam::1:role/a-*"}}, {"aws:PrincipalArn": "x"}, True),
        ({"ArnNotLike": {"aws:PrincipalArn": ["x", "arn:*"]}}, {"aws:PrincipalArn": "arn:aws:iam::1:role/b"}, False),
        ({"StringNotEqualsIfExists": {"aws:PrincipalAccount": "1"}}, {}, True),
        ({"ForAllValues:StringNotEquals": {"aws:CalledVia": "a"}}, {}, True),
        ({"ForAllValues:StringNotEquals": {"aws:CalledVia": "a"}}, {"aws:CalledVia": "a"}, False),
        ({"ForAnyValue:StringEquals": {"aws:CalledVia": "a"}}, {}, False),
        ({"ForAnyValue:StringEquals": {"aws:CalledVia": "a"}}, {"aws:CalledVia": "a"}, True),
        ({"Bool": {"aws:SecureTransport": "false"}}, {}, False),
        ({"ForSomeValues:StringEquals": {"aws:CalledVia": "a"}}, {}, True),
        ({"StringEquals": {"aws:SourceVpce": "vpce-1"}}, {}, True),
    ],
)
def test_deny_applies_if_its_condition_holds_or_is_unsupported(
    condition: dict[str, Any], context: dict[str, str], *, holds: bool
) -> None:
    """The last two cases are an unsupported operator and an unsupported key."""
    deny = {"Effect": "Deny", "Action": "*", "Resource": "*", "Condition": condition}
    expected = "explicitDeny" if holds else "allowed"
    assert decide([allow(), deny], "s3:GetObject", OBJECT, context) == expected


ROLE = Principal("arn:aws:iam::000000000000:role/writer", "000000000000")


@pytest.mark.parametrize(
    ("effect", "principal", "addressed"),
    [
        ("Deny", "*", True),
        ("Deny", {"AWS": "*"}, True),
        ("Deny", {"AWS": "000000000000"}, True),
        ("Deny", {"AWS": "arn:aws:iam::111111111111:root"}, False),
        ("Allow", {"AWS": "arn:aws:iam::000000000000:root"}, False),
        ("Allow", {"AWS": [ROLE.arn]}, True),
        ("Allow", {"AWS": "arn:aws:iam::000000000000:role/other"}, False),
        ("Allow", {"Service": "cloudwatch.amazonaws.com"}, False),
    ],
)
def test_resource_policy_statement_applies_to_its_principals(
    effect: str, principal: str | dict[str, Any], *, addressed: bool
) -> None:
    statement = {"Effect": effect, "Principal": principal, "Action": "s3:*", "Resource": "*"}
    assert statements_for([statement], ROLE) == ([statement] if addressed else [])


def test_unsupported_principal_matches_a_deny_but_never_an_allow() -> None:
    not_principal = {"NotPrincipal": {"AWS": ROLE.arn}, "Action": "s3:*", "Resource": "*"}
    deny, grant = ({"Effect": effect, **not_principal} for effect in ("Deny", "Allow"))
    assert statements_for([deny, grant], ROLE) == [deny]


@pytest.mark.parametrize(
    ("own", "of_resource", "within", "between"),
    [
        ("allowed", "implicitDeny", "allowed", "implicitDeny"),
        ("implicitDeny", "allowed", "allowed", "implicitDeny"),
        ("allowed", "allowed", "allowed", "allowed"),
        ("allowed", "explicitDeny", "explicitDeny", "explicitDeny"),
        ("explicitDeny", "allowed", "explicitDeny", "explicitDeny"),
        ("implicitDeny", "implicitDeny", "implicitDeny", "implicitDeny"),
    ],
)
def test_one_allow_suffices_within_an_account_but_cross_account_needs_both(
    own: Decision, of_resource: Decision, within: Decision, between: Decision
) -> None:
    assert combine_decisions(own, of_resource, same_account=True) == within
    assert combine_decisions(own, of_resource, same_account=False) == between
