"""The facts behind a backup's assessment that the catalogue lacks or may have wrong."""

from collections.abc import Collection, Sequence
from datetime import datetime

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.catalog import MAX_SPOT_CHECKS
from holdfast.catalogue.catalog_index import described_entry
from holdfast.catalogue.retention_facts import current_entries
from holdfast.catalogue.rules.assessment import BackupAssessment, assess_backups, choose_latest, verified_entries
from holdfast.catalogue.rules.rewinds import find_rewinds
from holdfast.catalogue.rules.wrong_dates import overtaken_backups
from holdfast.common.naming import backup_prefix, backups_prefix, split_backup_key
from holdfast.common.schedules.freshness import CLOCK_SKEW
from holdfast.models.backup import BackupEntry

# The most uncatalogued backups that are described from their files, with two GETs each. Older ones are unknown.
MAX_DESCRIBED = 50
# The most backups whose upload times are listed individually. Beyond that, all objects are listed.
_MAX_DATES_CHECKED = 50


def checked_assessments(
    reader: ObjectReader, entries: Sequence[BackupEntry], now: datetime, *, omitted: Collection[str] = ()
) -> tuple[BackupAssessment, ...]:
    """Return the assessments, after comparing the entries that decide `latest` with their objects.

    `omitted` has the ids of the entries that come from the objects, because the catalogue omits them.
    """
    entries, unknown = describe_omitted(reader, entries, omitted)
    future_dated = find_future_dated(reader, entries, now)
    checked = set(omitted)
    while True:
        ranked = assess_backups(entries, future_dated=future_dated, unknown=unknown, now=now)
        due = [entry for entry in _relied_on(ranked) if entry.backup_id not in checked]
        if due and len(checked) > len(omitted) + 2 * MAX_SPOT_CHECKS:  # much is wrong, so check all that remain
            due = [entry for entry in entries if entry.backup_id not in checked]
        checked.update(entry.backup_id for entry in due)
        pairs = zip(due, current_entries(reader, due), strict=True)
        changed = {after.backup_id: after for before, after in pairs if after != before}
        if not changed:
            return ranked
        entries, unread = describe_omitted(reader, [changed.get(each.backup_id, each) for each in entries], changed)
        unknown |= unread


def _relied_on(ranked: Sequence[BackupAssessment]) -> list[BackupEntry]:
    """Return the entries on which the choice depends.

    A killed verification may not have updated the catalogue. Even if its backup is older than the chosen one, it may be
    the better choice, or the only one that shows a loss of data.
    """
    latest = choose_latest(ranked)
    unusable = [each.entry for each in latest.passed_over if not each.is_usable][:MAX_SPOT_CHECKS]
    if latest.chosen is None:
        return unusable
    chosen = latest.chosen.entry
    older = [each.entry for each in ranked if each.entry.state == "sealed" and each.backup_id < chosen.backup_id]
    return [*unusable, chosen, *older[:MAX_SPOT_CHECKS]]


def describe_omitted(
    reader: ObjectReader, entries: Sequence[BackupEntry], omitted: Collection[str]
) -> tuple[list[BackupEntry], set[str]]:
    """Complete the entries of the verified backups that the catalogue omits. Also return the ids left unknown."""
    due = [entry for entry in verified_entries(entries) if entry.backup_id in omitted]
    due.sort(key=lambda entry: entry.backup_id, reverse=True)
    described = {each.backup_id: each for entry in due[:MAX_DESCRIBED] if (each := described_entry(reader, entry))}
    unknown = {entry.backup_id for entry in due} - described.keys()
    return [described.get(entry.backup_id, entry) for entry in entries], unknown


def find_future_dated(reader: ObjectReader, entries: Sequence[BackupEntry], now: datetime) -> set[str]:
    """Return the ids of the backups that are dated later than `now`, and than their own upload.

    Either clock may be the wrong one, so both must agree. Once the date has passed, a revision below that of the
    preceding backup takes the place of `now`, and so does a later backup with an earlier date.
    """
    found = _dated_after_now(reader, entries, now) | {entry.backup_id for entry in entries if entry.uploaded_at}
    found |= overtaken_backups(entries, now + CLOCK_SKEW)
    checked: set[str] = set()
    while due := [each.after for each in find_rewinds(entries, found) if each.after.backup_id not in checked]:
        checked.update(entry.backup_id for entry in due)
        found.update(entry.backup_id for entry in due if is_dated_after_upload(reader, entry))
    return found


def _dated_after_now(reader: ObjectReader, entries: Sequence[BackupEntry], now: datetime) -> set[str]:
    later = {entry.backup_id: entry for entry in entries if entry.taken_at > now + CLOCK_SKEW}
    if len(later) <= _MAX_DATES_CHECKED:
        return {backup for backup, entry in later.items() if is_dated_after_upload(reader, entry)}
    for info in reader.list(backups_prefix(entries[0].cluster_id)):
        parts = split_backup_key(info.key)
        if parts and parts[1] in later and later[parts[1]].taken_at <= info.modified + CLOCK_SKEW:
            del later[parts[1]]
    return set(later)


def is_dated_after_upload(reader: ObjectReader, entry: BackupEntry) -> bool:
    objects = reader.list(backup_prefix(entry.cluster_id, entry.backup_id))
    return all(entry.taken_at > info.modified + CLOCK_SKEW for info in objects)
