"""Reading the records of one cluster. Only metadata is read: no snapshot and no secrets bundle."""

from bisect import bisect_right
from collections.abc import Callable, Collection, Iterator, Sequence
from datetime import datetime
from itertools import takewhile
from typing import Any

from pydantic import model_validator

from holdfast.adapters.storage.base import LockState, ObjectReader
from holdfast.catalogue.catalog import scan_objects
from holdfast.catalogue.drill_records import list_drills, load_record
from holdfast.common.naming import (
    GZIPPED_SNAPSHOT,
    SNAPSHOT,
    VERIFIED,
    backup_key,
    cluster_of_run,
    parse_backup_id,
    reveal_key,
    run_key,
)
from holdfast.common.schedules.freshness import CLOCK_SKEW
from holdfast.continuous.rules.proof import proof_key, proofs_prefix
from holdfast.continuous.status import read_survey
from holdfast.continuous.timeline import trust_in
from holdfast.errors import PermanentError, none_on
from holdfast.fleet.evidence.rules.log import LogRecords
from holdfast.fleet.evidence.rules.population import verified_by_run
from holdfast.fleet.evidence.rules.report import LEVELS, AuditContext, StoreRecords, TrailRecords
from holdfast.models.approval import Approval
from holdfast.models.audit import AcceptedException, Alert, AuditRecord, ManualRun, Removal
from holdfast.models.backup import BackupEntry
from holdfast.models.base import StoredModel, Utc
from holdfast.models.drill import DrillEntry, DrillRecord
from holdfast.models.evidence import BackupEvidence, Period, RestoreEvidence, Reveal
from holdfast.models.log_status import LogProof
from holdfast.models.object_restore import ObjectRequest
from holdfast.models.rancher_restore import RancherRequest
from holdfast.models.run import Outcome
from holdfast.objects.rules.summary import cli_arguments
from holdfast.restore.execution.rules.rancher_plan import rancher_arguments
from holdfast.runs.audit.trail import Loader, TrailEntry, entries
from holdfast.runs.services import Services

_REPORT = "report.json"


class _RunReport(StoredModel):
    """The `report.json` of any job. For a backup, the file contains only the outcome."""

    outcome: Outcome
    approval: Approval | None = None

    @model_validator(mode="before")
    @classmethod
    def _wrap_outcome(cls, value: Any) -> Any:
        return value if isinstance(value, dict) and "outcome" in value else {"outcome": value}


class _ObjectPlan(StoredModel):
    request: ObjectRequest


class _RancherPlan(StoredModel):
    request: RancherRequest


class _Verification(StoredModel):
    backup_id: str
    verified_at: Utc


class _RestoreRequest(StoredModel):
    """The part of a restore's `plan.json` that every release can read."""

    requested_by: str = ""
    allowed: tuple[str, ...] = ()
    objects: _ObjectPlan | None = None
    rancher: _RancherPlan | None = None

    @property
    def selection(self) -> str:
        if self.rancher:
            return rancher_arguments(self.rancher.request)
        if self.objects is None:
            return ""
        source = self.objects.request.from_cluster
        return cli_arguments(self.objects.request) + (f", from cluster {source}" if source else "")


def read_trail(
    trail: ObjectReader, loader: Loader, audit: AuditContext, cluster_id: str, backups: Collection[str | None] = ()
) -> TrailRecords:
    """Read the records of the window, and the removals of `backups` whenever they happened."""
    window = audit.window
    first_id, last_id = f"{window.start:%Y%m%dT%H%M%S}", f"{window.end:%Y%m%dT%H%M%S}"

    def load[R: AuditRecord](kind: type[R], wanted: Callable[[TrailEntry], bool] | None = None) -> list[R]:
        return loader.load(trail, kind, [entry.key for entry in filter(wanted, entries(trail, kind, cluster_id))])

    return TrailRecords(
        removals=load(
            Removal, lambda entry: entry.at in window or first_id <= entry.label < last_id or entry.label in backups
        ),
        alerts=load(Alert, lambda entry: entry.at in window),
        manual_runs=load(ManualRun, lambda entry: entry.at in window),
        exceptions=load(AcceptedException),
    )


def _load_drills(services: Services, loader: Loader, entries: list[DrillEntry]) -> list[DrillRecord]:
    """Return the drills' records. One that is malformed or has a false signature is reported as unreadable."""

    def load(entry: DrillEntry) -> DrillRecord | None:
        return none_on("drill_record_unreadable", lambda: load_record(services.reader, entry, services.signing))

    records = list(loader.pool.map(load, entries))
    invalid = (entry for entry, record in zip(entries, records, strict=True) if record is None)
    loader.unreadable += (f"drill {each.drill_id} of {each.cluster_id}: invalid record" for each in invalid)
    return [record for record in records if record]


def read_store(services: Services, loader: Loader, audit: AuditContext, cluster_id: str) -> StoreRecords:
    reader, window = services.reader, audit.window
    existing = [entry for entry in scan_objects(reader, cluster_id) if entry.state in LEVELS]
    copies = _replica_sizes(services, loader, cluster_id)
    uploaded = dict(_report_keys(reader, cluster_id, window))
    reports = loader.load(reader, _RunReport, uploaded)
    runs = [each.outcome for each in reports if each.outcome.job == "backup" and each.outcome.started_at in window]
    runs = [each for each in runs if not each.is_merge]
    drills = takewhile(lambda entry: entry.requested_at >= window.start, list_drills(reader, cluster_id))
    of_runs = {run.backup_id for run in runs}  # an adopted snapshot may be older than the window
    in_window = [entry for entry in existing if entry.taken_at in window or entry.backup_id in of_runs]
    verified_at = _verification_times(reader, loader, in_window, runs)
    backups = loader.pool.map(lambda entry: _backup_evidence(services, entry, copies), in_window)
    return StoreRecords(
        backups=[each.model_copy(update={"verified_at": verified_at.get(each.backup_id)}) for each in backups],
        runs=runs,
        restores=[
            _restore_evidence(reader, loader, each)
            for each in reports
            if each.outcome.job != "backup" and each.outcome.started_at in audit.period
        ],
        drills=_load_drills(services, loader, [each for each in drills if each.requested_at in window]),
        existing=frozenset(entry.backup_id for entry in existing),
        reveals=[
            each
            for each in loader.load(reader, Reveal, _reveal_keys(reader, cluster_id, window))
            if each.at in audit.period
        ],
        misdated=frozenset(
            run.run_id
            for run in runs
            if run.finished_at - CLOCK_SKEW > uploaded.get(run_key(cluster_id, run.run_id, _REPORT), run.finished_at)
        ),
        log=_read_log(services, loader, audit, cluster_id),
        imported=frozenset(entry.backup_id for entry in existing if entry.imported_at),
    )


def _read_log(services: Services, loader: Loader, audit: AuditContext, cluster_id: str) -> LogRecords:
    """Read the proofs of the window and the first one after it, whose survey may be the only one of the last days."""
    if not any(each.end > audit.period.start for each in audit.history.logged(cluster_id, audit.period.end)):
        return LogRecords()
    first, last = (
        proof_key(cluster_id, f"{moment:%Y%m%dT%H%M%S}") for moment in (audit.window.start, audit.window.end)
    )
    reader = services.reader
    keys = [info.key for info in reader.list(proofs_prefix(cluster_id)) if info.key >= first]
    proofs = loader.load(reader, LogProof, keys[: bisect_right(keys, last) + 1])
    return LogRecords(proofs, read_survey(reader, cluster_id, audit.now, trust_in(services, cluster_id)))


def _verification_times(
    reader: ObjectReader, loader: Loader, backups: Sequence[BackupEntry], runs: Sequence[Outcome]
) -> dict[str, datetime]:
    """Return when each backup was first verified, unless its run's report shows that."""
    known = {run.backup_id for run in runs if verified_by_run(run)}
    keys = (backup_key(each.cluster_id, each.backup_id, VERIFIED) for each in backups if each.backup_id not in known)
    return {each.backup_id: each.verified_at for each in loader.load(reader, _Verification, keys)}


def _reveal_keys(reader: ObjectReader, cluster_id: str, window: Period) -> Iterator[str]:
    first, last = (reveal_key(cluster_id, moment, "") for moment in (window.start, window.end))
    return (info.key for info in reader.list(f"{cluster_id}/reveals/") if first <= info.key < last)


def _report_keys(reader: ObjectReader, cluster_id: str, window: Period) -> Iterator[tuple[str, datetime]]:
    """Yield the keys and upload times of the reports of runs that may be in the window.

    Runs started from the console or the API have no timestamp in their name, so they are always included.
    """
    for info in reader.list(f"{cluster_id}/runs/"):
        run_id = info.key.split("/")[2]
        if info.key != run_key(cluster_id, run_id, _REPORT):
            continue
        if cluster_of_run(run_id) != cluster_id or parse_backup_id(run_id[len(cluster_id) + 1 :])[0] in window:
            yield info.key, info.modified


def _restore_evidence(reader: ObjectReader, loader: Loader, report: _RunReport) -> RestoreEvidence:
    key = run_key(report.outcome.cluster_id, report.outcome.run_id, "plan.json")
    request = next(iter(loader.load(reader, _RestoreRequest, [key])), _RestoreRequest())
    return RestoreEvidence(
        outcome=report.outcome,
        requested_by=request.requested_by,
        approval=report.approval,
        overrides=request.allowed,
        selection=request.selection,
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
