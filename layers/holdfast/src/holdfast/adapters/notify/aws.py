"""Publish outcomes as an EventBridge event (for programs) and an SNS message (for people)."""

from collections.abc import Sequence
from datetime import datetime
from itertools import batched
from typing import Any

from holdfast.adapters.aws import AwsErrors, is_retryable
from holdfast.adapters.notify.topic import TopicNotifier
from holdfast.errors import HoldfastError, PermanentError, TransientError

SOURCE = "holdfast"
# The limit of one PutEvents call (EventBridge API reference).
_MAX_ENTRIES = 10
# SNS limits text and attributes together to 256 KiB. Omit attributes above this size, so that the message fits.
_MAX_ATTRIBUTE_BYTES = 128 * 1024
_ERRORS = AwsErrors(
    unavailable="notify_unavailable",
    denied="notify_access_denied",
    refused="notify_refused",
    denied_hint="Grant the role events:PutEvents on the bus, sns:Publish on the topic, and use of the topic's KMS key.",
)


class AwsNotifier(TopicNotifier):
    """Notifies through EventBridge and SNS. Both are always tried, so SNS is notified even if EventBridge fails.

    Messages for people also go to `mail_topic_arn`, if that is set. A filter on the main topic cannot select them: for
    a subscription with any attribute filter, SNS silently drops a message that has JSON in a String attribute, as
    outcomes do (DataDog/datadog-lambda-js#269, which quotes AWS Support).
    """

    def __init__(self, events: Any, sns: Any, *, bus: str, topic_arn: str, mail_topic_arn: str = "") -> None:
        self._events = events
        self._sns = sns
        self._bus = bus
        self._topic_arn = topic_arn
        self._mail_topic_arn = mail_topic_arn

    def pass_on(self, text: str) -> None:
        with _ERRORS.translate("forward a message"):
            self._sns.publish(TopicArn=self._topic_arn, Message=text)

    def _send_events(self, description: str, detail_type: str, details: Sequence[tuple[str, datetime]]) -> None:
        entries = [
            {"EventBusName": self._bus, "Source": SOURCE, "DetailType": detail_type, "Detail": detail, "Time": moment}
            for detail, moment in details
        ]
        for batch in batched(entries, _MAX_ENTRIES, strict=False):
            with _ERRORS.translate(f"send the event about {description}"):
                response = self._events.put_events(Entries=list(batch))
            # PutEvents returns 200 even if it rejected every event.
            if response.get("FailedEntryCount"):
                raise _entry_error(description, next(each for each in response["Entries"] if each.get("ErrorCode")))

    def _send_message(self, description: str, subject: str, text: str, **attributes: str) -> None:
        try:
            self._publish(self._topic_arn, description, subject, text, attributes)
        finally:
            if self._mail_topic_arn and attributes["audience"] == "people":
                plain = {name: value for name, value in attributes.items() if name != "outcome"}
                self._publish(self._mail_topic_arn, description, subject, text, plain)

    def _publish(self, topic_arn: str, description: str, subject: str, text: str, attributes: dict[str, str]) -> None:
        with _ERRORS.translate(f"send {description}"):
            self._sns.publish(
                TopicArn=topic_arn,
                Subject=subject,
                Message=text,
                MessageAttributes={
                    name: {"DataType": "String", "StringValue": value}
                    for name, value in attributes.items()
                    if len(value.encode()) <= _MAX_ATTRIBUTE_BYTES
                },
            )


def _entry_error(description: str, entry: dict[str, str]) -> HoldfastError:
    code, reason = entry.get("ErrorCode", ""), entry.get("ErrorMessage", "")
    text = f"the event about {description} was rejected: {code}: {reason}"
    return TransientError("notify_unavailable", text) if is_retryable(code) else PermanentError("notify_refused", text)
