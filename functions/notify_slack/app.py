"""notify_slack: forward notifications from the stack's SNS topic to a Slack incoming webhook."""

from holdfast.fleet.status.notices import relay_to_slack
from holdfast.models.notice import SnsEvent
from holdfast.runs.services import Services
from holdfast.runtime.handler import settings, state


@state("NotifySlack", SnsEvent)
def handler(event: SnsEvent, services: Services) -> None:
    relay_to_slack(services, event, settings().require("notify_secret"), routine=settings().notify_routine == "yes")
