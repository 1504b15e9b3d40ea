"""Report: after the last step, store and publish the outcome and release the lease."""

from holdfast.engine.restore.outcomes import outcome
from holdfast.engine.services import Services
from holdfast.handler import state
from holdfast.models.restore import ReportEvent
from holdfast.models.run import Outcome


@state("Report", ReportEvent)
def handler(event: ReportEvent, services: Services) -> Outcome:
    return outcome.finish(services, event.run)
