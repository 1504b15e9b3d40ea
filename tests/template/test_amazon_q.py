"""Amazon Q's resources exist only if a channel is configured, and its custom actions stay within AWS's limits."""

from typing import cast

import pytest

from builders.amazon_q import aliases, command_line
from builders.changes import RUN, begin, wait_for_approval
from builders.single_backup import one_backup
from holdfast.api.chat.channel import answer
from holdfast.models.access import AccessSpec
from holdfast.runs.services import Services
from template.handlers import USES, Watched
from template.stack import functions, resources, stack

# CloudFormation's limits for the alias and the command text of an AWS::Chatbot::CustomAction.
MAX_ALIAS_LENGTH, MAX_TEXT_LENGTH = 30, 5000


def test_stack_without_a_channel_has_no_amazon_q_resources() -> None:
    parameters = {name: each for name, each in stack()["Parameters"].items() if name.startswith("AmazonQ")}
    assert {each["Default"] for each in parameters.values()} == {""}
    conditions = {name: each.get("Condition") for name, each in stack()["Resources"].items() if "AmazonQ" in name}
    assert set(conditions.values()) == {"HasAmazonQ", "HasAmazonQInSlack", "HasAmazonQInTeams"}
    assert {each["Type"] for name, each in stack()["Resources"].items() if name not in conditions}.isdisjoint(
        {"AWS::Chatbot::CustomAction", "AWS::Chatbot::SlackChannelConfiguration"}
    )


def test_each_channel_has_all_actions_and_its_own_topic() -> None:
    actions = [{"Ref": name} for name in resources("AWS::Chatbot::CustomAction")]
    for kind in ("MicrosoftTeamsChannelConfiguration", "SlackChannelConfiguration"):
        (channel,) = resources(f"AWS::Chatbot::{kind}").values()
        assert channel["CustomizationResourceArns"] == actions
        assert channel["SnsTopicArns"] == [{"Ref": "AmazonQTopic"}]


@pytest.mark.parametrize("name", ["notify_amazon_q", "notify_slack", "notify_webhook"])
def test_subscription_has_no_filter_that_would_drop_alarms(name: str) -> None:
    """A filter policy with `exists: false` does not match a message without attributes, and alarms have none.

    LocalStack would let them through. Source: SNS developer guide, "Key matching".
    """
    (event,) = functions()[name].properties["Events"].values()
    assert (event["Type"], event["Properties"]) == ("SNS", {"Topic": {"Ref": "Topic"}})


@pytest.mark.parametrize("alias", aliases())
def test_action_is_an_aws_cli_command_within_the_length_limits(alias: str) -> None:
    assert len(alias.replace("holdfast", "x" * 22)) <= MAX_ALIAS_LENGTH
    assert len(aliases()[alias]) <= MAX_TEXT_LENGTH
    arguments = ["prod-1"] * (alias != "holdfast-status")
    service, operation, *options = command_line(alias, *arguments)
    assert (service, operation, options[::2]) == ("lambda", "invoke", ["--function-name", "--region", "--payload"])


def test_function_uses_exactly_the_listed_services() -> None:
    services = one_backup()
    services.access.put(AccessSpec.model_validate({"channel": {"roles": ["operator"]}}))
    begin(services)
    wait_for_approval(services)
    watched = Watched(services)
    for question in ("", "backups prod-1", "backup prod-1", "drill prod-1", f"run {RUN}", "restore prod-1"):
        answer(cast("Services", watched), question)
    assert watched.used - {"clock"} == USES["amazon_q_answer"]


def test_function_timeout_matches_the_limit_of_amazon_q() -> None:
    """Amazon Q waits 15 seconds ("AWS CLI command syntax in Amazon Q Developer in chat applications")."""
    assert functions()["amazon_q_answer"].timeout == 15
