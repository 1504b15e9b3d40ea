"""A client for Slack's Web API (docs.slack.dev). Errors never contain the token or a response URL."""

import json
from collections.abc import Callable
from typing import Any

from holdfast.adapters.slack.base import ChatBusyError
from holdfast.adapters.slack.blocks import Block, Message
from holdfast.adapters.slack.http_post import HttpResponse, NoResponseError, post
from holdfast.errors import HoldfastError, PermanentError, TransientError

API_URL = "https://slack.com/api/"
# Response URLs must have this prefix; otherwise a request could make Holdfast post anywhere.
RESPONSE_URL_PREFIX = "https://hooks.slack.com/"
_TRANSIENT_ERRORS = {"fatal_error", "internal_error", "ratelimited", "request_timeout", "service_unavailable"}
_TOKEN_ERRORS = {"account_inactive", "invalid_auth", "missing_scope", "not_authed", "token_expired", "token_revoked"}
_CHANNEL_ERRORS = {"channel_not_found", "is_archived", "not_in_channel", "restricted_action"}
_MESSAGE_GONE_ERRORS = {"cant_update_message", "edit_window_closed", "message_not_found"}
# Returned by views.update if the user has closed the dialog.
_DIALOG_CLOSED_ERRORS = {"not_found"}
_MAX_ERROR_LENGTH = 60


class SlackApi:
    """The Slack implementation of `Chat`.

    `token` is called for each request, so a rotated token takes effect immediately. `api` and `hooks` replace Slack's
    URLs in tests.
    """

    def __init__(
        self, token: Callable[[], str], *, api: str = API_URL, hooks: str = RESPONSE_URL_PREFIX, timeout_s: float = 10.0
    ) -> None:
        self._token = token
        self._api = api
        self._hooks = hooks
        self._timeout_s = timeout_s

    def post(self, channel: str, message: Message) -> tuple[str, str]:
        reply = self._call("chat.postMessage", _with_message({"channel": channel}, message))
        return str(reply["channel"]), str(reply["ts"])

    def update(self, channel: str, ts: str, message: Message) -> None:
        self._call("chat.update", _with_message({"channel": channel, "ts": ts}, message))

    def whisper(self, channel: str, user: str, message: Message) -> None:
        self._call("chat.postEphemeral", _with_message({"channel": channel, "user": user}, message))

    def answer(self, response_url: str, message: Message) -> None:
        if not response_url.startswith(self._hooks):
            raise PermanentError("slack_answer_refused", "the response URL does not belong to Slack")
        body = {"response_type": "ephemeral", "replace_original": False} | _content(message)
        response = self._send(response_url, body, {})
        if response.status != 200:
            raise _api_error(response.body.decode(errors="replace") or str(response.status))

    def open_view(self, trigger: str, view: Block) -> str:
        reply = self._call("views.open", {"trigger_id": trigger, "view": view})
        return str(reply["view"]["id"])

    def update_view(self, view_id: str, view: Block) -> None:
        self._call("views.update", {"view_id": view_id, "view": view})

    def _call(self, method: str, arguments: dict[str, Any]) -> dict[str, Any]:
        response = self._send(f"{self._api}{method}", arguments, {"Authorization": f"Bearer {self._token()}"})
        try:
            reply = json.loads(response.body)
            succeeded, error_name = reply["ok"], str(reply.get("error", ""))
        except ValueError, KeyError, TypeError, AttributeError:
            raise TransientError("slack_unavailable", f"Slack returned HTTP {response.status} without JSON") from None
        if succeeded is not True:
            raise _api_error(error_name)
        return dict(reply)

    def _send(self, url: str, body: dict[str, Any], headers: dict[str, str]) -> HttpResponse:
        default_headers = {"Content-Type": "application/json; charset=utf-8", "User-Agent": "holdfast"}
        try:
            response = post(url, json.dumps(body).encode(), default_headers | headers, timeout_s=self._timeout_s)
        except NoResponseError as error:
            raise TransientError("slack_unavailable", f"Slack is unreachable: {error}") from None
        if response.status == 429:
            retry_after = response.headers.get("retry-after", "")
            raise ChatBusyError(int(retry_after) if retry_after.isdecimal() else 30)
        if response.status >= 500:
            raise TransientError("slack_unavailable", f"Slack returned HTTP {response.status}")
        return response


def _content(message: Message) -> dict[str, Any]:
    return {"text": message.text, "blocks": list(message.blocks)}


def _with_message(arguments: dict[str, Any], message: Message) -> dict[str, Any]:
    """Add the message to the arguments, with mentions and link previews disabled."""
    return arguments | _content(message) | {"parse": "none", "unfurl_links": False, "unfurl_media": False}


def _api_error(error_name: str) -> HoldfastError:
    """Map Slack's error name to a Holdfast error."""
    error_name = error_name[:_MAX_ERROR_LENGTH].strip()
    detail = f"Slack returned {error_name!r}"
    if error_name in _TRANSIENT_ERRORS:
        return TransientError("slack_unavailable", detail)
    if error_name in _TOKEN_ERRORS:
        hint = "Reinstall the app in its workspace, and store the new bot token in the secret."
        return PermanentError("slack_token_refused", detail, hint=hint)
    if error_name in _CHANNEL_ERRORS:
        return PermanentError("slack_channel_refused", detail, hint="Invite the app to the channel: /invite @Holdfast")
    if error_name in _MESSAGE_GONE_ERRORS:
        return PermanentError(
            "slack_message_gone", detail, hint="No action is needed: the next update will be posted as a new message."
        )
    if error_name in _DIALOG_CLOSED_ERRORS:
        return PermanentError("slack_dialog_closed", detail, hint="Press the button again to open the dialog.")
    return PermanentError("slack_refused", detail, hint="Look up the error at docs.slack.dev.")
