"""notify_amazon_q: reformat notifications from the stack's SNS topic and publish them to Amazon Q's topic."""

from holdfast.fleet.status.notices import relay_to_amazon_q
from holdfast.models.notice import SnsEvent
from holdfast.runs.services import Services
from holdfast.runtime.handler import settings, state


@state("NotifyAmazonQ", SnsEvent)
def handler(event: SnsEvent, services: Services) -> None:
    relay_to_amazon_q(services, event, routine=settings().notify_routine == "yes")
