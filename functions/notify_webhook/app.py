"""notify_webhook: forward notifications from the stack's SNS topic to a webhook, in a stable JSON format."""

from holdfast.engine.overview.notices import relay_to_webhook
from holdfast.engine.services import Services
from holdfast.handler import settings, state
from holdfast.models.notice import SnsEvent


@state("NotifyWebhook", SnsEvent)
def handler(event: SnsEvent, services: Services) -> None:
    relay_to_webhook(services, event, settings().require("notify_secret"))
