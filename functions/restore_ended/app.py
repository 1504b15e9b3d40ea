"""Ended: publish the outcome, release the lease and fail the execution with the original error."""

from holdfast.models.restore import ChangeEndedEvent, ChangeState
from holdfast.models.run import Outcome
from holdfast.restore.outcomes import outcome
from holdfast.runs.services import Services
from holdfast.runtime.handler import RunEnded, state


@state("Ended", ChangeEndedEvent)
def handler(event: ChangeEndedEvent, services: Services) -> ChangeState:
    ended = outcome.end(services, event)
    if isinstance(ended, Outcome):
        raise RunEnded(ended)
    return ended
