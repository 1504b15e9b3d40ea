"""The backups that a run may still read. A restore holds no lease while it waits for approval, or after it failed."""

from datetime import datetime, timedelta

from holdfast.engine.services import Services
from holdfast.models.run import RunRecord
from holdfast.planning.naming import copied_backup, reveal_key, reveals_prefix
from holdfast.storage.base import ObjectReader

# How long a run that has not succeeded keeps its backup, so that it can be resumed or planned again.
_KEPT_FOR = timedelta(days=3)
_RUNS_TO_SEARCH = 200


def backups_in_use(services: Services, cluster_id: str, now: datetime) -> dict[str, str]:
    """Return why retention must keep each such backup, by id."""
    return {
        run.backup_id: f"in use by the run {run.run_id}"
        for run in reversed(services.runs.list(cluster_id, _RUNS_TO_SEARCH))
        if run.backup_id
        and (run.job != "backup" or _is_finishing(run))
        and run.status != "succeeded"
        and now - (run.outcome.finished_at if run.outcome else run.started_at) < _KEPT_FOR
    }


def _is_finishing(run: RunRecord) -> bool:
    """A backup gives up the lease in Compare, which records no progress, so the next one can overtake it."""
    return run.outcome is None and run.progress.phase in ("Retain", "Finished")


def backups_being_copied(reader: ObjectReader, cluster_id: str, now: datetime) -> dict[str, str]:
    """Like `backups_in_use`, for restores into other clusters. Here, such a run leaves only its audit record."""
    first = reveal_key(cluster_id, now - _KEPT_FOR, "")
    recent = (copied_backup(each.key) for each in reader.list(reveals_prefix(cluster_id)) if each.key >= first)
    return {backup: "recently chosen for a restore into another cluster" for backup in recent if backup}
