"""Post one message per run and update it in place.

A chat outage never delays a run. Missed updates are recorded, and the next successful update mentions the gap.
"""

from collections.abc import Callable
from datetime import timedelta

from holdfast.adapters.slack.base import ChatBusyError
from holdfast.adapters.slack.blocks import Message, format_markup
from holdfast.api.chat.run_message import run_message
from holdfast.common.text.figures import minute
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.chat import ChatMessage
from holdfast.models.run import Outcome
from holdfast.runs.services import Services

# Lambda stops a function after 15 minutes. A longer run gets its final update through the SNS topic.
_MAX_FOLLOW_TIME = timedelta(minutes=13)
# Slack allows about one update per second. A run's steps take several seconds, so faster polling would gain little.
POLL_S = 3.0


def post_first_message(services: Services, cluster_id: str, run_id: str, channel: str, content: Message) -> None:
    """Post the run's first message. If posting fails, the next update posts it instead."""
    _send(services, ChatMessage(run_id=run_id, cluster_id=cluster_id, channel=channel), content)


def follow(services: Services, run_id: str, *, sleep: Callable[[float], None]) -> None:
    """Update the run's message, if any, until the run ends or the function runs out of time.

    Transient errors are retried; permanent ones are raised.
    """
    deadline, shown = services.clock() + _MAX_FOLLOW_TIME, None
    while services.clock() < deadline:
        tracked, pause = services.chat_notes.message(run_id), POLL_S
        if tracked is None:
            return
        try:
            content, ended = run_message(services, tracked.cluster_id, run_id)
            if content != shown:
                _send(services, tracked, content)
                shown = content
            if ended:
                return
        except ChatBusyError as error:
            pause = max(POLL_S, error.retry_after_s)
        except TransientError:
            pause = POLL_S
        except PermanentError as error:
            # A run that has just started has no record yet.
            if error.code != "run_unknown":
                raise
        sleep(pause)


def update_from_outcome(services: Services, outcome: Outcome) -> None:
    """Update a run's message after a notification from the SNS topic.

    A restore that was requested outside the chat gets its first message when it needs approval.
    """
    tracked = services.chat_notes.message(outcome.run_id)
    if tracked is None and outcome.status == "running" and services.chat_channel:
        tracked = ChatMessage(run_id=outcome.run_id, cluster_id=outcome.cluster_id, channel=services.chat_channel)
    if tracked is not None:
        _send(services, tracked, run_message(services, tracked.cluster_id, tracked.run_id)[0])


def _send(services: Services, tracked: ChatMessage, content: Message) -> None:
    try:
        sent = _post_or_update(services, tracked, _with_gap_note(services, tracked, content))
    except HoldfastError as error:
        since = tracked.missed_at or services.clock()
        services.chat_notes.remember(
            tracked.model_copy(update={"missed_at": since, "missed": error.code}), services.clock()
        )
        raise
    if sent != tracked or tracked.missed_at:
        services.chat_notes.remember(sent.model_copy(update={"missed_at": None, "missed": ""}), services.clock())


def _post_or_update(services: Services, tracked: ChatMessage, content: Message) -> ChatMessage:
    """Update the run's message, or post one if there is none yet or it was deleted. Return its location."""
    claim_key = f"post {tracked.run_id}"
    if tracked.ts:
        try:
            services.chat.update(tracked.channel, tracked.ts, content)
        except PermanentError as error:
            if error.code != "slack_message_gone":
                raise
            services.chat_notes.release(claim_key)
        else:
            return tracked
    # If two callers get here at once, only one posts. The other updates the message at its next poll.
    if not services.chat_notes.claim(claim_key, services.clock()):
        return tracked
    try:
        channel, ts = services.chat.post(tracked.channel, content)
    except HoldfastError:
        services.chat_notes.release(claim_key)
        raise
    return tracked.model_copy(update={"channel": channel, "ts": ts})


def _with_gap_note(services: Services, tracked: ChatMessage, content: Message) -> Message:
    if tracked.missed_at is None:
        return content
    return content.with_note(
        format_markup(
            "Slack rejected updates about this run from {} to {} (`{}`). The run was not delayed.",
            minute(tracked.missed_at),
            minute(services.clock()),
            tracked.missed,
        )
    )
