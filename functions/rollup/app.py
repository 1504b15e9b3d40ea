"""Replace the segments of a cluster's continuous log with signed roll-ups. The cluster's hourly schedule calls this."""

from holdfast.continuous.rollup import roll_up
from holdfast.models.rollup import RolledUp, RollupEvent
from holdfast.runs.services import Services
from holdfast.runtime.handler import logger, state


@state("Rollup", RollupEvent)
def handler(event: RollupEvent, services: Services) -> RolledUp:
    result = roll_up(services, event.cluster)
    if result.unsigned:
        logger.warning("segments stay unsigned: the table does not vouch for them", extra={"count": result.unsigned})
    return result
