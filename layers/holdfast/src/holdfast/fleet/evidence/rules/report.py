"""Build one cluster's part of an evidence report from its records."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from statistics import median
from typing import Any

from holdfast.catalogue.rules.drill_results import failed_drills
from holdfast.common.naming import parse_backup_id
from holdfast.common.schedules.firings import Cron
from holdfast.fleet.evidence.rules.history import History
from holdfast.fleet.evidence.rules.log import LogRecords, log_evidence
from holdfast.fleet.evidence.rules.population import Population, attempts_of, coverage, verified_by_run
from holdfast.models.audit import AcceptedException, Alert, ManualRun, Removal
from holdfast.models.backup import State
from holdfast.models.drill import DrillLevel, DrillRecord
from holdfast.models.drill_schedule import DrillSpec
from holdfast.models.evidence import (
    BackupEvidence,
    BackupLevel,
    ClusterEvidence,
    Encryption,
    InstallationFacts,
    LogEvidence,
    Period,
    RestoreEvidence,
    RestoreTimes,
    Reveal,
)
from holdfast.models.run import Outcome

# Also read records this far before and after the period, because a backup that was missed on the last day may be made
# up the next day.
MARGIN = timedelta(days=2)
LEVELS: dict[State, BackupLevel] = {"sealed": "stored", "verified": "verified", "damaged": "damaged"}


@dataclass(frozen=True)
class StoreRecords:
    """Records from the cluster's store. `backups` lists only backups that still exist."""

    backups: Sequence[BackupEvidence] = ()
    runs: Sequence[Outcome] = ()
    restores: Sequence[RestoreEvidence] = ()
    drills: Sequence[DrillRecord] = ()
    existing: frozenset[str] = frozenset()  # the ids of all stored backups, including those outside the period
    reveals: Sequence[Reveal] = ()
    misdated: frozenset[str] = frozenset()  # the ids of runs whose report reached the store before the time in it
    log: LogRecords = field(default_factory=LogRecords)
    imported: frozenset[str] = frozenset()  # the ids of stored imports, which cover no firing and need no proof


@dataclass(frozen=True)
class TrailRecords:
    """Records from the audit trail, oldest first."""

    removals: Sequence[Removal]
    alerts: Sequence[Alert]
    manual_runs: Sequence[ManualRun]
    exceptions: Sequence[AcceptedException]


@dataclass(frozen=True)
class AuditContext:
    """The inputs that are shared by all clusters in a report."""

    period: Period
    history: History
    installation: InstallationFacts
    now: datetime

    @property
    def window(self) -> Period:
        return Period(start=self.period.start - MARGIN, end=self.period.end + MARGIN)


def cluster_evidence(audit: AuditContext, cluster_id: str, store: StoreRecords, trail: TrailRecords) -> ClusterEvidence:
    period, history = audit.period, audit.history
    settings, schedules = history.last_settings(cluster_id, period.end), history.schedules(cluster_id, period)
    removals = [each for each in trail.removals if each.backup_id not in store.existing]
    backups = [*_backups(store, removals, history)]
    imported = store.imported | {run.backup_id for run in store.runs if run.imported}
    own_backups = [each for each in backups if each.backup_id not in imported]
    own_runs = [run for run in store.runs if not (run.imported or run.backup_id in imported)]
    started_by = {each.run_id: each.by for each in trail.manual_runs}
    attempts = attempts_of(own_runs, own_backups, started_by, misdated=store.misdated)
    expected = tuple(Population(attempts, trail.alerts, trail.exceptions).expected(schedules, period, audit.now))
    drills = sorted((each for each in store.drills if each.requested_at in period), key=lambda each: each.drill_id)
    failed = (run for run in store.runs if run.error and run.started_at in period)
    registered_at, removed_at, unknown_until = _registration(audit, cluster_id)
    return ClusterEvidence(
        cluster_id=cluster_id,
        distribution=settings.get("driver", ""),
        registered_at=registered_at,
        removed_at=removed_at,
        unknown_until=unknown_until,
        schedules=schedules,
        backed_up=any(each.is_verified and each.taken_at in period for each in own_backups),
        coverage=coverage(expected),
        expected=expected,
        backups=tuple(each for each in backups if each.taken_at in period),
        failed_runs=tuple(sorted(failed, key=lambda run: run.started_at)),
        drills=tuple(drills),
        restore_times=_restore_times(drills),
        restore_target_seconds=settings.get("drill", {}).get("target_seconds"),
        next_drill_due=None if removed_at else _next_drill(settings, audit.installation, period.end),
        encryption=_encryption(settings.get("storage", audit.installation.storage), audit.installation),
        removals=tuple(each for each in removals if each.at in period),
        restores=tuple(sorted(store.restores, key=lambda each: each.outcome.started_at)),
        exceptions=tuple(each for each in trail.exceptions if each.start < period.end and each.end > period.start),
        reveals=tuple(sorted(store.reveals, key=lambda each: each.at)),
        unregistered=tuple(history.unregistered(cluster_id, period)),
        log=_log(audit, cluster_id, store.log, own_backups, trail.alerts),
    )


def _log(
    audit: AuditContext,
    cluster_id: str,
    records: LogRecords,
    backups: Sequence[BackupEvidence],
    alerts: Sequence[Alert],
) -> LogEvidence | None:
    log = log_evidence(audit.history.logged(cluster_id, audit.period.end), records, audit.period, audit.now)
    if log is None:
        return None
    compared = {proof.backup_id for proof in records.proofs}
    due = (each for each in backups if each.is_verified and any(each.taken_at in period for period in log.enabled))
    return log.model_copy(
        update={
            "without_proof": tuple(each.backup_id for each in due if each.backup_id not in compared),
            "lag_alerts": tuple(each.at for each in alerts if each.at in audit.period and "log_lagging" in each.codes),
        }
    )


def in_scope(cluster: ClusterEvidence) -> bool:
    """Return whether the cluster was registered in the period, or has other records from that period."""
    records = (cluster.backups, cluster.failed_runs, cluster.restores, cluster.drills, cluster.reveals)
    return bool(cluster.schedules or cluster.unregistered or any(records))


def _registration(audit: AuditContext, cluster_id: str) -> tuple[datetime | None, datetime | None, datetime | None]:
    """Return (registered_at, removed_at, unknown_until). The cluster's schedule is unknown before `unknown_until`."""
    records, period = audit.history.records(cluster_id), audit.period
    if not records:
        return None, None, period.end
    first, last = records[0], audit.history.at(cluster_id, period.end)
    removed_at = last.at if last and last.settings is None else None
    if first.created:
        return first.at, removed_at, None
    return None, removed_at, min(first.at, period.end) if first.at > period.start else None


def _backups(store: StoreRecords, removals: Sequence[Removal], history: History) -> Iterator[BackupEvidence]:
    """Yield every known backup, oldest first. Stored backups take precedence over removal records and run reports."""
    known = {
        each.backup_id: each
        for each in (*_backups_from_runs(store.runs), *_backups_from_removals(removals), *store.backups)
    }
    proven = _proven_levels(store.drills)
    failed = failed_drills(sorted(store.drills, key=lambda each: each.drill_id, reverse=True))
    sizes = {run.backup_id: run.figures.size for run in store.runs if run.figures}
    unlisted = {run.backup_id: run.unlisted for run in store.runs if run.unlisted}
    started = {run.backup_id: run.started_at for run in store.runs if run.figures}
    for backup_id, backup in sorted(known.items()):
        level = proven.get(backup_id, backup.level) if backup.is_verified else backup.level
        is_resized = backup.presence == "stored" and backup.size != sizes.get(backup_id, backup.size)
        yield backup.model_copy(
            update={
                "level": "damaged" if is_resized else level,
                "unlisted": unlisted.get(backup_id, ""),
                "failed_drill": failed.get(backup_id, ""),
                "before_records": backup.presence == "unaccounted" and not history.predates(started[backup_id]),
            }
        )


def _proven_levels(drills: Sequence[DrillRecord]) -> dict[str | None, DrillLevel]:
    """Return the highest drill level that each backup has passed since it last failed a drill."""
    levels: dict[str | None, DrillLevel] = {}
    for drill in sorted(drills, key=lambda each: each.drill_id):
        if drill.result == "failed":
            levels.pop(drill.backup_id, None)
        elif drill.result == "passed" and levels.get(drill.backup_id) != "served":
            levels[drill.backup_id] = drill.level
    return levels


def _backups_from_runs(runs: Sequence[Outcome]) -> Iterator[BackupEvidence]:
    for run in runs:
        if run.backup_id and run.figures:
            yield BackupEvidence(
                backup_id=run.backup_id,
                taken_at=parse_backup_id(run.backup_id)[0],
                size=run.figures.size,
                level="verified" if verified_by_run(run) else "stored",
                presence="unaccounted",
            )


def _backups_from_removals(removals: Sequence[Removal]) -> Iterator[BackupEvidence]:
    # Prefer a backup's first removal record, because a retry lists only what the first attempt left behind. Later
    # entries win in the caller, so yield the newest first.
    for removal in reversed(removals):
        if removal.state in LEVELS:
            yield BackupEvidence(
                backup_id=removal.backup_id,
                taken_at=parse_backup_id(removal.backup_id)[0],
                size=removal.size,
                level=LEVELS[removal.state],
                presence="removed",
                lock_mode=removal.lock_mode,
                locked_until=removal.locked_until,
            )


def _restore_times(drills: Sequence[DrillRecord]) -> RestoreTimes | None:
    times = [each.restore_seconds for each in drills if each.result == "passed" and each.restore_seconds is not None]
    return RestoreTimes(best=min(times), median=median(times), worst=max(times)) if times else None


def _next_drill(settings: Mapping[str, Any], installation: InstallationFacts, after: datetime) -> datetime | None:
    """Return the next nightly drill, or None if drills are not scheduled, or drills or backups are paused."""
    drill, schedule = settings.get("drill", {}), settings.get("schedule", {})
    if not settings or installation.scheduled_drills == "no" or drill.get("paused") or schedule.get("paused"):
        return None
    hour = str(drill.get("hour", DrillSpec().hour))
    return Cron(("0", hour, "*", "*", "?", "*"), schedule.get("timezone", "UTC")).next_firing(after)


def _encryption(storage: Mapping[str, Any], installation: InstallationFacts) -> Encryption:
    if "bucket" not in storage:
        return Encryption(snapshots=installation.snapshots_key_arn, secrets=installation.secrets_key_arn)
    spec = storage.get("encryption", {})

    def describe(key: str, bucket: str) -> str:
        name = storage.get(bucket) or storage["bucket"]
        fallback = "managed by the store" if "kind" in spec else f"default of bucket {name}, not checked"
        return str(spec.get(key, fallback))

    return Encryption(snapshots=describe("key", "bucket"), secrets=describe("secrets_key", "secrets_bucket"))
