"""start_backup: start the backup for a schedule's event. The execution is named after the scheduled time."""

from holdfast.backup.start_backup import start_scheduled
from holdfast.models.run import ScheduleEvent, StartedRun
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("StartBackup", ScheduleEvent)
def handler(event: ScheduleEvent, services: Services) -> StartedRun:
    return start_scheduled(services, event)
