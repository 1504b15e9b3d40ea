"""Holdfast with a Slack double: a user's input is signed, acknowledged by the endpoint and handled by the worker.

Calls to Slack and AWS go over real HTTP. Everything behind them comes from `MemoryServices`.
"""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from builders.services import MemoryServices, services_with
from doubles.aws_calls import KEYS, REGION, AwsEndpoint, aws_endpoint
from doubles.slack import Person, RequestBuilder, Slack, slack
from doubles.slack.people import SIGNING_SECRET
from doubles.slack.server import TOKEN
from holdfast.adapters.slack.endpoint import Endpoint
from holdfast.adapters.slack.slack import SlackApi
from holdfast.api.chat.origin import verify_origin
from holdfast.api.chat.requests import handle_event
from holdfast.models.access import AccessSpec
from holdfast.models.chat import ChatEvent
from holdfast.models.run import Outcome

# Anna may request restores and Ben may approve them. Carl may do both, Dora may only view, and the guest is unknown.
ANNA, BEN, CARL, DORA = Person("U0ANNA"), Person("U0BEN"), Person("U0CARL"), Person("U0DORA")
GUEST = Person("U0ANNA", team_id="T0ELSEWHERE")
ROLES = {"anna": ["restorer"], "ben": ["approver"], "carl": ["restorer", "approver"], "dora": ["viewer"]}
PEOPLE = [{"name": name, "roles": roles, "slack": [f"T0HOME/U0{name.upper()}"]} for name, roles in ROLES.items()]

APP = "holdfast-chat/slack"


@dataclass
class ChatSite:
    """Drives the chat as its users would. `on_sleep` is called whenever the worker waits."""

    slack: Slack
    aws: AwsEndpoint
    services: MemoryServices
    on_sleep: Callable[[float], None] = lambda _: None
    slept: list[float] = field(default_factory=list)

    def __post_init__(self) -> None:
        environment = {"AWS_REGION": REGION, "AWS_ENDPOINT_URL": self.aws.url, "HOLDFAST_CHAT_WORKER": "worker"}
        environment |= {"HOLDFAST_CHAT_SECRET": APP, **KEYS}
        self.aws.secret = json.dumps({"signing_secret": SIGNING_SECRET, "bot_token": TOKEN})
        self.services.credentials.put(APP, self.aws.secret)
        self._endpoint = Endpoint(environment, clock=self._time, api=self.slack.api)
        self.people = RequestBuilder(self.slack, self._time)
        self.services.chat_client = SlackApi(lambda: TOKEN, api=self.slack.api, hooks=self.slack.hooks, timeout_s=5)
        self.services.access.put(AccessSpec.model_validate({"people": PEOPLE}))

    def _time(self) -> float:
        return self.services.clock.now.timestamp()

    def type_command(self, person: Person, text: str, channel: str = "C0OPS") -> str:
        """Type a command, and return the reply that only this user sees ("" if there is none)."""
        before = len(self.slack.response_texts)
        self.deliver_request(self.people.slash_command(person, text, channel))
        return "\n".join(self.slack.response_texts[before:])

    def press(self, person: Person, action: str, message: dict[str, Any] | None = None) -> str:
        """Press a button in `message` (default: the latest), and return the private reply."""
        before = len(self.slack.response_texts)
        self.deliver_request(self.people.button_press(person, message or self.message, action))
        return "\n".join(self.slack.response_texts[before:])

    def approve(
        self, person: Person, confirmation: str, message: dict[str, Any] | None = None, *, reason: str = ""
    ) -> str:
        """Press Approve, fill in the dialog and submit it. Return the text from the dialog or from Holdfast."""
        self.press(person, "approve", message)
        view = [*self.slack.views.values()][-1]
        if "submit" not in view:
            return str(view["blocks"][0]["text"]["text"])
        before = len(self.slack.ephemeral)
        self.deliver_request(self.people.view_submission(person, view, confirmation, reason))
        return "\n".join(each["text"] for each in self.slack.ephemeral[before:])

    def deliver_request(self, event: dict[str, Any]) -> dict[str, Any]:
        """Deliver a request to the endpoint, and run the worker on the events that it queues."""
        response = self._endpoint.handle(event)
        while self.aws.events:
            self.run_worker(self.aws.events.pop(0)[1])
        return response

    def run_worker(self, event: dict[str, Any]) -> None:
        parsed = ChatEvent.model_validate(event)
        verify_origin(self.services, parsed, APP)
        handle_event(self.services, parsed, sleep=self._sleep)

    def deliver_outcome(self, outcome: Outcome) -> None:
        """Deliver an outcome to the worker, as SNS would."""
        attribute = {"Type": "String", "Value": outcome.model_dump_json()}
        sns = {"MessageId": "1", "Timestamp": "now", "Message": "text", "MessageAttributes": {"outcome": attribute}}
        self.run_worker({"Records": [{"EventSource": "aws:sns", "Sns": sns}]})

    def deliver_outcomes(self) -> None:
        """Deliver all outcomes that the notifier has published since the last call."""
        outcomes, self.services.notifier.outcomes = self.services.notifier.outcomes, []
        for outcome in outcomes:
            self.deliver_outcome(outcome)

    def pass_time(self, seconds: float) -> None:
        self.services.clock.advance(timedelta(seconds=seconds))

    def _sleep(self, seconds: float) -> None:
        self.slept.append(seconds)
        self.pass_time(seconds)
        self.on_sleep(seconds)

    @property
    def message(self) -> dict[str, Any]:
        """The latest posted message, in its current state."""
        (channel, ts), posted = [*self.slack.messages.items()][-1]
        return {**posted, "channel": channel, "ts": ts}


@contextmanager
def chat_site(services: MemoryServices | None = None) -> Iterator[ChatSite]:
    with slack() as fake_slack, aws_endpoint() as aws:
        yield ChatSite(fake_slack, aws, services or services_with())
