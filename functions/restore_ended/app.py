"""Ended: publish the outcome, release the lease and fail the execution with the original error."""

from holdfast.engine.restore.outcomes import outcome
from holdfast.engine.services import Services
from holdfast.handler import RunEnded, state
from holdfast.models.restore import ChangeEndedEvent, ChangeState
from holdfast.models.run import Outcome


@state("Ended", ChangeEndedEvent)
def handler(event: ChangeEndedEvent, services: Services) -> ChangeState:
    ended = outcome.end(services, event)
    if isinstance(ended, Outcome):
        raise RunEnded(ended)
    return ended
