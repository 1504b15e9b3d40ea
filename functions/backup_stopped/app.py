"""backup_stopped: handle EventBridge's event for an execution that was aborted or timed out.

Such an execution never reaches the Failed state.
"""

from holdfast.backup import outcome
from holdfast.models.run import Outcome, StatusChangeEvent
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("Stopped", StatusChangeEvent)
def handler(event: StatusChangeEvent, services: Services) -> Outcome:
    return outcome.stop(services, event)
