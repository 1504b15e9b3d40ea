"""Compare: check that the live members, and the continuous log if there is one, hold the same data as the backup."""

from holdfast.continuous.proof import compare_backup
from holdfast.fleet.status.rules.metrics import comparison_metrics
from holdfast.models.comparison import CompareEvent, CompareState
from holdfast.runs.services import Services
from holdfast.runtime.handler import logger, settings, state, work_dir, write_metrics


@state("Compare", CompareEvent)
def handler(event: CompareEvent, services: Services) -> CompareState:
    compared = compare_backup(services, event.state, work_dir())
    if compared.comparison and not event.state.comparison:
        logger.info("members compared", extra={"run": compared.run.run_id, "result": compared.comparison.result})
        write_metrics(comparison_metrics(settings().stack_name, compared.comparison, services.clock()))
    return compared
