"""Recording a run's progress in DynamoDB, at most every two seconds."""

from contextlib import suppress
from datetime import datetime, timedelta

from holdfast.common.timeouts import LEASE_DURATION
from holdfast.errors import HoldfastError
from holdfast.models.run import BackupRun, PhaseName, Progress
from holdfast.runs.run_spec import pin_run_storage
from holdfast.runs.services import Services

UPDATE_INTERVAL = timedelta(seconds=2)


def enter_phase(services: Services, run: BackupRun, phase: PhaseName) -> None:
    """Begin a phase: renew the lease, select the run's store, and record the phase.

    Raises RefusedError `lease_lost` for a run that was aborted and then redriven. Another run may be in progress by
    then, and the Retain state would mistake that run's snapshot for a leftover.
    """
    services.leases.renew(run.cluster_id, run.run_id, expires_at=services.clock() + LEASE_DURATION)
    pin_run_storage(services, run)
    services.runs.progress(run.cluster_id, run.run_id, Progress(phase=phase))


class ProgressReporter:
    """Writes progress at most once per `UPDATE_INTERVAL`.

    Table errors are ignored, so that they cannot fail a backup.
    """

    def __init__(self, services: Services, run: BackupRun, phase: PhaseName, total: int) -> None:
        self._services, self._run, self._phase, self._total = services, run, phase, total
        self._written_at: datetime | None = None

    def report(self, done: int, node_lines: dict[str, str] | None = None) -> None:
        """Record progress. `node_lines` has each node's latest progress line."""
        now = self._services.clock()
        if self._written_at is None or now - self._written_at >= UPDATE_INTERVAL:
            self._written_at = now
            progress = Progress(
                phase=self._phase, done=done, total=max(self._total, done), progress_lines=node_lines or {}
            )
            with suppress(HoldfastError):
                self._services.runs.progress(self._run.cluster_id, self._run.run_id, progress)
