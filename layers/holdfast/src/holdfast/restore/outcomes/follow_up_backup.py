"""Starting a backup after a successful restore or replacement, which all existing backups predate.

The backup is a separate execution, and its failure does not fail the restore.
"""

from holdfast.common.naming import backup_id, run_id
from holdfast.errors import HoldfastError
from holdfast.models.restore import ChangeRun, RestorePlan
from holdfast.models.run import BackupRequest
from holdfast.restore.records.journal import Journal
from holdfast.runs.services import Services


def start_backup_after(services: Services, run: ChangeRun, plan: RestorePlan | None) -> tuple[str, tuple[str, ...]]:
    """Start the backup if the plan calls for one.

    Returns the backup's run id ("" if none was started), and a warning if starting it failed.

    The restore's lease is released first, because the backup needs it. The backup's id is derived from the restore's id
    and the time of its last step, so a retry starts no second backup.
    """
    if plan is None or not plan.backup_after:
        return "", ()
    try:
        step_times = (record.at for record in Journal(services, run).records())
        backup = backup_id(max(step_times, default=run.started_at), "manual", f"after {run.run_id}")
        name = run_id(run.cluster_id, backup)
        services.leases.release(run.cluster_id, run.run_id)
        services.executions.start(name, BackupRequest(cluster=run.cluster_id, kind="manual").model_dump_json())
    except HoldfastError as error:
        return "", (f"no fresh backup was started ({error}); to take one: holdfast backup run {run.cluster_id}",)
    return name, ()
