"""restore_stopped: handle EventBridge's event for an execution that was aborted or timed out."""

from holdfast.engine.restore.outcomes import outcome
from holdfast.engine.services import Services
from holdfast.handler import state
from holdfast.models.run import Outcome, StatusChangeEvent


@state("Stopped", StatusChangeEvent)
def handler(event: StatusChangeEvent, services: Services) -> Outcome | None:
    return outcome.stop(services, event)
