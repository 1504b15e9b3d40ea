"""The backups that a run may still read, or that a restore has dropped.

A restore holds no lease while it waits for approval, or after it failed.
"""

from collections.abc import Collection, Sequence
from datetime import UTC, datetime, timedelta

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.rules.assessment import verified_entries
from holdfast.catalogue.rules.restore_history import history_prefix, parse_dropped
from holdfast.catalogue.rules.retention import age_reference_time
from holdfast.catalogue.rules.rewinds import KEPT_DAYS
from holdfast.common.naming import copied_backup, reveal_key, reveals_prefix
from holdfast.models.backup import BackupEntry
from holdfast.models.cluster import ClusterSpec
from holdfast.models.run import RunRecord
from holdfast.runs.services import Services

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


def dropped_by_restores(
    reader: ObjectReader, spec: ClusterSpec, entries: Sequence[BackupEntry], future_dated: Collection[str]
) -> dict[str, str]:
    """Return why retention keeps each backup or timeline that a restore dropped. They age like emergency backups."""
    dated = (each for each in verified_entries(entries) if each.backup_id not in future_dated)
    newest_first = sorted(dated, key=lambda each: each.backup_id, reverse=True)
    reference = age_reference_time(newest_first, KEPT_DAYS, at_least=spec.retention.keep_at_least)
    since = reference - timedelta(days=KEPT_DAYS) if reference else datetime.min.replace(tzinfo=UTC)
    stored_at = {each.key: each.modified for each in reader.list(history_prefix(spec.id))}
    return {
        name: f"has writes that the restore {run} dropped, kept for {KEPT_DAYS} days"
        for name, run in parse_dropped(spec.id, stored_at, since).items()
    }
