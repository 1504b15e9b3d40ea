"""notify_amazon_q: reformat notifications from the stack's SNS topic and publish them to Amazon Q's topic."""

from holdfast.engine.overview.notices import relay_to_amazon_q
from holdfast.engine.services import Services
from holdfast.handler import settings, state
from holdfast.models.notice import SnsEvent


@state("NotifyAmazonQ", SnsEvent)
def handler(event: SnsEvent, services: Services) -> None:
    relay_to_amazon_q(services, event, routine=settings().notify_routine == "yes")
