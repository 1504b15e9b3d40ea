"""Verify: read the whole backup back from the bucket and compare it with its manifest."""

from holdfast.engine.backups.verification import verify
from holdfast.engine.services import Services
from holdfast.handler import state, work_dir
from holdfast.models.run import PhaseEvent, Verification


@state("Verify", PhaseEvent)
def handler(event: PhaseEvent, services: Services) -> Verification:
    return Verification(verified=verify(services, event.run, work_dir()) is not None)
