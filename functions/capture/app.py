"""Store the events of a cluster's etcd in its continuous log."""

from holdfast.engine.continuous.scheduled_capture import ScheduledCaptures
from holdfast.engine.services import Services
from holdfast.handler import state
from holdfast.models.continuous import CaptureEvent, CaptureState

_CAPTURES = ScheduledCaptures()


@state("Capture", CaptureEvent)
def handler(event: CaptureEvent, services: Services) -> CaptureState | None:
    return _CAPTURES.run(services, event)
