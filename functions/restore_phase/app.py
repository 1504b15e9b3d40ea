"""Poll and advance the steps of a phase: Shutdown, Restore, RestartCluster, Finished or Rollback."""

from holdfast.models.restore import PhaseEvent, PhaseState
from holdfast.restore.execution import phase
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("Phase", PhaseEvent)
def handler(event: PhaseEvent, services: Services) -> PhaseState:
    return phase.advance(services, event.work, run_ahead=True)
