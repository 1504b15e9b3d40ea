"""The examples in docs/how-to/slack.md work, and its commands and roles match the code."""

import json
import re
from pathlib import Path
from typing import Any

import yaml

from holdfast.adapters.slack.app_secret import bot_token, signing_secrets
from holdfast.api.chat.rules.chat_command import COMMANDS
from holdfast.common.access import ACTIONS

PAGE = (Path(__file__).parents[4] / "docs/how-to/slack.md").read_text()
# The methods of adapters/slack/slack.py that need a scope (docs.slack.dev, "Scopes").
SCOPES = {"/holdfast": "commands", "chat.postMessage": "chat:write"}
# The action that each command requires.
NEEDS = {
    "status": "view",
    "backups": "view",
    "run": "view",
    "member status": "view",
    "backup": "backup",
    "object restore": "restore",
    "restore": "restore",
    "rancher restore": "restore",
    "timeline": "view",
    "drills": "view",
    "drill": "backup",
}


def block(language: str, beginning: str) -> str:
    (found,) = [
        text
        for text in re.findall(rf"^```{language}\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
        if text.startswith(beginning)
    ]
    return str(found)


def test_the_manifest_has_the_command_and_only_the_required_scopes() -> None:
    manifest: dict[str, Any] = yaml.safe_load(block("yaml", "display_information"))
    (command,) = manifest["features"]["slash_commands"]
    assert command["command"] == "/holdfast"
    assert command["url"] == manifest["settings"]["interactivity"]["request_url"]
    assert set(manifest["oauth_config"]["scopes"]["bot"]) == set(SCOPES.values())
    assert command["should_escape"] is False


def test_the_example_secret_is_valid() -> None:
    text = block("json", "{").replace("SIGNING_SECRET", "8f" * 16).replace("BOT_TOKEN", "xoxb-1-2-abcdefghij")
    assert json.loads(text)
    assert (signing_secrets(text), bot_token(text)) == (("8f" * 16,), "xoxb-1-2-abcdefghij")


def test_every_command_is_listed_with_the_roles_that_may_use_it() -> None:
    section = PAGE.partition("## Commands\n")[2].partition("\n## ")[0]
    assert "`/holdfast help`" in section
    listed: dict[str, set[str]] = {}
    for clause in re.split(r"\.\s|, and ", section):
        names = set(re.findall(r"`([\w ]+)`", clause))
        roles = set(ACTIONS) if clause.startswith("Every") else {*names & set(ACTIONS), "admin"}
        listed |= dict.fromkeys(names - set(ACTIONS), roles)
    assert listed == {
        name: {role for role, actions in ACTIONS.items() if NEEDS[name] in actions}
        for name in set(COMMANDS) - {"", "help"}
    }
