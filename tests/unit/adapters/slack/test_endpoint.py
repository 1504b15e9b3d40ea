"""The endpoint verifies Slack's signature, responds immediately and forwards the request to the worker."""

import json
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import pytest

from doubles.aws_calls import KEYS, REGION, AwsEndpoint, aws_endpoint
from doubles.slack import Person, RequestBuilder, Slack, slack
from doubles.slack.people import SIGNING_SECRET
from doubles.slack.server import TOKEN
from holdfast.adapters.slack.blocks import Button, format_markup, message
from holdfast.adapters.slack.endpoint import MAX_BODY_BYTES, Endpoint

SOURCE = Path(__file__).parents[4] / "layers/holdfast/src"
ANNA = Person("U0ANNA")
NOW = 1_795_600_000.0
SECRET = json.dumps({"signing_secret": SIGNING_SECRET, "bot_token": TOKEN})


@dataclass
class Scene:
    slack: Slack
    aws: AwsEndpoint
    site: RequestBuilder
    now: float = NOW

    def __post_init__(self) -> None:
        environment = {"AWS_REGION": REGION, "AWS_ENDPOINT_URL": self.aws.url, "HOLDFAST_CHAT_WORKER": "the-worker"}
        environment |= {"HOLDFAST_CHAT_SECRET": "holdfast-chat/slack", **KEYS}
        self.endpoint = Endpoint(environment, clock=lambda: self.now, api=self.slack.api)
        self.aws.secret = SECRET

    def status(self, event: dict[str, Any]) -> int:
        return int(self.endpoint.handle(event)["statusCode"])

    @property
    def forwarded(self) -> list[dict[str, Any]]:
        return [event["request"] for function, event in self.aws.events if function == "the-worker"]


@pytest.fixture
def scene() -> Iterator[Scene]:
    with slack() as built, aws_endpoint() as aws:
        yield Scene(built, aws, RequestBuilder(built, lambda: NOW))


@pytest.mark.parametrize("packed", [True, False])
def test_command_is_acknowledged_and_forwarded(scene: Scene, packed: bool) -> None:
    """The signature covers the raw bytes, so the form encoding of spaces and special characters does not matter."""
    scene.site.base64_body = packed
    response = scene.endpoint.handle(scene.site.slash_command(ANNA, "backup prod-1 + 100% “schön” <now> & then"))
    reply = json.loads(response["body"])
    assert (response["statusCode"], reply["response_type"]) == (200, "ephemeral")
    assert reply["text"] == "`/holdfast backup prod-1 + 100% “schön” &lt;now&gt; &amp; then`: one moment."
    (request,) = scene.forwarded
    assert request["text"] == "backup prod-1 + 100% “schön” <now> & then"
    assert (request["kind"], request["team"], request["user"]) == ("command", "T0HOME", "U0ANNA")
    assert len(request["id"]) == 64
    assert request["response_url"].startswith(scene.slack.hooks)


def test_request_without_a_valid_signature_is_rejected(scene: Scene, capsys: pytest.CaptureFixture[str]) -> None:
    good = scene.site.slash_command(ANNA, "status")
    other = RequestBuilder(scene.slack, lambda: NOW, secret="0" * 32).slash_command(ANNA, "status")
    changed = {**good, "body": scene.site.slash_command(ANNA, "backup prod-1")["body"]}
    names = {"X-Slack-Request-Timestamp": "soon", "X-Slack-Signature": "v0=00"}
    unsigned = [{**good, "headers": headers} for headers in ({}, None, names, {**names, "x-slack-signature": "é"})]
    old = [scene.site.signed_request(b"command=%2Fholdfast", age_s=age) for age in (301, -301)]
    for event in (other, changed, *unsigned, *old, {"body": None}):
        assert scene.status(event) == 401
    assert scene.forwarded == []
    logged = capsys.readouterr().out
    assert "301 seconds old" in logged
    assert SIGNING_SECRET not in logged
    assert scene.status(scene.site.signed_request(b"command=%2Fholdfast", age_s=299)) == 200


def test_header_names_are_case_insensitive(scene: Scene) -> None:
    event = scene.site.slash_command(ANNA, "status")
    event["headers"] = {name.lower(): value for name, value in event["headers"].items()}
    assert scene.status(event) == 200


def test_rotated_secret_is_reloaded_and_the_previous_one_stays_valid(scene: Scene) -> None:
    assert scene.status(scene.site.slash_command(ANNA, "status")) == 200
    new = RequestBuilder(scene.slack, lambda: scene.now, secret="1" * 32)
    assert (scene.status(new.slash_command(ANNA, "status")), scene.aws.reads) == (401, 1)
    scene.aws.secret = json.dumps({"signing_secret": "1" * 32, "previous_signing_secret": SIGNING_SECRET})
    scene.now += 16
    assert (scene.status(new.slash_command(ANNA, "status")), scene.aws.reads) == (200, 2)
    assert scene.status(scene.site.slash_command(ANNA, "status")) == 200


def test_oversized_or_malformed_body_is_rejected_before_the_secret_is_read(scene: Scene) -> None:
    assert scene.status({"body": "a" * (MAX_BODY_BYTES + 1)}) == 413
    assert scene.status({"body": "a", "isBase64Encoded": True}) == 400
    assert scene.aws.reads == 0


@pytest.mark.parametrize("form", [{"payload": "{"}, {"payload": '{"type": "view_closed", "user": {"id": "U"}}'}])
def test_request_that_needs_no_action_is_not_forwarded(scene: Scene, form: dict[str, str]) -> None:
    assert scene.status(scene.site.signed_request(urlencode(form).encode())) == 200
    assert scene.forwarded == []


def test_unsigned_certificate_check_is_accepted(scene: Scene) -> None:
    """bolt-js#1397: Slack sends a token and ssl_check, and no signature."""
    body = urlencode({"token": "abcdefghij", "ssl_check": "1"})
    assert scene.status({"headers": {}, "body": body}) == 200
    assert (scene.forwarded, scene.aws.reads) == ([], 0)
    for other in ("ssl_check=0", "text=ssl_check%3D1"):
        assert scene.status({"headers": {}, "body": other}) == 401


def posted(scene: Scene) -> dict[str, Any]:
    button = Button("Approve", "approve", "a-run a-digest")
    built = message(
        format_markup("text"), [format_markup("text")], buttons=[button, Button("Deny", "deny", "a-run a-digest")]
    )
    return {"channel": "C0OPS", "text": built.text, "blocks": list(built.blocks)}


def test_only_the_approve_button_opens_a_dialog(scene: Scene) -> None:
    response = scene.endpoint.handle(scene.site.button_press(ANNA, posted(scene), "approve"))
    assert (response["statusCode"], response["body"]) == (200, "")
    ((name, view),) = scene.slack.views.items()
    assert view["private_metadata"] == "a-run a-digest"
    scene.status(scene.site.button_press(ANNA, posted(scene), "deny"))
    assert [each.get("view") for each in scene.forwarded] == [name, None]
    assert {each["value"] for each in scene.forwarded} == {"a-run a-digest"}
    assert len(scene.slack.views) == 1
    assert scene.status(scene.site.view_submission(ANNA, view, "prod-1")) == 200
    last = scene.forwarded[-1]
    assert (last["kind"], last["action"], last["value"], last["text"]) == (
        "dialog",
        "approve",
        "a-run a-digest",
        "prod-1",
    )


@pytest.mark.parametrize("error_name", ["expired_trigger_id", "invalid_auth", "429", "503"])
def test_click_is_forwarded_even_if_the_dialog_cannot_be_opened(scene: Scene, error_name: str) -> None:
    scene.slack.failures["views.open"] = [error_name]
    assert scene.status(scene.site.button_press(ANNA, posted(scene), "approve")) == 200
    assert scene.forwarded[0]["view"] == ""


def test_guest_is_forwarded_with_their_own_workspace_id(scene: Scene) -> None:
    guest = Person("U0GUEST", team_id="T0ELSEWHERE")
    scene.status(scene.site.slash_command(guest, "status"))
    scene.status(scene.site.button_press(guest, posted(scene), "deny"))
    assert {each["team"] for each in scene.forwarded} == {"T0ELSEWHERE"}


def test_forwarding_failure_is_reported_for_each_kind_of_request(scene: Scene) -> None:
    scene.status(scene.site.slash_command(ANNA, "status"))
    responses = []
    view = {"blocks": [{"type": "input", "block_id": "cluster", "element": {"action_id": "typed"}}]}
    for event in (
        scene.site.slash_command(ANNA, "backup prod-1"),
        scene.site.view_submission(ANNA, {**view, "callback_id": "approve"}, "prod-1"),
        scene.site.button_press(ANNA, posted(scene), "deny"),
    ):
        scene.aws.error_statuses = [503]
        responses.append(scene.endpoint.handle(event))
    assert "did nothing" in json.loads(responses[0]["body"])["text"]
    assert "did nothing" in json.loads(responses[1]["body"])["errors"]["cluster"]
    assert responses[2]["statusCode"] == 500
    assert len(scene.forwarded) == 1


@pytest.mark.parametrize(("secret", "fails"), [(SECRET, [400]), (SECRET, [503]), ('{"bot_token": "xoxb-1"}', [])])
def test_all_requests_are_rejected_while_the_secret_is_unreadable(scene: Scene, secret: str, fails: list[int]) -> None:
    scene.aws.secret, scene.aws.error_statuses = secret, fails
    assert scene.status(scene.site.slash_command(ANNA, "status")) == 503
    assert scene.forwarded == []


def test_endpoint_imports_only_the_standard_library() -> None:
    """The subprocess has no site-packages, so any other import would fail."""
    code = f"import sys; sys.path.insert(0, {str(SOURCE)!r}); import holdfast.adapters.slack.endpoint"
    code += "; print(len(sys.modules))"
    result = subprocess.run([sys.executable, "-I", "-S", "-c", code], check=True, capture_output=True, text=True)
    assert int(result.stdout) > 50


def test_endpoint_does_not_import_inspect() -> None:
    """It is slow to import, and Slack waits only three seconds."""
    code = (
        f"import sys; sys.path.insert(0, {str(SOURCE)!r}); import holdfast.adapters.slack.endpoint; print(*sys.modules)"
    )
    result = subprocess.run([sys.executable, "-I", "-S", "-c", code], check=True, capture_output=True, text=True)
    assert "inspect" not in result.stdout.split()
