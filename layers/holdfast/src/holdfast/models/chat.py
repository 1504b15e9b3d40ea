"""Events for the chat worker: a Slack request parsed by the endpoint, or SNS messages."""

from typing import Literal, Self

from pydantic import Field, RootModel, SecretStr, model_validator

from holdfast.models.access import Caller
from holdfast.models.base import Model, StoredModel, Utc
from holdfast.models.notice import SnsRecord
from holdfast.models.run import ExecutionName


class ChatRequest(StoredModel):
    """A Slack request, built by adapters/slack/request.py. Anyone with `response_url` can post as Holdfast."""

    id: str = Field(min_length=1, max_length=128)  # stable across redeliveries
    kind: Literal["command", "button", "dialog"]
    team: str
    user: str
    name: str = ""
    channel: str = ""
    response_url: SecretStr = SecretStr("")
    text: str = ""  # the command's arguments, or the dialog's input
    reason: str = ""  # the reason for approving one's own request
    action: str = ""
    value: str = ""  # a run id and the digest of its plan
    view: str = ""  # the open dialog, or ""

    @property
    def signed_fields(self) -> dict[str, str]:
        """The fields as the endpoint signed them."""
        return {name: value.get_secret_value() if isinstance(value, SecretStr) else value for name, value in self}

    @property
    def caller(self) -> Caller:
        return Caller(kind="slack", id=f"{self.team}/{self.user}", name=self.name)


class ChatEvent(StoredModel):
    request: ChatRequest | None = None
    signature: str = ""  # the endpoint's signature of the request
    Records: tuple[SnsRecord, ...] = ()

    @model_validator(mode="after")
    def _require_one_source(self) -> Self:
        if (self.request is None) == (not self.Records):
            raise ValueError("must have either a request or SNS records")
        return self


class ChatMessage(StoredModel):
    """The channel and id of the chat message about a run."""

    run_id: ExecutionName
    cluster_id: str
    channel: str
    ts: str = ""  # the message's id in its channel; "" until posted
    # When Slack began rejecting messages about the run.
    missed_at: Utc | None = None
    missed: str = ""  # the error code of that rejection


class ChannelQuestion(Model):
    """An Amazon Q custom action. `ask` is the text after `/holdfast`; "" shows the clusters that need attention."""

    ask: str = Field(max_length=1000)


class ChannelAnswer(RootModel[str]):
    """Plain text, since Amazon Q displays the function's return value."""
