"""Failed: clean up after an error in any state, publish the outcome and release the lease."""

from holdfast.backup import outcome
from holdfast.models.run import FailedEvent, Outcome
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("Failed", FailedEvent)
def handler(event: FailedEvent, services: Services) -> Outcome:
    return outcome.fail(services, event)
