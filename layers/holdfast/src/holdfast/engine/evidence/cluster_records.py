"""Reading the records of one cluster. Only metadata is read: no snapshot and no secrets bundle."""

from collections.abc import Callable, Iterator
from itertools import takewhile
from typing import Any

from pydantic import model_validator

from holdfast.engine.catalogue.catalog import scan_objects
from holdfast.engine.drills.records import list_drills
from holdfast.engine.evidence.trail import Loader, TrailEntry, entries
from holdfast.engine.services import Services
from holdfast.errors import PermanentError, none_on
from holdfast.models.approval import Approval
from holdfast.models.audit import AcceptedException, Alert, AuditRecord, ManualRun, Removal
from holdfast.models.backup import BackupEntry
from holdfast.models.base import StoredModel
from holdfast.models.drill import DrillRecord
from holdfast.models.evidence import BackupEvidence, Period, RestoreEvidence
from holdfast.models.run import Outcome
from holdfast.planning.drills.record_key import record_key
from holdfast.planning.evidence.report import LEVELS, AuditContext, StoreRecords, TrailRecords
from holdfast.planning.naming import (
    GZIPPED_SNAPSHOT,
    SNAPSHOT,
    backup_key,
    cluster_of_run,
    parse_backup_id,
    run_key,
)
from holdfast.storage.base import LockState, ObjectReader


class _RunReport(StoredModel):
    """The `report.json` of any job. For a backup, the file contains only the outcome."""

    outcome: Outcome
    approval: Approval | None = None

    @model_validator(mode="before")
    @classmethod
    def _wrap_outcome(cls, value: Any) -> Any:
        return value if isinstance(value, dict) and "outcome" in value else {"outcome": value}


class _RestoreRequest(StoredModel):
    """The part of a restore's `plan.json` that every release can read."""

    requested_by: str = ""
    allowed: tuple[str, ...] = ()


def read_trail(trail: ObjectReader, loader: Loader, audit: AuditContext, cluster_id: str) -> TrailRecords:
    window = audit.window
    first_id, last_id = f"{window.start:%Y%m%dT%H%M%S}", f"{window.end:%Y%m%dT%H%M%S}"

    def load[R: AuditRecord](kind: type[R], wanted: Callable[[TrailEntry], bool] | None = None) -> list[R]:
        return loader.load(trail, kind, [entry.key for entry in filter(wanted, entries(trail, kind, cluster_id))])

    return TrailRecords(
        removals=load(Removal, lambda entry: entry.at in window or first_id <= entry.label < last_id),
        alerts=load(Alert, lambda entry: entry.at in window),
        manual_runs=load(ManualRun, lambda entry: entry.at in window),
        exceptions=load(AcceptedException),
    )


def read_store(services: Services, loader: Loader, audit: AuditContext, cluster_id: str) -> StoreRecords:
    reader, window = services.reader, audit.window
    existing = [entry for entry in scan_objects(reader, cluster_id) if entry.state in LEVELS]
    copies = _replica_sizes(services, loader, cluster_id)
    reports = loader.load(reader, _RunReport, _report_keys(reader, cluster_id, window))
    drills = takewhile(lambda entry: entry.requested_at >= window.start, list_drills(reader, cluster_id))
    in_window = (entry for entry in existing if entry.taken_at in window)
    return StoreRecords(
        backups=[*loader.pool.map(lambda entry: _backup_evidence(services, entry, copies), in_window)],
        runs=[each.outcome for each in reports if each.outcome.job == "backup" and each.outcome.started_at in window],
        restores=[
            _restore_evidence(reader, loader, each)
            for each in reports
            if each.outcome.job != "backup" and each.outcome.started_at in audit.period
        ],
        drills=loader.load(reader, DrillRecord, [record_key(each) for each in drills if each.requested_at in window]),
        existing=frozenset(entry.backup_id for entry in existing),
    )


def _report_keys(reader: ObjectReader, cluster_id: str, window: Period) -> Iterator[str]:
    """Yield the keys of the reports of runs that may be in the window.

    Runs started from the console or the API have no timestamp in their name, so they are always included.
    """
    for folder in reader.folders(f"{cluster_id}/runs/"):
        run_id = folder.split("/")[-2]
        if cluster_of_run(run_id) != cluster_id or parse_backup_id(run_id[len(cluster_id) + 1 :])[0] in window:
            yield run_key(cluster_id, run_id, "report.json")


def _restore_evidence(reader: ObjectReader, loader: Loader, report: _RunReport) -> RestoreEvidence:
    key = run_key(report.outcome.cluster_id, report.outcome.run_id, "plan.json")
    request = next(iter(loader.load(reader, _RestoreRequest, [key])), _RestoreRequest())
    return RestoreEvidence(
        outcome=report.outcome, requested_by=request.requested_by, approval=report.approval, overrides=request.allowed
    )


def _replica_sizes(services: Services, loader: Loader, cluster_id: str) -> dict[str, int] | None:
    """Return the size of each backup in the replica bucket, by backup id."""
    replica = services.copies(cluster_id)
    if replica is None:
        return None
    try:
        return {each.backup_id: each.size for each in scan_objects(replica, cluster_id) if each.state in LEVELS}
    except PermanentError as error:
        loader.unreadable.append(f"replica of {cluster_id}: {error.code}")
        return None


def _backup_evidence(services: Services, entry: BackupEntry, copies: dict[str, int] | None) -> BackupEvidence:
    def lock_of(name: str) -> LockState | None:
        key = backup_key(entry.cluster_id, entry.backup_id, name)
        return none_on("object_not_found", lambda: services.locks.lock_state(key))

    lock = lock_of(SNAPSHOT) or lock_of(GZIPPED_SNAPSHOT) or LockState()
    return BackupEvidence(
        backup_id=entry.backup_id,
        taken_at=entry.taken_at,
        size=entry.size,
        level=LEVELS[entry.state],
        presence="stored",
        lock_mode=lock.mode,
        locked_until=lock.until,
        held=entry.held or lock.held,
        copied=None if copies is None else copies.get(entry.backup_id) == entry.size,
    )
