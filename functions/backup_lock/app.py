"""Lock: apply Object Lock to a verified backup, if the cluster's spec enables it."""

from holdfast.catalogue import locks
from holdfast.models.run import BackupState, StateEvent
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("Lock", StateEvent)
def handler(event: StateEvent, services: Services) -> BackupState:
    return locks.lock(services, event.state)
