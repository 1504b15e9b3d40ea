"""Notifications that wait in a data folder's SQLite file until `holdfast scheduler` delivers them."""

import time
import uuid
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from holdfast.adapters.notify.topic import TopicNotifier
from holdfast.adapters.sqlite import Database
from holdfast.models.notice import SnsAttribute, SnsMessage

_RETRY_S = 60


class Delivery(NamedTuple):
    id: int
    secret: str
    message: SnsMessage
    age_s: float


class Outbox(TopicNotifier):
    """A Notifier that keeps each message once for each of the `receivers`, which are names of secrets."""

    def __init__(self, database: Database, receivers: Callable[[], Sequence[str]]) -> None:
        self._database, self._receivers = database, receivers

    def pass_on(self, text: str) -> None:
        self._send_message("a message", "", text)

    def publish_copy(self, subject: str, text: str) -> None:
        """Send a message about the folder's encrypted copy."""
        self._send_message("the message about the copy", subject, text, audience="people", status="copy")

    def _send_events(self, description: str, detail_type: str, details: Sequence[tuple[str, datetime]]) -> None:
        """Do nothing: without EventBridge, programs get the same outcomes through the webhook."""

    def _send_message(self, description: str, subject: str, text: str, **attributes: str) -> None:  # noqa: ARG002
        now = datetime.now(UTC)
        message = SnsMessage(
            MessageId=str(uuid.uuid4()),
            Timestamp=now.isoformat(timespec="milliseconds").replace("+00:00", "Z"),
            Subject=subject or None,
            Message=text,
            MessageAttributes={name: SnsAttribute(Type="String", Value=value) for name, value in attributes.items()},
        )
        for secret in self._receivers():
            values = secret, message.model_dump_json(), now.timestamp()
            self._database.change("INSERT INTO outbox VALUES (NULL, ?, ?, ?, 0)", *values)

    def is_empty(self) -> bool:
        return self._database.row("SELECT 1 FROM outbox LIMIT 1") is None

    def take(self, secret: str) -> Delivery | None:
        """Return a receiver's oldest message if it is due. Unless it is removed, it is due again in a minute."""
        now = time.time()
        row = self._database.row("SELECT * FROM outbox WHERE secret = ? ORDER BY id LIMIT 1", secret)
        claim = "UPDATE outbox SET due_at = ? WHERE id = ? AND due_at <= ?"
        if row is None or not self._database.change(claim, now + _RETRY_S, row["id"], now):
            return None
        return Delivery(row["id"], secret, SnsMessage.model_validate_json(row["message"]), now - row["created_at"])

    def remove(self, delivery: Delivery) -> None:
        self._database.change("DELETE FROM outbox WHERE id = ?", delivery.id)
