"""check_freshness: check every cluster's backups and report what changed since the last check."""

from holdfast.fleet.status.freshness import check_freshness, report_changes, summary
from holdfast.fleet.status.rules.metrics import freshness_metrics
from holdfast.models.freshness import FreshnessEvent, FreshnessSummary
from holdfast.runs.services import Services
from holdfast.runtime.handler import settings, state, write_metrics


@state("CheckFreshness", FreshnessEvent)
def handler(_event: FreshnessEvent, services: Services) -> FreshnessSummary:
    report = check_freshness(services, copies=True, record=True)
    # Write metrics first, so that alarms still work if publishing to the topic fails.
    write_metrics(freshness_metrics(settings().stack_name, report))
    return summary(report, notified=report_changes(services, report))
