"""Report: after the last step, store and publish the outcome and release the lease."""

from holdfast.models.restore import ReportEvent
from holdfast.models.run import Outcome
from holdfast.restore.outcomes import outcome
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("Report", ReportEvent)
def handler(event: ReportEvent, services: Services) -> Outcome:
    return outcome.finish(services, event.run)
