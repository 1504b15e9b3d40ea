"""Authorization by each kind of entry in the access file."""

import pytest
from pydantic import ValidationError

from builders.messages import mentions
from holdfast.common.access import decide, format_caller, parse_caller, person_of, validation_errors
from holdfast.models.access import AccessSpec, Action, Caller

ACCOUNT = "123456789012"
ROLE = f"arn:aws:iam::{ACCOUNT}:role/platform"
SESSION = f"arn:aws:sts::{ACCOUNT}:assumed-role/platform/%s"
USER = f"arn:aws:iam::{ACCOUNT}:user/teams/anna"
SPEC = AccessSpec.model_validate(
    {
        "people": [
            {"name": "anna", "roles": ["restorer"], "iam": [SESSION % "anna.k", USER], "slack": ["T1AB/U1AB"]},
            {"name": "ben", "roles": ["approver"], "slack": ["T1AB/U2AB"]},
        ],
        "groups": [{"name": "all", "roles": ["viewer"], "iam": [f"arn:aws:iam::{ACCOUNT}:role/sso/eu/platform"]}],
        "break_glass": None,
    }
)
ANNA, BEN = Caller(kind="slack", id="T1AB/U1AB"), Caller(kind="slack", id="T1AB/U2AB")
OTHER = Caller(kind="iam", id=ROLE, name="carl")


@pytest.mark.parametrize(
    ("caller", "allowed"),
    [
        (ANNA, {"view", "backup", "restore"}),
        (parse_caller(SESSION % "Anna.K"), {"view", "backup", "restore"}),
        (parse_caller(USER), {"view", "backup", "restore"}),
        (BEN, {"view", "approve"}),
        (OTHER, {"view"}),
        (Caller(kind="slack", id="T2AB/U1AB"), set()),
        (parse_caller(USER.replace("anna", "ann")), set()),
        (Caller(kind="slack", id=USER), set()),
    ],
)
def test_caller_has_the_permissions_of_all_matching_entries(caller: Caller, allowed: set[Action]) -> None:
    actions: tuple[Action, ...] = ("view", "backup", "restore", "approve", "administer")
    assert {action for action in actions if decide(SPEC, caller, action).allowed} == allowed


def test_without_an_access_file_iam_callers_are_allowed_and_chat_users_are_denied() -> None:
    assert decide(None, OTHER, "administer").allowed
    assert not decide(None, ANNA, "view").allowed


def test_denial_names_the_missing_role_or_entry() -> None:
    assert mentions(decide(SPEC, BEN, "restore").reason, "ben", "approver", "'restore'", "needs restorer or admin")
    assert "does not name slack:T2AB/U1AB" in decide(SPEC, Caller(kind="slack", id="T2AB/U1AB"), "view").reason


def test_identities_map_to_their_person_or_else_to_the_session_name() -> None:
    assert {person_of(SPEC, caller) for caller in (ANNA, parse_caller(USER), parse_caller(SESSION % "anna.k"))} == {
        "anna"
    }
    assert person_of(SPEC, OTHER) == "carl"
    assert person_of(None, parse_caller(f"arn:aws:iam::{ACCOUNT}:root")) == "root"


def test_channel_cannot_have_a_restore_role() -> None:
    channel = Caller(kind="channel", id="channel")
    spec = AccessSpec.model_validate({"channel": {"roles": ["operator"]}})
    assert [decide(spec, channel, each).allowed for each in ("view", "backup", "restore", "approve")] == [
        True,
        True,
        False,
        False,
    ]
    assert "no channel field" in decide(SPEC, channel, "view").reason
    assert not decide(None, channel, "view").allowed
    with pytest.raises(ValidationError, match="viewer"):
        AccessSpec.model_validate({"channel": {"roles": ["restorer"]}})


@pytest.mark.parametrize("name", ["channel", SESSION % "anna", USER, "slack:T1AB/U1AB", f"arn:aws:iam::{ACCOUNT}:root"])
def test_caller_survives_a_round_trip_through_text(name: str) -> None:
    assert format_caller(parse_caller(name)) == name


def test_validation_reports_the_location_of_each_error() -> None:
    people = [
        {"name": "anna", "roles": ["viewer"], "slack": ["T1AB/U1AB"]},
        {"name": "anna", "roles": ["viewer"]},
        {"name": "ben", "roles": ["viewer"], "slack": ["T1AB/U1AB"]},
    ]
    invalid = AccessSpec.model_validate({"people": people, "break_glass": {"people": ["ben", "dora"]}})
    assert {path for path, _ in validation_errors(invalid)} == {
        ("people", 1, "name"),
        ("people", 1),
        ("people", 2, "slack", 0),
        ("break_glass", "people", 0),
        ("break_glass", "people", 1),
    }
    assert list(validation_errors(SPEC)) == []
