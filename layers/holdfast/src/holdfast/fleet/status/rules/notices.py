"""Convert the SNS topic's messages into the formats of webhooks, Slack and Amazon Q."""

import hashlib
import hmac
import json
from typing import Any

from pydantic import ValidationError

from holdfast.common.text.last_runs import is_routine_outcome
from holdfast.common.text.lookalikes import neutralize
from holdfast.models.notice import Alarm, Notice, SnsMessage
from holdfast.models.run import Outcome

# Slack, Block Kit reference: a header has at most 150 characters, and a section's text has at most 3000.
_HEADER_LIMIT = 150
_SECTION_LIMIT = 2900

SIGNATURE_HEADER = "X-Holdfast-Signature"
# The alarms whose cause Holdfast announces itself, with the cluster's name. If it cannot, another alarm fires.
# CloudFormation names an alarm STACK-LOGICAL_ID-SUFFIX.
ANNOUNCED_ALARMS = (
    "BackupFailedAlarm",
    "BackupSuspiciousAlarm",
    "BackupGoneAlarm",
    "ClusterDegradedAlarm",
    "CopyMissingAlarm",
    "DrillFailedAlarm",
)


def notice_of(message: SnsMessage) -> Notice:
    """Classify a message. Anything that is neither an outcome nor an alarm is passed on as text."""
    outcome, alarm = _outcome(message), _alarm(message.Message)
    status = message.MessageAttributes.get("status")
    freshness = status is not None and status.Value == "freshness"
    return Notice(
        id=message.MessageId,
        sent_at=message.Timestamp,
        kind="outcome" if outcome else "alarm" if alarm else "freshness" if freshness else "message",
        subject=message.Subject or (f"{alarm.state}: {alarm.name}" if alarm else "Holdfast"),
        text=_alarm_text(alarm) if alarm else message.Message,
        outcome=outcome,
        alarm=alarm,
    )


def is_routine(notice: Notice) -> bool:
    """Return whether the notice reports a scheduled run that has nothing new for people."""
    return notice.outcome is not None and is_routine_outcome(notice.outcome)


def is_for_people(message: SnsMessage) -> bool:
    """Return whether a chat should get the message. The template applies the same rules to e-mail."""
    if audience := message.MessageAttributes.get("audience"):
        return audience.Value == "people"
    alarm = _alarm(message.Message)
    if alarm is None:
        return not is_routine(notice_of(message))
    return not any(f"-{name}-" in alarm.name for name in ANNOUNCED_ALARMS)


def is_first_ok(message: SnsMessage) -> bool:
    """Return whether the message only reports that a new alarm has left INSUFFICIENT_DATA for OK."""
    alarm = _alarm(message.Message)
    return (
        alarm is not None
        and alarm.state == "OK"
        and json.loads(message.Message).get("OldStateValue") == "INSUFFICIENT_DATA"
    )


def webhook_body(notice: Notice) -> bytes:
    return json.dumps(notice.as_json(), ensure_ascii=False).encode()


def slack_body(notice: Notice) -> bytes:
    """Build a Slack message. All text is escaped, so that an error message cannot mention a channel."""
    text = _truncate(_escaped(notice.text.strip()), _SECTION_LIMIT)
    blocks = [
        {
            "type": "header",
            "text": {"type": "plain_text", "text": _truncate(notice.subject, _HEADER_LIMIT), "emoji": False},
        },
        {"type": "section", "text": {"type": "mrkdwn", "text": f"```{text}```", "verbatim": True}},
    ]
    return json.dumps({"text": _escaped(notice.subject), "blocks": blocks}, ensure_ascii=False).encode()


def amazon_q_body(notice: Notice) -> str:
    """Build a custom notification for Amazon Q, with one thread per run.

    The run's id is passed to the message's button (template.yaml). Source: "Custom notifications using Amazon Q
    Developer in chat applications".
    """
    outcome = notice.outcome
    awaits_approval = outcome is not None and outcome.status == "running"
    title = neutralize(_truncate(notice.subject, _HEADER_LIMIT))
    content: dict[str, Any] = {
        "textType": "client-markdown",
        "title": title,
        "description": f"```\n{neutralize(_truncate(notice.text.strip(), _SECTION_LIMIT))}\n```",
    }
    metadata: dict[str, Any] = {"summary": title, "eventType": notice.kind, "enableCustomActions": True}
    if outcome:
        if awaits_approval:
            instruction = f"On the command line: holdfast restore approve {outcome.run_id}"
            content["nextSteps"] = [f"{instruction}. It cannot be approved in this channel."]
        content["keywords"] = [outcome.cluster_id, outcome.status]
        metadata["threadId"] = outcome.run_id
        metadata["additionalContext"] = {"run": outcome.run_id, "cluster": outcome.cluster_id}
    notification = {"version": "1.0", "source": "custom", "id": notice.id, "content": content, "metadata": metadata}
    return json.dumps(notification, ensure_ascii=False)


def signature(key: str, body: bytes) -> str:
    """Sign the body. It contains a timestamp and an id, so receivers can reject replays."""
    return f"sha256={hmac.new(key.encode(), body, hashlib.sha256).hexdigest()}"


def _outcome(message: SnsMessage) -> Outcome | None:
    attribute = message.MessageAttributes.get("outcome")
    if attribute is None:
        return None
    try:
        return Outcome.model_validate_json(attribute.Value)
    except ValidationError:
        return None


def _alarm(text: str) -> Alarm | None:
    """Parse a CloudWatch alarm (CloudWatch user guide, "Alarm events")."""
    try:
        fields = json.loads(text)
        return Alarm(
            name=fields["AlarmName"],
            state=fields["NewStateValue"],
            description=fields.get("AlarmDescription") or "",
            reason=fields.get("NewStateReason") or "",
            since=fields.get("StateChangeTime") or "",
        )
    except ValueError, KeyError, TypeError, AttributeError:
        return None


def _alarm_text(alarm: Alarm) -> str:
    since = f"Since {alarm.since}" if alarm.since else ""
    return "\n".join(line for line in (alarm.description, alarm.reason, since) if line)


def _escaped(text: str) -> str:
    """Escape Slack's three control characters, and replace backticks, which would end the code block."""
    for character, escaped in (("&", "&amp;"), ("<", "&lt;"), (">", "&gt;"), ("`", "'")):
        text = text.replace(character, escaped)
    return text


def _truncate(text: str, limit: int) -> str:
    return text if len(text) <= limit else f"{text[: limit - 2]} …"
