"""Doubles that record notifications and webhook requests."""

from holdfast.adapters.faults import FaultInjector
from holdfast.models.credentials import Webhook
from holdfast.models.deletions import DeletionNotice
from holdfast.models.freshness import FreshnessChange
from holdfast.models.run import Outcome


class MemoryNotifier(FaultInjector):
    def __init__(self) -> None:
        super().__init__()
        self.outcomes: list[Outcome] = []
        self.freshness: list[FreshnessChange] = []
        self.deletions: list[DeletionNotice] = []
        self.texts: list[str] = []

    def publish(self, outcome: Outcome) -> None:
        self._raise_injected("publish")
        self.outcomes.append(outcome)

    def publish_freshness(self, change: FreshnessChange) -> None:
        self._raise_injected("publish_freshness")
        self.freshness.append(change)

    def publish_deletion(self, notice: DeletionNotice) -> None:
        self._raise_injected("publish_deletion")
        self.deletions.append(notice)

    def pass_on(self, text: str) -> None:
        self._raise_injected("pass_on")
        self.texts.append(text)


class MemoryWebhookSender(FaultInjector):
    """Records each request in `sent` as (URL, body, headers)."""

    def __init__(self) -> None:
        super().__init__()
        self.sent: list[tuple[str, bytes, dict[str, str]]] = []

    def post(self, webhook: Webhook, body: bytes, headers: dict[str, str]) -> None:
        self._raise_injected("post")
        self.sent.append((webhook.url.get_secret_value(), body, headers))
