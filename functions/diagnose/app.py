"""diagnose: run `holdfast member status` for callers who cannot reach the nodes. It changes nothing."""

import time

from holdfast.models.members import DiagnoseEvent, MemberReport
from holdfast.restore.diagnosis.members import inspect_registered, limit_store_waits
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("Diagnose", DiagnoseEvent)
def handler(event: DiagnoseEvent, services: Services) -> MemberReport:
    if services.folder is None:  # a scheduler shares its services with the backups
        limit_store_waits(services, event.cluster)
    return inspect_registered(services, event.cluster, wait=lambda pending: time.sleep(pending.wait_s))
