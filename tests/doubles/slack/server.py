"""Slack's Web API over real HTTP."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from typing import Any

from doubles.slack import limits

TOKEN = "xoxb-2718281828-3141592653-abcdefGHIJKLmnopqrstuvwx"
# A response_url accepts five responses.
_MAX_RESPONSES = 5

type Reply = tuple[int, dict[str, str], Any]


@dataclass
class Slack:
    """The double's state.

    `channels` are those that the app has joined. `messages` are keyed by (channel, ts), and `history` has every version
    of every message. `ephemeral` holds the ephemeral messages, and `views` the open dialogs.

    `failures` maps a method to the failures of its next calls. Each is a Slack error code, "silence" (no response),
    or an HTTP status such as "429" or "503". A failed call has no effect.
    """

    url: str = ""
    token: str = TOKEN
    channels: set[str] = field(default_factory=lambda: {"C0OPS"})
    messages: dict[tuple[str, str], dict[str, Any]] = field(default_factory=dict)
    history: list[dict[str, Any]] = field(default_factory=list)
    ephemeral: list[dict[str, Any]] = field(default_factory=list)
    views: dict[str, dict[str, Any]] = field(default_factory=dict)
    responses: dict[str, list[dict[str, Any]]] = field(default_factory=dict)
    triggers: set[str] = field(default_factory=set)
    failures: dict[str, list[str]] = field(default_factory=dict)
    calls: list[str] = field(default_factory=list)
    stopped: threading.Event = field(default_factory=threading.Event)
    _numbers: Iterator[int] = field(default_factory=lambda: count(1))

    @property
    def api(self) -> str:
        return f"{self.url}/api/"

    @property
    def hooks(self) -> str:
        return f"{self.url}/hooks/"

    def response_url(self) -> str:
        path = f"/hooks/commands/T0HOME/{next(self._numbers)}/abc"
        self.responses[path] = []
        return f"{self.url}{path}"

    def new_trigger_id(self) -> str:
        trigger_id = f"{next(self._numbers)}.trigger"
        self.triggers.add(trigger_id)
        return trigger_id

    def message_texts(self) -> list[str]:
        """Return the current text of the messages in all channels."""
        return [limits.visible_text(each) for each in self.messages.values()]

    @property
    def response_texts(self) -> list[str]:
        """The texts posted to response URLs, in request order."""
        return [limits.visible_text(each) for responses in self.responses.values() for each in responses]

    @property
    def mentions(self) -> list[str]:
        everything = [
            *self.history,
            *self.ephemeral,
            *(each for responses in self.responses.values() for each in responses),
        ]
        return [name for each in everything for name in limits.mentions(each)]

    def reply(self, path: str, headers: dict[str, str], body: bytes) -> Reply | None:
        """Handle a request. Returns None to send no response."""
        method = path.rpartition("/")[2] if path.startswith("/api/") else "response_url"
        self.calls.append(method)
        planned = self.failures.get(method) or self.failures.get("*") or []
        if planned:
            code = planned.pop(0)
            if code == "silence":
                self.stopped.wait(30)
                return None
            if code.isdecimal():
                return int(code), {"Retry-After": "7"} if code == "429" else {}, "an error page"
            return _error_reply(code)
        payload = json.loads(body)
        if method == "response_url":
            return self._post_response(path, payload)
        if headers.get("authorization") != f"Bearer {self.token}":
            return _error_reply("invalid_auth")
        return getattr(self, f"_{method.replace('.', '_')}")(payload)  # type: ignore[no-any-return]

    def _post_response(self, path: str, payload: dict[str, Any]) -> Reply:
        if path not in self.responses:
            return 404, {}, "no_service"
        if len(self.responses[path]) == _MAX_RESPONSES:
            return 404, {}, "used_url"
        if fault := _fault(payload):
            return 400, {}, fault
        self.responses[path].append(payload)
        return 200, {}, "ok"

    def _chat_postMessage(self, payload: dict[str, Any]) -> Reply:  # noqa: N802 - Slack's name
        if payload["channel"] not in self.channels and not payload["channel"].startswith("U"):
            return _error_reply("not_in_channel" if payload["channel"].startswith("C") else "channel_not_found")
        if fault := _fault(payload):
            return _error_reply(fault)
        ts = f"1795600000.{next(self._numbers):06}"
        self.messages[payload["channel"], ts] = payload
        self.history.append(payload)
        return 200, {}, {"ok": True, "channel": payload["channel"], "ts": ts, "message": {"text": payload["text"]}}

    def _chat_update(self, payload: dict[str, Any]) -> Reply:
        if (payload["channel"], payload["ts"]) not in self.messages:
            return _error_reply("message_not_found")
        if fault := _fault(payload):
            return _error_reply(fault)
        self.messages[payload["channel"], payload["ts"]] = payload
        self.history.append(payload)
        return 200, {}, {"ok": True, "channel": payload["channel"], "ts": payload["ts"]}

    def _chat_postEphemeral(self, payload: dict[str, Any]) -> Reply:  # noqa: N802 - Slack's name
        if payload["channel"] not in self.channels:
            return _error_reply("channel_not_found")
        if fault := _fault(payload):
            return _error_reply(fault)
        self.ephemeral.append(payload)
        return 200, {}, {"ok": True, "message_ts": "1"}

    def _views_open(self, payload: dict[str, Any]) -> Reply:
        if payload["trigger_id"] not in self.triggers:
            return _error_reply("expired_trigger_id")
        self.triggers.remove(payload["trigger_id"])
        if faults := list(limits.view_violations(payload["view"])):
            return _error_reply("invalid_arguments", faults)
        view = f"V{next(self._numbers)}"
        self.views[view] = payload["view"]
        return 200, {}, {"ok": True, "view": {"id": view, **payload["view"]}}

    def _views_update(self, payload: dict[str, Any]) -> Reply:
        if payload["view_id"] not in self.views:
            return _error_reply("not_found")
        if faults := list(limits.view_violations(payload["view"])):
            return _error_reply("invalid_arguments", faults)
        self.views[payload["view_id"]] = payload["view"]
        return 200, {}, {"ok": True, "view": {"id": payload["view_id"]}}


def _fault(payload: dict[str, Any]) -> str:
    if not payload.get("text") and not payload.get("blocks"):
        return "no_text"
    if len(payload.get("text", "")) > 40_000:
        return "msg_too_long"
    return f"invalid_blocks: {faults}" if (faults := list(limits.violations(payload.get("blocks", [])))) else ""


def _error_reply(code: str, faults: list[str] | None = None) -> Reply:
    """Return an error with HTTP status 200, as Slack does."""
    return 200, {}, {"ok": False, "error": code, "response_metadata": {"messages": faults or []}}


class _Handler(BaseHTTPRequestHandler):
    def __init__(self, double: Slack, *arguments: object) -> None:
        self._slack = double
        super().__init__(*arguments)  # type: ignore[arg-type]

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        headers = {name.lower(): value for name, value in self.headers.items()}
        reply = self._slack.reply(self.path, headers, body)
        if reply is None:
            return
        status, extra_headers, content = reply
        text = content if isinstance(content, str) else json.dumps(content)
        self.send_response(status)
        for name, value in {**extra_headers, "Content-Length": str(len(text.encode()))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_: object) -> None:
        """Suppress request logging."""


class _Server(ThreadingHTTPServer):
    daemon_threads = True

    def handle_error(self, *_: object) -> None:
        """Ignore errors from clients that have timed out."""


@contextmanager
def slack() -> Iterator[Slack]:
    double = Slack()
    server = _Server(("127.0.0.1", 0), partial(_Handler, double))
    double.url = f"http://127.0.0.1:{server.server_address[1]}"
    thread = threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True)
    thread.start()
    try:
        yield double
    finally:
        double.stopped.set()
        server.shutdown()
        server.server_close()
        thread.join()
