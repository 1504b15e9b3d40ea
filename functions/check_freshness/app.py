"""check_freshness: check every cluster's backups and report what changed since the last check."""

from holdfast.engine.overview.freshness import check_freshness, report_changes, summary
from holdfast.engine.services import Services
from holdfast.handler import settings, state, write_metrics
from holdfast.models.freshness import FreshnessEvent, FreshnessSummary
from holdfast.planning.text.metrics import freshness_metrics


@state("CheckFreshness", FreshnessEvent)
def handler(_event: FreshnessEvent, services: Services) -> FreshnessSummary:
    report = check_freshness(services, copies=True, record=True)
    # Write metrics first, so that alarms still work if publishing to the topic fails.
    write_metrics(freshness_metrics(settings().stack_name, report))
    return summary(report, notified=report_changes(services, report))
