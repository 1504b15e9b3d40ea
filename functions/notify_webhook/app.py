"""notify_webhook: forward notifications from the stack's SNS topic to a webhook, in a stable JSON format."""

from holdfast.fleet.status.notices import relay_to_webhook
from holdfast.models.notice import SnsEvent
from holdfast.runs.services import Services
from holdfast.runtime.handler import settings, state


@state("NotifyWebhook", SnsEvent)
def handler(event: SnsEvent, services: Services) -> None:
    relay_to_webhook(services, event, settings().require("notify_secret"))
