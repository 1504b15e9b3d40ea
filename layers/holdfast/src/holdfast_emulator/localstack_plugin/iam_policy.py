"""Decide whether policies allow a call, with a subset of IAM's evaluation logic. Does no I/O.

Source: https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_evaluation-logic.html and, for conditions,
https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_condition_operators.html
Not supported: boundaries, SCPs, session policies, policy variables, NotPrincipal. A condition cannot be evaluated
if its operator is unsupported or iam_gate.py never sets its key. It then counts as false in an Allow, true in a Deny.
The exceptions are operators that hold for a missing key, as on AWS: negations, `IfExists`, `ForAllValues` and `Null`.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Literal

Decision = Literal["allowed", "implicitDeny", "explicitDeny"]
Statements = Iterable[Mapping[str, Any]]

# Condition keys that iam_gate.py emulates. If one is missing from a request, it would be missing on AWS too.
POPULATED_KEYS = re.compile(
    r"(aws:(SecureTransport|PrincipalArn|PrincipalAccount|PrincipalOrgID|PrincipalIsAWSService|CalledVia)"
    r"|s3:.*|kms:.*|ssm:resourceTag/.*|events:.*|iam:PassedToService)"
)


@dataclass(frozen=True)
class Principal:
    """An IAM identity. For a role session, `arn` is the role's ARN, as in policies and conditions."""

    arn: str
    account: str


def decide(statements: Statements, action: str, resource: str, context: Mapping[str, str]) -> Decision:
    allowed = False
    for statement in statements:
        effect = statement["Effect"]
        if not _element_matches(statement, "Action", action, ignore_case=True) or not _element_matches(
            statement, "Resource", resource, ignore_case=False
        ):
            continue
        if not _conditions_hold(statement.get("Condition") or {}, context, if_unknown=effect == "Deny"):
            continue
        if effect == "Deny":
            return "explicitDeny"
        allowed = True
    return "allowed" if allowed else "implicitDeny"


def combine_decisions(identity_decision: Decision, resource_decision: Decision, *, same_account: bool) -> Decision:
    """Combine identity and resource policies.

    Any deny wins; one allow suffices within an account, but cross-account access needs both.
    """
    if "explicitDeny" in (identity_decision, resource_decision):
        return "explicitDeny"
    allows = [identity_decision == "allowed", resource_decision == "allowed"]
    return "allowed" if (any(allows) if same_account else all(allows)) else "implicitDeny"


def statements_for(statements: Statements, principal: Principal) -> list[Mapping[str, Any]]:
    """Return the resource policy's statements that apply to this principal.

    An Allow for a whole account only delegates to that account's policies, so it is excluded.
    """
    return [each for each in statements if _applies_to(each, principal)]


def _applies_to(statement: Mapping[str, Any], principal: Principal) -> bool:
    deny = bool(statement["Effect"] == "Deny")
    element = statement.get("Principal")
    if element is None:
        return deny
    patterns: list[str] = as_list(element if isinstance(element, str) else element.get("AWS", []))
    accounts = {principal.account, f"arn:aws:iam::{principal.account}:root"} if deny else set()
    return not {"*", principal.arn, *accounts}.isdisjoint(patterns)


def matches(pattern: str, text: str) -> bool:
    """Match `text` against a policy pattern with the wildcards `*` and `?`."""
    return _compiled(pattern).fullmatch(text) is not None


@lru_cache(maxsize=4096)
def _compiled(pattern: str) -> re.Pattern[str]:
    parts = (".*" if char == "*" else "." if char == "?" else re.escape(char) for char in pattern)
    return re.compile("".join(parts), re.DOTALL)


def as_list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


def _element_matches(statement: Mapping[str, Any], element: str, text: str, *, ignore_case: bool) -> bool:
    """Evaluate Action or NotAction, or Resource or NotResource."""
    negated = f"Not{element}" in statement
    patterns = as_list(statement[f"Not{element}"] if negated else statement.get(element, []))
    matched = any(matches(p.lower(), text.lower()) if ignore_case else matches(p, text) for p in patterns)
    return matched is not negated


def _equal(expected: str, actual: str) -> bool:
    return expected == actual


def _equal_ignoring_case(expected: str, actual: str) -> bool:
    return expected.lower() == actual.lower()


OPERATORS: dict[str, Callable[[str, str], bool]] = {
    "StringEquals": _equal,
    "StringEqualsIgnoreCase": _equal_ignoring_case,
    "StringLike": matches,
    "ArnEquals": matches,
    "ArnLike": matches,
    "Bool": _equal_ignoring_case,
    "NumericEquals": lambda expected, actual: float(actual) == float(expected),
    "NumericLessThan": lambda expected, actual: float(actual) < float(expected),
    "NumericLessThanEquals": lambda expected, actual: float(actual) <= float(expected),
    "NumericGreaterThan": lambda expected, actual: float(actual) > float(expected),
    "NumericGreaterThanEquals": lambda expected, actual: float(actual) >= float(expected),
}


def _conditions_hold(
    conditions: Mapping[str, Mapping[str, Any]], context: Mapping[str, str], *, if_unknown: bool
) -> bool:
    for operator, keys in conditions.items():
        for key, expected in keys.items():
            if_absent = if_unknown and not POPULATED_KEYS.fullmatch(key)
            texts = [_text(value) for value in as_list(expected)]
            if not _condition_holds(operator, context.get(key), texts, if_unknown=if_unknown, if_absent=if_absent):
                return False
    return True


def _text(value: Any) -> str:
    """Convert a condition value to a string, with booleans as "true" and "false"."""
    return str(value).lower() if isinstance(value, bool) else str(value)


def _condition_holds(
    operator: str, actual: str | None, expected: list[str], *, if_unknown: bool, if_absent: bool
) -> bool:
    """Evaluate one condition.

    Returns `if_unknown` if the operator is unsupported. With `if_absent`, a missing key satisfies even a plain operator
    such as StringEquals. Keys have at most one value here, so ForAnyValue and ForAllValues differ only for a missing
    key.
    """
    if operator == "Null":
        return (actual is None) == (expected == ["true"])
    quantifier, _, base_operator = operator.rpartition(":")
    name = base_operator.removesuffix("IfExists")
    negated = name.startswith(("StringNot", "ArnNot", "NumericNot"))
    test = OPERATORS.get(name.replace("Not", "", 1) if negated else name)
    if test is None or quantifier not in ("", "ForAllValues", "ForAnyValue"):
        return if_unknown
    if actual is None:
        if quantifier:
            return quantifier == "ForAllValues" or name != base_operator
        return negated or name != base_operator or if_absent
    return any(test(value, actual) for value in expected) is not negated
