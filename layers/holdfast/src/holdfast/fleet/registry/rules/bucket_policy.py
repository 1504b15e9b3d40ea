"""Check that a bucket policy still denies everything that the policy in template.yaml denies."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

# A placeholder for stack-specific values: the account, a key, or roles.
STACK_SPECIFIC = "own"


@dataclass(frozen=True)
class DenyStatement:
    """A Deny statement of the template. `description` says what it denies, for use in messages."""

    description: str
    actions: tuple[str, ...]
    condition: Mapping[str, Mapping[str, str]]


_BUCKET_CHANGES = (
    *("s3:DeleteBucket", "s3:DeleteBucketPolicy", "s3:PutBucketAcl", "s3:PutBucketObjectLockConfiguration"),
    *("s3:PutBucketOwnershipControls", "s3:PutBucketPolicy", "s3:PutBucketPublicAccessBlock"),
    *("s3:PutBucketVersioning", "s3:PutEncryptionConfiguration", "s3:PutLifecycleConfiguration"),
    "s3:PutReplicationConfiguration",
)
_PRINCIPAL = "aws:PrincipalArn"
_OTHER_PRINCIPALS = {"ArnNotLike": {_PRINCIPAL: STACK_SPECIFIC}}
_ENCRYPTION = "s3:x-amz-server-side-encryption"


def _set_to_other_than(key: str, value: str) -> dict[str, dict[str, str]]:
    """Return a condition that matches requests which set `key` to anything but `value`."""
    return {"Null": {key: "false"}, "StringNotEquals": {key: value}}


# The statements, keyed by Sid. A test compares these with template.yaml.
DENY_STATEMENTS: Mapping[str, DenyStatement] = {
    "TlsOnly": DenyStatement("requests without TLS", ("s3:*",), {"Bool": {"aws:SecureTransport": "false"}}),
    "NoForeignAccount": DenyStatement(
        "other accounts",
        ("s3:*",),
        {
            "StringNotEquals": {"aws:PrincipalAccount": STACK_SPECIFIC},
            "BoolIfExists": {"aws:PrincipalIsAWSService": "false"},
        },
    ),
    "NoOtherEncryption": DenyStatement(
        "objects without KMS", ("s3:PutObject",), _set_to_other_than(_ENCRYPTION, "aws:kms")
    ),
    "NoOtherKey": DenyStatement(
        "objects encrypted with other keys",
        ("s3:PutObject",),
        _set_to_other_than(f"{_ENCRYPTION}-aws-kms-key-id", STACK_SPECIFIC),
    ),
    "NoKeyOfTheCaller": DenyStatement(
        "objects encrypted with a caller's key",
        ("s3:PutObject",),
        {"Null": {f"{_ENCRYPTION}-customer-algorithm": "false"}},
    ),
    "OnlyBreakGlassChangesTheBucket": DenyStatement(
        "changes to the bucket",
        _BUCKET_CHANGES,
        {**_OTHER_PRINCIPALS, "ForAllValues:StringNotEquals": {"aws:CalledVia": "cloudformation.amazonaws.com"}},
    ),
    "OnlyRetentionDeletes": DenyStatement(
        "deletions outside retention", ("s3:DeleteObjectVersion",), _OTHER_PRINCIPALS
    ),
    "NobodyHides": DenyStatement("delete markers", ("s3:DeleteObject",), _OTHER_PRINCIPALS),
    "OnlyBreakGlassGetsAroundLocks": DenyStatement(
        "lock bypasses", ("s3:BypassGovernanceRetention",), _OTHER_PRINCIPALS
    ),
    "OnlyLockSetsLocks": DenyStatement("locks set by other principals", ("s3:PutObjectRetention",), _OTHER_PRINCIPALS),
    "OnlyBreakGlassReleasesHolds": DenyStatement(
        "releases of legal holds",
        ("s3:PutObjectLegalHold",),
        {"StringEquals": {"s3:object-lock-legal-hold": "OFF"}, **_OTHER_PRINCIPALS},
    ),
    "NoOtherReader": DenyStatement(
        "other readers of secrets bundles", ("s3:GetObject", "s3:GetObjectVersion"), _OTHER_PRINCIPALS
    ),
}
# Statements that only the secrets bucket has.
SECRETS_ONLY = frozenset({"NoOtherReader"})


def policy_weaknesses(
    policy: Mapping[str, Any], bucket: str, *, secrets: bool, exempt: tuple[str, ...]
) -> tuple[str, ...]:
    """Describe each way in which the policy is weaker than the template's.

    `exempt` lists the ARN prefixes of the stack's own roles. A Deny statement may exempt only those roles.
    """
    return tuple(_weaknesses(_as_list(policy.get("Statement")), bucket, secrets=secrets, exempt=exempt))


def _weaknesses(
    statements: list[Mapping[str, Any]], bucket: str, *, secrets: bool, exempt: tuple[str, ...]
) -> Iterator[str]:
    by_sid = {each.get("Sid"): each for each in statements}
    for sid, expected in DENY_STATEMENTS.items():
        actual = by_sid.get(sid)
        if sid in SECRETS_ONLY and not secrets:
            continue
        if actual is None:
            yield f"{expected.description} are not denied ({sid} is missing)"
        elif not _is_as_strict(actual, expected, bucket):
            yield f"{expected.description} might no longer be denied ({sid} was modified)"
        else:
            yield from (f"{sid} exempts {each}" for each in _exempted(actual) if not each.startswith(exempt))
    for each in statements:
        if each.get("Effect") == "Allow":
            yield f"an extra statement allows {', '.join(_as_list(each.get('Action')))}"


def _is_as_strict(actual: Mapping[str, Any], expected: DenyStatement, bucket: str) -> bool:
    """Return whether a statement is as strict as expected.

    A Deny statement is weaker if it has more conditions, fewer actions or fewer resources.
    """
    denies_everyone = actual.get("Principal") in ("*", {"AWS": "*"}) and actual.get("Effect") == "Deny"
    resources = {each.partition(":::")[2] for each in _as_list(actual.get("Resource"))}
    covers_resources = all(_resources_of(action, bucket) <= resources for action in expected.actions)
    covers_actions = set(expected.actions) <= set(_as_list(actual.get("Action")))
    return (
        denies_everyone
        and covers_resources
        and covers_actions
        and _same_conditions(actual.get("Condition", {}), expected.condition)
    )


def _resources_of(action: str, bucket: str) -> set[str]:
    """Return the resources that a statement must name to deny the action: the bucket, its objects, or both."""
    if action == "s3:*":
        return {bucket, f"{bucket}/*"}
    return {bucket} if action in _BUCKET_CHANGES else {f"{bucket}/*"}


def _same_conditions(actual: Mapping[str, Mapping[str, Any]], expected: Mapping[str, Mapping[str, str]]) -> bool:
    actual_values = {
        (operator, key): _as_list(value) for operator, keys in actual.items() for key, value in keys.items()
    }
    expected_values = {(operator, key): value for operator, keys in expected.items() for key, value in keys.items()}
    return set(actual_values) == set(expected_values) and all(
        actual_values[pair] == [value] for pair, value in expected_values.items() if value != STACK_SPECIFIC
    )


def _exempted(actual: Mapping[str, Any]) -> list[str]:
    return list(map(str, _as_list(actual.get("Condition", {}).get("ArnNotLike", {}).get(_PRINCIPAL))))


def _as_list(value: Any) -> list[Any]:
    """Normalize a value to a list: IAM omits the brackets around a single item."""
    return [] if value is None else value if isinstance(value, list) else [value]
