"""The Slack app's signing secret and bot token are found in any format that users save them in."""

import json
from base64 import b64encode

import pytest

from doubles.slack.people import SIGNING_SECRET
from doubles.slack.server import TOKEN
from holdfast.adapters.slack.app_secret import bot_token, signing_secrets

PLAIN = json.dumps({"signing_secret": SIGNING_SECRET, "bot_token": TOKEN})


@pytest.mark.parametrize(
    "text",
    [
        PLAIN,
        "\ufeff" + json.dumps(json.loads(PLAIN), indent=4),
        json.dumps(PLAIN),
        f"{{signing_secret:{SIGNING_SECRET},bot_token:{TOKEN}}}",
        f"signing_secret: {SIGNING_SECRET}\nbot_token: {TOKEN}\n",
        f"Signing Secret: {SIGNING_SECRET.upper()}\r\nBot User OAuth Token: {TOKEN}\r\n",
        f"SLACK_SIGNING_SECRET='{SIGNING_SECRET}'\nSLACK_BOT_TOKEN=\"{TOKEN}\"",
        b64encode(PLAIN.encode()).decode(),
    ],
)
def test_both_values_are_found(text: str) -> None:
    assert (signing_secrets(text), bot_token(text)) == ((SIGNING_SECRET,), TOKEN)


def test_other_secrets_of_the_app_are_ignored() -> None:
    text = json.dumps({"client_secret": "a" * 32, "verification_token": "b" * 24, "user_token": "xoxp-1-2-" + "c" * 32})
    assert (signing_secrets(text), bot_token(text)) == ((), "")
    assert signing_secrets(json.dumps({"signing_secret": "a" * 40})) == ()
