"""Seal: check the stored objects and write the manifest. From this point on, the backup exists."""

from holdfast.backup import backup
from holdfast.models.run import StateEvent
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("Seal", StateEvent)
def handler(event: StateEvent, services: Services) -> None:
    backup.seal(services, event.state)
