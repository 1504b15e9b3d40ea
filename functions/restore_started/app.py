"""Started: check the nodes, etcd and the backup, then plan the restore and take an emergency backup."""

from holdfast.engine.restore import started
from holdfast.engine.services import Services
from holdfast.handler import parse, state
from holdfast.models.restore import ChangeRequest, ChangeStartedEvent, ChangeState


@state("Started", ChangeStartedEvent)
def handler(event: ChangeStartedEvent, services: Services) -> ChangeState:
    request = parse(ChangeRequest, event.execution.input)
    return started.start(services, request, event.execution.name, event.execution.started_at, event.look)
