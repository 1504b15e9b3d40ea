"""schedule_drills: start the restore drills that are due. EventBridge invokes it every five minutes."""

from holdfast.engine.drills.scheduler import schedule_drills
from holdfast.engine.services import Services
from holdfast.handler import state
from holdfast.models.drill_schedule import DrillTick, ScheduledDrills


@state("ScheduleDrills", DrillTick)
def handler(event: DrillTick, services: Services) -> ScheduledDrills:
    return schedule_drills(services, event.time, event.cluster)
