"""The contract of a chat client."""

from typing import Protocol

from holdfast.adapters.slack.blocks import Block, Message
from holdfast.errors import TransientError


class ChatBusyError(TransientError):
    """The chat service is rate limiting requests. Retry after `retry_after_s` seconds."""

    def __init__(self, retry_after_s: int) -> None:
        super().__init__("slack_unavailable", f"Slack is rate limiting requests: retry in {retry_after_s} seconds")
        self.retry_after_s = retry_after_s


class Chat(Protocol):
    """A chat client.

    Methods raise TransientError `slack_unavailable` (timeout, rate limit, 5xx), or PermanentError
    `slack_token_refused`, `slack_channel_refused`, `slack_message_gone`, `slack_dialog_closed` or `slack_refused`.
    """

    def post(self, channel: str, message: Message) -> tuple[str, str]:
        """Post a message and return its channel id, which may differ from `channel`, and its timestamp."""

    def update(self, channel: str, ts: str, message: Message) -> None:
        """Replace a message that `post` created."""

    def whisper(self, channel: str, user: str, message: Message) -> None:
        """Post a message that only this user sees."""

    def answer(self, response_url: str, message: Message) -> None:
        """Reply privately at a request's response URL.

        Slack accepts five replies within half an hour. Raises PermanentError `slack_answer_refused` for a URL that is
        not Slack's.
        """

    def update_view(self, view_id: str, view: Block) -> None:
        """Replace the content of an open dialog."""
