"""restore_stopped: handle EventBridge's event for an execution that was aborted or timed out."""

from holdfast.models.run import Outcome, StatusChangeEvent
from holdfast.restore.outcomes import outcome
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("Stopped", StatusChangeEvent)
def handler(event: StatusChangeEvent, services: Services) -> Outcome | None:
    return outcome.stop(services, event)
