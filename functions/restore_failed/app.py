"""Failed: stop the steps still running on nodes, and decide whether to roll back."""

from holdfast.models.restore import ChangeFailedEvent, Failure
from holdfast.restore.outcomes import outcome
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("Failed", ChangeFailedEvent)
def handler(event: ChangeFailedEvent, services: Services) -> Failure:
    return outcome.decide(services, event)
