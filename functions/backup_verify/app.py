"""Verify: read the whole backup back from the bucket and compare it with its manifest."""

from holdfast.backup.verification import verify
from holdfast.models.run import PhaseEvent, Verification
from holdfast.runs.services import Services
from holdfast.runtime.handler import state, work_dir


@state("Verify", PhaseEvent)
def handler(event: PhaseEvent, services: Services) -> Verification:
    return Verification(verified=verify(services, event.run, work_dir()) is not None)
