"""Finished: store and publish the outcome, and release the lease."""

from holdfast.backup import outcome
from holdfast.fleet.status.rules.metrics import backup_metrics
from holdfast.models.run import FinishedEvent, Outcome
from holdfast.runs.services import Services
from holdfast.runtime.handler import settings, state, write_metrics


@state("Finished", FinishedEvent)
def handler(event: FinishedEvent, services: Services) -> Outcome:
    result = outcome.finish(services, event.run, event.warnings)
    write_metrics(backup_metrics(settings().stack_name, result))
    return result
