"""Reading what catalogue/rules/assessment.py needs to judge a cluster's backups.

The catalogue may be wrong or lost. Backups that it omits are described from their own files, and the backup that
`latest` stands for is checked against its objects.
"""

from collections.abc import Collection, Sequence
from datetime import datetime

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.assessment_facts import checked_assessments, find_future_dated
from holdfast.catalogue.catalog import (
    MAX_SPOT_CHECKS,
    find_backup,
    list_backups,
    newest_verified,
    scan_objects,
    stored_backup_ids,
)
from holdfast.catalogue.listing import with_failed_drills
from holdfast.catalogue.rules.assessment import BackupAssessment, Latest, assess_backups, choose_latest, is_restorable
from holdfast.catalogue.rules.backup_doubts import ASSESSMENT_UNKNOWN, doubt_warnings, passed_over_findings
from holdfast.common.naming import parse_backup_id
from holdfast.errors import HoldfastError
from holdfast.models.backup import BackupEntry
from holdfast.models.plan import Finding, warn
from holdfast.runs.choices import log_choice


def find_latest(reader: ObjectReader, cluster_id: str, now: datetime) -> Latest:
    """Return the backup that `latest` stands for, and the newer ones that it passes over."""
    latest = choose_latest(read_assessments(reader, cluster_id, now))
    log_choice(f"{cluster_id}: latest", latest.reasons())
    return latest


def find_newest(reader: ObjectReader, cluster_id: str, now: datetime) -> str | None:
    """Return the id of the verified backup that was taken last, whatever it holds."""
    newest = newest_verified(reader, cluster_id)
    if newest is None or parse_backup_id(newest)[0] <= now:
        return newest
    ranked = read_assessments(reader, cluster_id, now, drills=False)
    return next((each.backup_id for each in ranked if each.is_usable and not each.has("future_dated")), newest)


def assessment_findings(reader: ObjectReader, cluster_id: str, backup: str, now: datetime) -> tuple[Finding, ...]:
    """Return a backup's doubts for a plan and, if it is `latest`, the newer ones. An error never blocks a restore."""
    try:
        ranked = read_assessments(reader, cluster_id, now)
    except HoldfastError as error:
        text = f"{backup} could not be compared with the other backups: {error.message}"
        return (warn(ASSESSMENT_UNKNOWN, text, error.hint),)
    latest = choose_latest(ranked)
    newer = latest.passed_over if latest.chosen and latest.chosen.backup_id == backup else ()
    doubts = (finding for each in ranked if each.backup_id == backup for finding in doubt_warnings(each))
    return (*doubts, *passed_over_findings(newer))


def read_assessments(
    reader: ObjectReader,
    cluster_id: str,
    now: datetime,
    *,
    drills: bool = True,
    scanned: Sequence[BackupEntry] | None = None,
) -> tuple[BackupAssessment, ...]:
    """Return the assessments of a cluster's backups, newest first, without merged backups.

    Makes two LIST calls per 1,000 backups and one for the objects of `latest`, plus those of `with_failed_drills`.
    With `scanned`, the result of `scan_objects`, every backup that has lost objects counts as damaged.
    Without `drills`, the result must not choose what is restored.
    """
    listed = list_backups(reader, cluster_id)
    if scanned is not None:
        sizes = {each.backup_id: each.size for each in scanned if is_restorable(each.state)}
        listed = [
            each if sizes.get(each.backup_id) == each.size else each.model_copy(update={"state": "damaged"})
            for each in listed
        ]
    omitted = omitted_entries(reader, cluster_id, {entry.backup_id for entry in listed})
    entries = with_failed_drills(reader, [*listed, *omitted]) if drills else [*listed, *omitted]
    return checked_assessments(reader, entries, now, omitted={entry.backup_id for entry in omitted})


def all_entries(reader: ObjectReader, cluster_id: str) -> list[BackupEntry]:
    """Return the catalogue's entries and the backups that it omits, newest first, using only LIST calls."""
    listed = list_backups(reader, cluster_id)
    omitted = omitted_entries(reader, cluster_id, {entry.backup_id for entry in listed})
    return sorted((*listed, *omitted), key=lambda entry: entry.backup_id, reverse=True)


def omitted_entries(reader: ObjectReader, cluster_id: str, listed: Collection[str]) -> list[BackupEntry]:
    """Return the backups that have objects, but are not among the ids that the catalogue has `listed`."""
    omitted = stored_backup_ids(reader, cluster_id).difference(listed)
    if len(omitted) > MAX_SPOT_CHECKS:
        return [entry for entry in scan_objects(reader, cluster_id) if entry.backup_id in omitted]
    return [entry for backup in omitted if (entry := find_backup(reader, cluster_id, backup))]


def assessments_of(reader: ObjectReader, entries: Sequence[BackupEntry], now: datetime) -> tuple[BackupAssessment, ...]:
    """Return the assessments of entries that the caller has listed. Makes no call unless one is dated after `now`."""
    return assess_backups(entries, future_dated=find_future_dated(reader, entries, now), now=now)
