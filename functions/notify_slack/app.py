"""notify_slack: forward notifications from the stack's SNS topic to a Slack incoming webhook."""

from holdfast.engine.overview.notices import relay_to_slack
from holdfast.engine.services import Services
from holdfast.handler import settings, state
from holdfast.models.notice import SnsEvent


@state("NotifySlack", SnsEvent)
def handler(event: SnsEvent, services: Services) -> None:
    relay_to_slack(services, event, settings().require("notify_secret"), routine=settings().notify_routine == "yes")
