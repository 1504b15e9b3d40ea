"""diagnose: run `holdfast member status` for callers who cannot reach the nodes. It changes nothing."""

import time

from holdfast.engine.nodes.members import inspect_registered, limit_store_waits
from holdfast.engine.services import Services
from holdfast.handler import state
from holdfast.models.members import DiagnoseEvent, MemberReport


@state("Diagnose", DiagnoseEvent)
def handler(event: DiagnoseEvent, services: Services) -> MemberReport:
    if services.folder is None:  # a scheduler shares its services with the backups
        limit_store_waits(services, event.cluster)
    return inspect_registered(services, event.cluster, wait=lambda pending: time.sleep(pending.wait_s))
