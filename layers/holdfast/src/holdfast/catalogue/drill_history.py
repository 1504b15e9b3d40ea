"""Read a cluster's recent drills without listing years of records."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import datetime, timedelta

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.catalog import list_backups
from holdfast.catalogue.drill_records import confirmed, entries_below, find_record, list_drills, load_record
from holdfast.catalogue.rules.drill_record_key import period_prefixes
from holdfast.catalogue.rules.drill_results import (
    OVERDUE_AFTER,
    POINT_RESULT_LASTS,
    DrillResults,
    is_overdue,
    summarize,
    with_point_results,
)
from holdfast.common.naming import parse_backup_id
from holdfast.common.schedules.freshness import CLOCK_SKEW
from holdfast.errors import HoldfastError
from holdfast.models.backup import BackupEntry
from holdfast.models.cluster import ClusterSpec
from holdfast.models.drill import DrillEntry, DrillRecord


def recent_drills(reader: ObjectReader, cluster_id: str, now: datetime, period: timedelta) -> Iterator[DrillEntry]:
    """Yield the drills of the last `period`, newest first. Listing a week takes one or two short LIST calls."""
    for prefix in period_prefixes(cluster_id, now - period, now + CLOCK_SKEW):
        yield from (each for each in entries_below(reader, cluster_id, prefix) if each.requested_at > now - period)


def drill_results(
    reader: ObjectReader,
    cluster_id: str,
    now: datetime,
    *,
    with_points: bool = False,
    backups: Iterable[BackupEntry] = (),
) -> DrillResults:
    """Summarize a cluster's drills. Older records are listed only if no recent drill passed.

    The record of each pass that counts is read, which is usually one. `with_points` adds the drills of points.
    `backups` is as for `summarize`.
    """
    period = POINT_RESULT_LASTS if with_points else OVERDUE_AFTER
    recent: Iterable[DrillEntry] = recent_drills(reader, cluster_id, now, period)
    if with_points:
        recent = list(recent)

    def drills() -> Iterator[DrillEntry]:
        yield from recent
        yield from (each for each in list_drills(reader, cluster_id) if each.requested_at <= now - period)

    results = summarize((confirmed(reader, each) for each in drills() if not each.is_of_point), backups)
    return with_point_results(results, recent) if with_points else results


def failed_drill_of(reader: ObjectReader, cluster_id: str, backup_id: str, now: datetime) -> str:
    """Return the id of the backup's last conclusive drill if that drill failed, otherwise "".

    Also returns "" if the drills cannot be listed, because that must not block a restore.
    """
    age = now - parse_backup_id(backup_id)[0]
    is_future_dated = age < -CLOCK_SKEW  # then its date sets no limit for its drills
    drills = (
        list_drills(reader, cluster_id) if is_future_dated else recent_drills(reader, cluster_id, now, age + CLOCK_SKEW)
    )
    try:
        last = next((each for each in drills if each.backup_id == backup_id and each.result != "inconclusive"), None)
    except HoldfastError:
        return ""
    return last.drill_id if last and last.result == "failed" else ""


def failed_decryption(reader: ObjectReader, cluster_id: str, now: datetime) -> DrillRecord | None:
    """If the cluster has an unresolved failure to decrypt Secrets, return the drill that failed, otherwise None.

    Raises the same errors as `load_record`.
    """
    results = drill_results(reader, cluster_id, now, backups=list_backups(reader, cluster_id))
    failure = results.newest_failure or results.older_failure
    if failure is None:
        return None
    record = load_record(reader, failure)
    return record if any((each.name, each.status) == ("decryption", "failed") for each in record.checks) else None


def failed_check(reader: ObjectReader, cluster_id: str, backup_id: str, name: str, now: datetime) -> str:
    """Return the id of the backup's last conclusive drill if that drill failed the check `name`."""
    drill_id = failed_drill_of(reader, cluster_id, backup_id, now)
    record = find_record(reader, cluster_id, drill_id) if drill_id else None
    return drill_id if record and any((each.name, each.status) == (name, "failed") for each in record.checks) else ""


def with_causes(reader: ObjectReader, spec: ClusterSpec, results: DrillResults, now: datetime) -> DrillResults:
    """Load the full record of each drill that will be reported as a finding, so that the finding can name the cause."""
    latest = results.latest
    if latest and (latest.result == "inconclusive" or is_overdue(spec, latest, now)):
        latest = record_if_readable(reader, latest)
    return replace(
        results,
        latest=latest,
        newest_failure=results.newest_failure and record_if_readable(reader, results.newest_failure),
        older_failure=results.older_failure and record_if_readable(reader, results.older_failure),
        point_failure=results.point_failure and record_if_readable(reader, results.point_failure),
        point_inconclusive=results.point_inconclusive and record_if_readable(reader, results.point_inconclusive),
    )


def record_if_readable(reader: ObjectReader, entry: DrillEntry) -> DrillEntry:
    """Return the full record. If it is unreadable, return the entry, so that the drill's result is still shown."""
    try:
        return load_record(reader, entry)
    except HoldfastError:
        return entry
