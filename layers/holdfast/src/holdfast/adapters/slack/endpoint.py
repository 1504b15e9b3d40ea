"""Receive Slack's requests: verify the signature, open a dialog if needed, and invoke chat_worker.

The endpoint does not check permissions or look up clusters; the worker does.
"""

import json
import time
from base64 import b64decode
from collections.abc import Callable, Mapping
from typing import Any

from holdfast.adapters.slack import dialogs
from holdfast.adapters.slack.app_secret import bot_token, signing_secrets
from holdfast.adapters.slack.aws_call import AwsClient
from holdfast.adapters.slack.blocks import format_markup, truncate
from holdfast.adapters.slack.request import is_certificate_check, parse_request
from holdfast.adapters.slack.signature import rejection_reason, signature_for_worker
from holdfast.adapters.slack.slack import API_URL, SlackApi
from holdfast.errors import HoldfastError, PermanentError

# A button click includes the whole message: at most 50 blocks of 3,000 characters.
MAX_BODY_BYTES = 1024**2
# The secret is cached for _CACHE_S. A signature mismatch reloads it early, at most once per _RELOAD_S.
_CACHE_S, _RELOAD_S = 300.0, 15.0
_DIALOG_TIMEOUT_S = 1.0
_FAILURE_MESSAGE = "Holdfast could not accept the request and did nothing. Retry in a minute, or use the command line."

type Response = dict[str, Any]


class Endpoint:
    """The request handler. `api` replaces Slack's URL in tests."""

    def __init__(
        self, environment: Mapping[str, str], *, clock: Callable[[], float] = time.time, api: str = API_URL
    ) -> None:
        self._environment = environment
        self._clock = clock
        self._api = api
        self._aws = AwsClient(environment, clock)
        self._secret = ""
        self._read_at = float("-inf")

    def handle(self, event: Mapping[str, Any]) -> Response:
        """Handle an API Gateway event. Returns 401 if the signature is bad or expired, 503 if it cannot be checked."""
        text = event.get("body") or ""
        try:
            # The signature covers the raw bytes, which API Gateway may have encoded in base64.
            body = b64decode(text) if event.get("isBase64Encoded") else text.encode()
        except ValueError:
            return _status(400)
        if len(body) > MAX_BODY_BYTES:
            return _status(413)
        if is_certificate_check(body):
            return _status(200)
        headers = {str(name).lower(): str(value) for name, value in (event.get("headers") or {}).items()}
        try:
            reason = self._rejection_reason(body, headers)
        except HoldfastError as error:
            _log(error)
            return _status(503)
        if reason:
            _log(PermanentError("request_refused", reason))
            return _status(401)
        request = parse_request(body, headers["x-slack-signature"])
        return self._dispatch(request) if request else _status(200)

    def _rejection_reason(self, body: bytes, headers: Mapping[str, str]) -> str:
        reason = rejection_reason(body, headers, self._signing_secrets(_CACHE_S), self._clock())
        # The secret may have been rotated since it was cached.
        return reason and rejection_reason(body, headers, self._signing_secrets(_RELOAD_S), self._clock())

    def _signing_secrets(self, max_age_s: float) -> tuple[str, ...]:
        if self._clock() - self._read_at > max_age_s:
            self._secret = self._aws.secret(self._environment["HOLDFAST_CHAT_SECRET"])
            self._read_at = self._clock()
        secrets = signing_secrets(self._secret)
        if not secrets:
            name = self._environment["HOLDFAST_CHAT_SECRET"]
            raise PermanentError("secret_malformed", f"the secret {name} has no signing_secret of 32 hex digits")
        return secrets

    def _dispatch(self, request: dict[str, str]) -> Response:
        trigger = request.pop("trigger")
        if (request["kind"], request["action"]) == ("button", dialogs.APPROVE):
            request["view"] = self._open_dialog(trigger, request["value"])
        try:
            signature = signature_for_worker(signing_secrets(self._secret)[0], request)
            payload = {"request": request, "signature": signature}
            self._aws.invoke_async(self._environment["HOLDFAST_CHAT_WORKER"], payload)
        except HoldfastError as error:
            _log(error)
            return _failure(request["kind"])
        if request["kind"] != "command":
            return _status(200)
        return _ephemeral(truncate(format_markup("`/holdfast {}`: one moment.", request["text"]), 300))

    def _open_dialog(self, trigger: str, value: str) -> str:
        """Open the dialog and return its id. On failure, return ""; the worker then replies with a message instead."""
        try:
            slack = SlackApi(lambda: bot_token(self._secret), api=self._api, timeout_s=_DIALOG_TIMEOUT_S)
            return slack.open_view(trigger, dialogs.approval(value))
        except HoldfastError as error:
            _log(error)
            return ""


def _failure(kind: str) -> Response:
    if kind == "command":
        return _ephemeral(_FAILURE_MESSAGE)
    if kind == "dialog":
        return _json({"response_action": "errors", "errors": {dialogs.CLUSTER_BLOCK: _FAILURE_MESSAGE}})
    return _status(500)  # Slack shows a warning beside the button


def _ephemeral(text: str) -> Response:
    return _json({"response_type": "ephemeral", "text": text})


def _json(value: Response) -> Response:
    headers = {"Content-Type": "application/json; charset=utf-8"}
    return {"statusCode": 200, "headers": headers, "body": json.dumps(value)}


def _status(code: int) -> Response:
    return {"statusCode": code, "headers": {"Content-Type": "text/plain"}, "body": ""}


def _log(error: HoldfastError) -> None:
    """Log an error in the same format as the other Lambda functions."""
    line = {"level": "WARNING", "service": "holdfast", "code": error.code, "message": error.message}
    print(json.dumps(line), flush=True)  # noqa: T201 - standard output is the function's log
