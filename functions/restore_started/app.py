"""Started: check the nodes, etcd and the backup, then plan the restore and take an emergency backup."""

from holdfast.models.restore import ChangeRequest, ChangeStartedEvent, ChangeState
from holdfast.restore import started
from holdfast.runs.services import Services
from holdfast.runtime.handler import parse, state


@state("Started", ChangeStartedEvent)
def handler(event: ChangeStartedEvent, services: Services) -> ChangeState:
    request = parse(ChangeRequest, event.execution.input)
    return started.start(services, request, event.execution.name, event.execution.started_at, event.poll)
