"""Poll and advance the steps of a phase: Shutdown, Restore, RestartCluster, Finished or Rollback."""

from holdfast.engine.restore.execution import phase
from holdfast.engine.services import Services
from holdfast.handler import state
from holdfast.models.restore import PhaseEvent, PhaseState


@state("Phase", PhaseEvent)
def handler(event: PhaseEvent, services: Services) -> PhaseState:
    return phase.advance(services, event.work, run_ahead=True)
