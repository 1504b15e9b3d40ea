"""diagnose: run `holdfast member status` for callers who cannot reach the nodes. It changes nothing."""

import time

from holdfast.engine.nodes.members import inspect_registered
from holdfast.engine.services import Services
from holdfast.handler import state
from holdfast.models.members import DiagnoseEvent, MemberReport


@state("Diagnose", DiagnoseEvent)
def handler(event: DiagnoseEvent, services: Services) -> MemberReport:
    return inspect_registered(services, event.cluster, wait=lambda pending: time.sleep(pending.wait_s))
