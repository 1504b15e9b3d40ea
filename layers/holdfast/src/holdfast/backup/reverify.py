"""The Started state of a run that re-verifies an existing backup."""

from datetime import datetime

from holdfast.backup.backup import open_run, run_of_request
from holdfast.catalogue.catalog import find_backup
from holdfast.catalogue.short_ids import resolve_backup_id
from holdfast.common.timeouts import LEASE_DURATION
from holdfast.errors import PermanentError
from holdfast.models.run import BackupRequest, BackupState, Pending
from holdfast.runs.leases import lease_cluster
from holdfast.runs.services import Services


def start_verification(
    services: Services, request: BackupRequest, run_id: str, started_at: datetime, pending: Pending | None = None
) -> BackupState:
    """Open the run. Raises PermanentError `backup_unknown` or RefusedError `lease_held`."""
    del pending  # no node is queried
    run = run_of_request(request, run_id, started_at)
    spec = services.clusters.get(request.cluster)
    services.pin_storage(spec)
    backup = resolve_backup_id(services, spec.id, request.verify or run.backup_id, newest=True)
    stored = find_backup(services.reader, spec.id, backup)
    if stored is None or stored.state == "unsealed":
        raise PermanentError(
            "backup_unknown",
            f"{spec.id} has no backup {backup}",
            hint=f"List the backups: holdfast backup list {spec.id}",
        )
    spec = lease_cluster(services, spec.id, run_id, LEASE_DURATION)
    run = run.model_copy(update={"backup_id": backup, "urgent": request.urgent})
    open_run(services, run, spec, read_again=True)
    return BackupState(run=run, read_again=True, lock=spec.lock)
