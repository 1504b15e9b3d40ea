"""Rebuilding the catalogue's restore markers from the restore history and the runs' reports."""

from collections.abc import Sequence
from datetime import datetime, timedelta

from pydantic import ValidationError

from holdfast.adapters.storage.base import read_or_none
from holdfast.catalogue.rules.catalog_key import catalog_prefix, is_restore_key, restore_key
from holdfast.common.naming import run_key
from holdfast.models.rancher_restore import RancherPlan
from holdfast.models.restore import ChangeRun, RestorePlan, StepRecord
from holdfast.models.run import Outcome
from holdfast.restore.execution.rules.rancher_plan import requested_at, snapshot_as_backup_id
from holdfast.restore.records.history import read_history
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.lost_record import reported_success
from holdfast.restore.records.run_state import PLAN
from holdfast.runs.services import Services


def rancher_marker(plan: RancherPlan, records: Sequence[StepRecord]) -> tuple[str | None, datetime | None]:
    """Return the backup id and the time for the marker of a restore by Rancher.

    Rancher finishes a restore even if the run is interrupted, so the backups since the request may already show it.
    """
    return snapshot_as_backup_id(plan), requested_at(records)


def replaced_at(plan: RestorePlan, records: Sequence[StepRecord], finished_at: datetime) -> datetime:
    """Return the time for the marker of a restore on the nodes.

    A run may be resumed days after it replaced the data, and it did not undo the backups in between. Markers have
    whole seconds, so the time is rounded up.
    """
    names = {step.name for step in plan.steps if step.no_return}
    last = max((record.at for record in records if record.step in names), default=finished_at)
    return min(last + timedelta(seconds=1), finished_at)


def marker_time(plan: RestorePlan | None, records: Sequence[StepRecord], finished_at: datetime) -> datetime:
    """Return a time no later than the last step. The run ends after it starts a backup, which it did not undo."""
    last_step_at = max((record.at for record in records), default=finished_at)
    return replaced_at(plan, records, last_step_at) if plan else last_step_at


def rebuild_restore_markers(services: Services, cluster_id: str) -> tuple[str, ...]:
    """Write the missing marker of each restore whose report shows that it restored a backup. Return those runs."""
    markers = [info.key for info in services.reader.list(catalog_prefix(cluster_id)) if is_restore_key(info.key)]
    rebuilt = []
    for past in read_history(services.reader, cluster_id):
        outcome = reported_success(services.reader, cluster_id, past.run_id)
        if outcome is None or outcome.job != "restore":
            continue
        backup, restored_at = (outcome.backup_id, None) if outcome.backup_id else _by_rancher(services, outcome)
        if backup is None:
            continue
        first, last = (restore_key(cluster_id, backup, at) for at in (outcome.started_at, outcome.finished_at))
        if not any(first <= key <= last and key.endswith(backup) for key in markers):
            key = restore_key(cluster_id, backup, restored_at or _restored_at(services, outcome))
            services.writer.put(key, b"", content_type="text/plain")
            rebuilt.append(past.run_id)
    return tuple(rebuilt)


def _by_rancher(services: Services, outcome: Outcome) -> tuple[str | None, datetime | None]:
    """Return `rancher_marker`, or neither value if the run's plan is gone or unreadable."""
    plan = _stored_plan(services, outcome)
    return rancher_marker(plan.rancher, _records(services, outcome)) if plan and plan.rancher else (None, None)


def _stored_plan(services: Services, outcome: Outcome) -> RestorePlan | None:
    body = read_or_none(services.reader, run_key(outcome.cluster_id, outcome.run_id, PLAN))
    try:
        return RestorePlan.from_stored(body or b"")
    except ValidationError:
        return None


def _restored_at(services: Services, outcome: Outcome) -> datetime:
    return marker_time(_stored_plan(services, outcome), _records(services, outcome), outcome.finished_at)


def _records(services: Services, outcome: Outcome) -> tuple[StepRecord, ...]:
    run = ChangeRun(
        run_id=outcome.run_id,
        execution=outcome.run_id,
        cluster_id=outcome.cluster_id,
        job="restore",
        backup_id=outcome.backup_id,
        started_at=outcome.started_at,
    )
    return Journal(services, run).records()
