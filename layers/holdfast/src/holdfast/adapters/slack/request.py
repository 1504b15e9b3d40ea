"""Parse Slack's requests (docs.slack.dev, "Handling user interaction").

The caller is identified by workspace id and user id, not by name, because users can choose any name.
"""

import json
from typing import Any, Literal
from urllib.parse import parse_qs

from holdfast.adapters.slack import dialogs

type Kind = Literal["command", "button", "dialog"]
# This limit exceeds the length of any command, so only text that was pasted by mistake is truncated.
_MAX_TEXT_LENGTH = 1000


def is_certificate_check(body: bytes) -> bool:
    """Return whether this is Slack's periodic certificate check, which is unsigned and expects a 200."""
    return b"ssl_check=" in body and parse_qs(body.decode(errors="replace")).get("ssl_check") == ["1"]


def parse_request(body: bytes, signature: str) -> dict[str, str] | None:
    """Return the request's fields, or None if it needs no action. A repeated request has the same `id`."""
    form = {name: values[0] for name, values in parse_qs(body.decode(errors="replace")).items()}
    parsed = _interaction(form["payload"]) if "payload" in form else _command(form)
    return None if parsed is None else {"id": signature.removeprefix("v0="), **parsed}


def _command(form: dict[str, str]) -> dict[str, str] | None:
    if "command" not in form:
        return None
    return {
        "kind": "command",
        "team": form.get("team_id", ""),
        "user": form.get("user_id", ""),
        "name": form.get("user_name", ""),
        "channel": form.get("channel_id", ""),
        "response_url": form.get("response_url", ""),
        "trigger": form.get("trigger_id", ""),
        "text": form.get("text", "")[:_MAX_TEXT_LENGTH],
        "action": "",
        "value": "",
    }


def _interaction(text: str) -> dict[str, str] | None:
    try:
        payload: dict[str, Any] = json.loads(text)
        user = payload["user"]
        shared = {
            # For a guest, this is the id of their own workspace, whichever channel they are in.
            "team": str(user.get("team_id") or (payload.get("team") or {}).get("id") or ""),
            "user": str(user["id"]),
            "name": str(user.get("username") or user.get("name") or ""),
            "trigger": str(payload.get("trigger_id") or ""),
        }
        if payload["type"] == "block_actions":
            return shared | _button_click(payload)
        if payload["type"] == "view_submission":
            return shared | _dialog_submission(payload["view"])
    except ValueError, KeyError, TypeError, IndexError, AttributeError:
        return None
    return None


def _button_click(payload: dict[str, Any]) -> dict[str, str]:
    (action, *_) = payload["actions"]
    return {
        "kind": "button",
        "channel": str((payload.get("channel") or {}).get("id") or ""),
        "response_url": str(payload.get("response_url") or ""),
        "text": "",
        "action": str(action["action_id"]),
        "value": str(action.get("value") or ""),
    }


def _dialog_submission(view: dict[str, Any]) -> dict[str, str]:
    return {
        "kind": "dialog",
        "channel": "",
        "response_url": "",
        "text": dialogs.submitted_value(view, dialogs.CLUSTER_BLOCK)[:_MAX_TEXT_LENGTH],
        "reason": dialogs.submitted_value(view, dialogs.REASON_BLOCK)[:_MAX_TEXT_LENGTH],
        "action": str(view["callback_id"]),
        "value": str(view.get("private_metadata") or ""),
    }
