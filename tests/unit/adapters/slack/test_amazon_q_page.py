"""docs/how-to/amazon-q.md matches the template, and its examples are valid."""

import re
from pathlib import Path

import yaml

from builders.amazon_q import aliases
from holdfast.models.access import AccessSpec
from template.stack import stack

PAGE = (Path(__file__).parents[4] / "docs/how-to/amazon-q.md").read_text()


def test_the_page_has_every_alias() -> None:
    assert re.findall(r"^\| `@Amazon Q run ([a-z-]+)", PAGE, re.MULTILINE) == list(aliases())


def test_the_example_parameters_are_valid() -> None:
    given = dict(re.findall(r"--parameter (\w+)=(\S+)", PAGE))
    known = {name: each for name, each in stack()["Parameters"].items() if name.startswith("AmazonQ")}
    assert set(given) == set(known)
    for name in ("AmazonQTeamsChannelId", "AmazonQSlackWorkspaceId", "AmazonQSlackChannelId"):
        assert re.fullmatch(known[name]["AllowedPattern"], given[name].replace("...", "d"))


def test_the_suggested_channel_roles_are_valid() -> None:
    assert "`channel.roles`" in PAGE
    suggested = [yaml.safe_load(text) for text in re.findall(r"`(\[\w+\])`", PAGE)]
    channels = [AccessSpec.model_validate({"channel": {"roles": roles}}).channel for roles in suggested]
    assert [channel and channel.roles for channel in channels] == [("operator",), ("viewer",)]
