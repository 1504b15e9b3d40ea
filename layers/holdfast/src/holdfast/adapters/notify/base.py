"""The contract of a notifier."""

from typing import Protocol

from holdfast.models.credentials import Webhook
from holdfast.models.deletions import DeletionNotice
from holdfast.models.freshness import FreshnessChange
from holdfast.models.run import Outcome


class Notifier(Protocol):
    def publish(self, outcome: Outcome) -> None:
        """Send one event and one message. If one fails, the other is still sent.

        Raises TransientError `notify_unavailable`, or PermanentError `notify_access_denied` or `notify_refused`. After
        a transient error, Step Functions retries the state, so receivers may see the same run_id and status twice.
        """

    def publish_freshness(self, change: FreshnessChange) -> None:
        """Send one event per changed cluster and one message for all of them. Raises the same errors as `publish`."""

    def publish_deletion(self, notice: DeletionNotice) -> None:
        """Send one message, without an event. Raises the same errors as `publish`."""

    def pass_on(self, text: str) -> None:
        """Send the text to the topic unchanged, without an event. Raises the same errors as `publish`."""


class WebhookSender(Protocol):
    def post(self, webhook: Webhook, body: bytes, headers: dict[str, str]) -> None:
        """Send one POST request; any 2xx status is a success.

        Raises TransientError `webhook_unavailable` (timeout, 429, 5xx), or PermanentError `webhook_tls` or
        `webhook_refused` (any other status, including redirects). Errors name only the URL's host.
        """
