"""Secrets: have the nodes upload their secrets bundles."""

from holdfast.backup import backup
from holdfast.models.run import BackupState, StateEvent
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("Secrets", StateEvent)
def handler(event: StateEvent, services: Services) -> BackupState:
    return backup.take_secrets(services, event.state)
