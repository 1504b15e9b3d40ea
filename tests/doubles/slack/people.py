"""Slack users: builds the signed requests that Slack sends when they type a command or press a button."""

import hashlib
import hmac
import json
from base64 import b64encode
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, NamedTuple
from urllib.parse import urlencode

from doubles.slack.server import Slack

SIGNING_SECRET = "8f742231b10e8888abcd99yyyzzz85a5".translate(str.maketrans("yz", "01"))


class Person(NamedTuple):
    """A user. `team_id` is their workspace, which differs for a guest in a shared channel."""

    id: str
    team_id: str = "T0HOME"


@dataclass
class RequestBuilder:
    """Builds requests as API Gateway passes them to a function. With `base64_body`, the body is base64-encoded."""

    slack: Slack
    clock: Callable[[], float]
    secret: str = SIGNING_SECRET
    base64_body: bool = True

    def slash_command(self, person: Person, text: str, channel: str = "C0OPS") -> dict[str, Any]:
        """The person types `/holdfast TEXT`."""
        form = {
            "command": "/holdfast",
            "text": text,
            "team_id": person.team_id,
            "team_domain": "example",
            "channel_id": channel,
            "user_id": person.id,
            "user_name": person.id.lower(),
            "response_url": self.slack.response_url(),
            "trigger_id": self.slack.new_trigger_id(),
            "api_app_id": "A0APP",
        }
        return self.signed_request(urlencode(form).encode())

    def button_press(self, person: Person, message: dict[str, Any], action: str) -> dict[str, Any]:
        """The person presses a button in the given version of a message."""
        buttons = [each for block in message["blocks"] for each in block.get("elements", []) if "action_id" in each]
        (button,) = [each for each in buttons if each["action_id"] == action]
        payload = {
            "type": "block_actions",
            "user": _user(person),
            "team": {"id": "T0HOME", "domain": "example"},
            "channel": {"id": message["channel"], "name": "ops"},
            "message": message,
            "response_url": self.slack.response_url(),
            "trigger_id": self.slack.new_trigger_id(),
            "actions": [{"type": "button", "action_id": action, "value": button["value"], "text": button["text"]}],
        }
        return self.signed_request(urlencode({"payload": json.dumps(payload)}).encode())

    def view_submission(self, person: Person, view: dict[str, Any], *values: str) -> dict[str, Any]:
        """The person fills in a dialog's fields in order, and submits it."""
        fields = [block for block in view["blocks"] if block["type"] == "input"]
        state = {
            field["block_id"]: {field["element"]["action_id"]: {"type": "plain_text_input", "value": text}}
            for field, text in zip(fields, values, strict=False)
        }
        payload = {
            "type": "view_submission",
            "user": _user(person),
            "team": {"id": "T0HOME", "domain": "example"},
            "trigger_id": self.slack.new_trigger_id(),
            "view": {**view, "id": "V1", "state": {"values": state}},
        }
        return self.signed_request(urlencode({"payload": json.dumps(payload)}).encode())

    def signed_request(self, body: bytes, *, age_s: int = 0) -> dict[str, Any]:
        sent_at = int(self.clock()) - age_s
        digest = hmac.new(self.secret.encode(), f"v0:{sent_at}:".encode() + body, hashlib.sha256).hexdigest()
        return {
            "httpMethod": "POST",
            "headers": {
                "Content-Type": "application/x-www-form-urlencoded",
                "X-Slack-Request-Timestamp": str(sent_at),
                "X-Slack-Signature": f"v0={digest}",
            },
            "body": b64encode(body).decode() if self.base64_body else body.decode(),
            "isBase64Encoded": self.base64_body,
        }


def _user(person: Person) -> dict[str, str]:
    return {"id": person.id, "username": person.id.lower(), "team_id": person.team_id}
