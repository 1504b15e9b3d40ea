"""Comparing a bucket's policy with the template's."""

import copy
from typing import Any

import pytest

from builders.installations import ACCOUNT, STACK, policy_of
from builders.messages import mentions
from holdfast.fleet.registry.rules.bucket_policy import (
    DENY_STATEMENTS,
    SECRETS_ONLY,
    STACK_SPECIFIC,
    policy_weaknesses,
)
from template.stack import Statement, bucket_statements

ROLES = (f"arn:aws:iam::{ACCOUNT}:role/{STACK}",)
BUCKET_ARN = "arn:aws:s3:::snapshotsbucket"


def weaker(policy: Any, bucket: str = "SnapshotsBucket") -> tuple[str, ...]:
    return policy_weaknesses(policy, bucket.lower(), secrets=bucket == "SecretsBucket", exempt=ROLES)


@pytest.mark.parametrize("bucket", ["SnapshotsBucket", "SecretsBucket"])
def test_template_policy_has_no_weaknesses(bucket: str) -> None:
    assert weaker(policy_of(bucket), bucket) == ()


def test_expected_statements_match_the_template() -> None:
    for bucket in ("SnapshotsBucket", "SecretsBucket"):
        statements = {each.sid: each for each in bucket_statements() if each.owner == bucket}
        assert set(statements) == set(DENY_STATEMENTS) - (set() if bucket == "SecretsBucket" else SECRETS_ONLY)
        for sid, each in statements.items():
            assert set(each.actions) == set(DENY_STATEMENTS[sid].actions)
            assert _condition(each) == DENY_STATEMENTS[sid].condition, sid


def _condition(statement: Statement) -> dict[str, dict[str, str]]:
    return {
        operator: {key: value if isinstance(value, str) else STACK_SPECIFIC for key, value in keys.items()}
        for operator, keys in statement.condition.items()
    }


def changed(sid: str, **changes: Any) -> Any:
    policy: Any = copy.deepcopy(policy_of("SnapshotsBucket"))
    next(each for each in policy["Statement"] if each["Sid"] == sid).update(changes)
    return policy


@pytest.mark.parametrize(
    ("policy", "expected"),
    [
        ({"Statement": []}, ("without TLS", "TlsOnly", "missing")),
        (changed("NobodyHides", Effect="Allow"), ("delete markers", "NobodyHides", "modified")),
        (changed("NobodyHides", Resource="arn:aws:s3:::snapshotsbucket/prod-1/*"), ("NobodyHides", "modified")),
        (changed("NobodyHides", Principal={"AWS": "arn:aws:iam::1:user/x"}), ("NobodyHides", "modified")),
        (changed("TlsOnly", Condition={"Bool": {"aws:SecureTransport": "true"}}), ("TlsOnly", "modified")),
        (
            changed("OnlyRetentionDeletes", Condition={"ArnNotLike": {"aws:PrincipalArn": "arn:aws:iam::1:user/eve"}}),
            ("OnlyRetentionDeletes", "exempts", "arn:aws:iam::1:user/eve"),
        ),
        (
            {"Statement": [{"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "*"}]},
            ("allows", "s3:GetObject"),
        ),
    ],
)
def test_each_weakness_is_reported(policy: Any, expected: tuple[str, ...]) -> None:
    assert any(mentions(each, *expected) for each in weaker(policy))


@pytest.mark.parametrize(
    ("sid", "resources"),
    [
        ("NobodyHides", None),
        ("NobodyHides", []),
        ("NobodyHides", [BUCKET_ARN]),
        ("TlsOnly", [BUCKET_ARN]),
        ("TlsOnly", [f"{BUCKET_ARN}/*"]),
        ("OnlyBreakGlassChangesTheBucket", [f"{BUCKET_ARN}/*"]),
    ],
)
def test_statement_that_lost_a_resource_is_reported(sid: str, resources: list[str] | None) -> None:
    (weakness,) = weaker(changed(sid, Resource=resources))
    assert mentions(weakness, sid, "modified")


def test_statement_with_an_extra_resource_is_not_weaker() -> None:
    resources = [BUCKET_ARN, f"{BUCKET_ARN}/*", f"{BUCKET_ARN}/prod-1/*"]
    assert weaker(changed("NobodyHides", Resource=resources)) == ()


def test_extra_deny_statement_is_ignored() -> None:
    policy = policy_of("SnapshotsBucket")
    extra = {"Sid": "Ours", "Effect": "Deny", "Principal": "*", "Action": "s3:PutObjectAcl", "Resource": "*"}
    assert weaker({**policy, "Statement": [*policy["Statement"], extra]}) == ()
