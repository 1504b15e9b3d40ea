"""A requester cannot approve their own run, under any of their identities."""

import pytest

from holdfast.errors import RefusedError
from holdfast.models.access import AccessSpec
from holdfast.restore.approvals.rules.four_eyes import refuse_own_request

ANNA = "arn:aws:iam::123456789012:user/ops/anna"
SESSION = "arn:aws:sts::123456789012:assumed-role/%s/anna"


@pytest.mark.parametrize("requester", [ANNA, SESSION % "Operator", ANNA.upper()])
@pytest.mark.parametrize("approver", [ANNA, SESSION % "Operator", SESSION % "Approver"])
def test_the_same_person_under_any_role_is_refused(requester: str, approver: str) -> None:
    with pytest.raises(RefusedError) as refused:
        refuse_own_request(requester, approver)
    assert refused.value.code == "approval_own_request"


@pytest.mark.parametrize("other", [ANNA.replace("anna", "ben"), (SESSION % "Operator").replace("anna", "anna2")])
def test_another_person_can_approve(other: str) -> None:
    refuse_own_request(ANNA, other)


def test_the_root_user_is_one_person() -> None:
    root = "arn:aws:iam::123456789012:root"
    with pytest.raises(RefusedError, match="approval_own_request"):
        refuse_own_request(root, root)
    refuse_own_request(root, ANNA)


def test_run_without_a_requester_cannot_be_approved() -> None:
    with pytest.raises(RefusedError) as refused:
        refuse_own_request("", ANNA)
    assert refused.value.code == "approval_requester_unknown"


AWS_IDENTITY = "arn:aws:sts::123456789012:assumed-role/Operator/a.karlsson"
SLACK = {"anna": "slack:T024BE7LD/U0ANNA", "ben": "slack:T024BE7LD/U0BEN"}


def access(**iam: list[str]) -> AccessSpec:
    people = [
        {"name": name, "roles": ["admin"], "slack": [each.removeprefix("slack:")], "iam": iam.get(name, [])}
        for name, each in SLACK.items()
    ]
    return AccessSpec.model_validate({"people": people})


@pytest.mark.parametrize(
    ("requester", "approver", "code"),
    [
        (AWS_IDENTITY, SLACK["anna"], "approval_requester_unknown"),
        (AWS_IDENTITY, SLACK["ben"], "approval_requester_unknown"),
        (SLACK["anna"], AWS_IDENTITY, "approval_approver_unknown"),
    ],
)
@pytest.mark.parametrize("stored", [access(), access(ben=["arn:aws:iam::123456789012:user/ben"])])
def test_unlisted_chat_and_aws_identities_are_refused_as_possibly_one_person(
    requester: str, approver: str, code: str, stored: AccessSpec | None
) -> None:
    with pytest.raises(RefusedError) as refused:
        refuse_own_request(requester, approver, stored)
    assert refused.value.code == code
    assert AWS_IDENTITY in refused.value.hint


def test_listed_chat_and_aws_identities_count_as_one_person() -> None:
    stored = access(anna=[SESSION % "Operator"])
    for requester, approver in ((SESSION % "Operator", SLACK["anna"]), (SLACK["anna"], SESSION % "Operator")):
        with pytest.raises(RefusedError, match="approval_own_request"):
            refuse_own_request(requester, approver, stored)
    refuse_own_request(SESSION % "Operator", SLACK["ben"], stored)


def test_unlisted_role_with_the_same_session_name_is_the_same_person() -> None:
    """Anna's name in the access file differs from her session name."""
    people = [{"name": "platform-lead", "roles": ["admin"], "iam": [SESSION % "Operator"]}]
    with pytest.raises(RefusedError, match="approval_own_request"):
        refuse_own_request(SESSION % "Operator", SESSION % "Approver", AccessSpec.model_validate({"people": people}))
