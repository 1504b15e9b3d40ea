"""The status of the fleet, worst cluster first.

Each cluster needs a freshness check, one query for its newest runs, and one Step Functions call per unfinished run.
"""

import re
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta

from holdfast.common.schedules.firings import Cron, parse_expression
from holdfast.common.schedules.freshness import unknown_freshness
from holdfast.common.schedules.schedule import schedule_request
from holdfast.common.text.last_runs import (
    BACKUP_FAILED,
    CHANGE_FAILED,
    RUNS_OF_A_FAULT,
    explains_lateness,
)
from holdfast.errors import HoldfastError, InvalidInputError
from holdfast.fleet.registry.unfinished import find_unfinished
from holdfast.fleet.status.bundles import vanished_backup, with_lost_bundles
from holdfast.fleet.status.freshness import THREADS, LogCheck, cluster_freshness, log_check, registered_specs
from holdfast.fleet.status.run_findings import CHANGE_UNFINISHED, run_findings, runs_unknown
from holdfast.models.cluster import ClusterSpec
from holdfast.models.freshness import Freshness
from holdfast.models.plan import Finding
from holdfast.models.run import RunRecord
from holdfast.models.status import ClusterStatus, FleetStatus, RunAtWork
from holdfast.runs.following import none_if_run_unknown
from holdfast.runs.services import Services


def fleet_status(services: Services, clusters: Sequence[str] | None = None, *, bundles: bool = False) -> FleetStatus:
    """Return the status of the named clusters (default: all). With `bundles`, also list the secrets bucket.

    An error in one cluster becomes a finding of that cluster. Raises PermanentError `cluster_unknown`.
    """
    specs, unreadable = registered_specs(services, clusters)
    check_log = log_check(services, specs)
    with ThreadPoolExecutor(max_workers=THREADS) as pool:
        statuses = list(pool.map(lambda spec: cluster_status(services, spec, check_log, bundles=bundles), specs))
    statuses += [unreadable_status(name, error) for name, error in unreadable.items()]
    return FleetStatus(checked_at=services.clock(), clusters=tuple(sorted(statuses, key=severity_key)))


def unreadable_status(cluster_id: str, error: HoldfastError) -> ClusterStatus:
    """Return the status of a cluster whose spec this release cannot read."""
    return ClusterStatus.model_validate(dict(unknown_freshness(cluster_id, error)))


def cluster_status(
    services: Services, spec: ClusterSpec, check_log: LogCheck | None = None, *, bundles: bool = False
) -> ClusterStatus:
    check_log = check_log or log_check(services, [spec])
    freshness = cluster_freshness(
        services.reader, spec, services.clock(), services.copies, check_log=check_log, services=services
    )
    if bundles:
        freshness = with_lost_bundles(services, spec, freshness)
    runs, findings, records = _runs(services, spec.id)
    if bundles:
        findings += vanished_backup(services, records, freshness)
    is_failing = any(each.code == BACKUP_FAILED for each in findings)
    next_at, interval = _next_backup(spec, services.clock())
    return ClusterStatus.model_validate(
        dict(freshness)
        | {
            "findings": (*findings, *freshness.findings),
            "driver": spec.driver,
            "objects_only": spec.objects_only,
            "database_only": not (spec.objects_only or spec.transport.can_restore),
            "next_at": next_at,
            "every_s": int(interval.total_seconds()) if interval else None,
            "runs": runs,
            "is_late_by_failure": is_failing and explains_lateness(records, freshness.expected_s, services.clock()),
        }
    )


def _next_backup(spec: ClusterSpec, now: datetime) -> tuple[datetime | None, timedelta | None]:
    """Return the time of the next backup for a cron schedule, or the interval for a rate schedule."""
    try:
        schedule = schedule_request(spec)
    except InvalidInputError:  # an earlier release accepted this schedule; the freshness check reports it
        return None, None
    if schedule is None or not schedule.enabled:
        return None, None
    firings = parse_expression(schedule.expression, schedule.timezone)
    return (firings.next_firing(now), None) if isinstance(firings, Cron) else (None, firings.interval)


def _runs(services: Services, cluster_id: str) -> tuple[tuple[RunAtWork, ...], tuple[Finding, ...], list[RunRecord]]:
    """Return the runs in progress, the findings about recent runs, and those runs."""
    try:
        records = services.runs.list(cluster_id, RUNS_OF_A_FAULT)
        backups = tuple(_active_backup(record) for record in records if _is_running_backup(services, record))
        change = find_unfinished(services, records)
    except HoldfastError as error:
        return (), (runs_unknown(error),), []
    findings = run_findings(records, change, services.clock())
    if change and change.is_running:
        return (_active_run(change.record, change.status_text, change.hint), *backups), findings, records
    return backups, findings, records


def _is_running_backup(services: Services, record: RunRecord) -> bool:
    """Return whether a backup is running. A run without an outcome may have died, so its execution is checked."""
    if record.job != "backup" or record.outcome is not None:
        return False
    view = none_if_run_unknown(lambda: services.executions.view(record.run_id))
    return view is not None and view.status == "RUNNING"


def _active_backup(record: RunRecord) -> RunAtWork:
    text = f"is running ({record.progress.phase})"
    return _active_run(record, text, f"To follow it: holdfast run watch {record.run_id}")


def _active_run(record: RunRecord, text: str, hint: str) -> RunAtWork:
    return RunAtWork(
        run_id=record.run_id,
        job=record.job,
        phase=record.progress.phase,
        started_at=record.started_at,
        text=text,
        hint=hint,
    )


def severity_key(cluster: Freshness) -> tuple[int, int, str]:
    """Return a sort key that puts clusters that need a restore first, then those without a backup."""
    if cluster.lost_data or any(finding.code in (CHANGE_UNFINISHED, CHANGE_FAILED) for finding in cluster.findings):
        rank = 0
    elif cluster.state == "never":
        rank = 1
    elif cluster.needs_attention:
        rank = 2
    else:
        rank = 3 if cluster.has_warnings else 4
    # Padding the numbers puts prod-2 before prod-10.
    return rank, -cluster.missed, re.sub(r"\d+", lambda number: number[0].zfill(20), cluster.cluster_id)
