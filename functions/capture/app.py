"""Store the events of a cluster's etcd in its continuous log."""

from holdfast.continuous.scheduled_capture import ScheduledCaptures
from holdfast.models.continuous import CaptureEvent, CaptureState
from holdfast.runs.services import Services
from holdfast.runtime.handler import state

_CAPTURES = ScheduledCaptures()


@state("Capture", CaptureEvent)
def handler(event: CaptureEvent, services: Services) -> CaptureState | None:
    return _CAPTURES.run(services, event)
