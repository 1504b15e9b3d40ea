"""Failed: stop the steps still running on nodes, and decide whether to roll back."""

from holdfast.engine.restore.outcomes import outcome
from holdfast.engine.services import Services
from holdfast.handler import state
from holdfast.models.restore import ChangeFailedEvent, Failure


@state("Failed", ChangeFailedEvent)
def handler(event: ChangeFailedEvent, services: Services) -> Failure:
    return outcome.decide(services, event)
