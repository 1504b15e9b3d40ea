"""Retain: apply the cluster's retention policy, after a backup or on an API request."""

from holdfast.catalogue.retention import apply_on_request, retain
from holdfast.models.retain import Applied, RetainEvent
from holdfast.runs.services import Services
from holdfast.runtime.handler import logger, state


@state("Retain", RetainEvent)
def handler(event: RetainEvent, services: Services) -> Applied | None:
    if event.request:
        logger.append_keys(caller=event.request.by)
        applied = apply_on_request(services, event.request)
        logger.info(
            "backups were removed on request", extra={"cluster": applied.cluster_id, "removed": applied.removed}
        )
        return applied
    if event.run:
        retain(services, event.run)
    return None
