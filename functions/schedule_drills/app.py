"""schedule_drills: start the restore drills that are due. EventBridge invokes it every five minutes."""

from holdfast.fleet.drills.scheduler import schedule_drills
from holdfast.models.drill_schedule import DrillTick, ScheduledDrills
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("ScheduleDrills", DrillTick)
def handler(event: DrillTick, services: Services) -> ScheduledDrills:
    return schedule_drills(services, event.time, event.cluster)
