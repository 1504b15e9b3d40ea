"""Retention of the backups that were merged from the continuous log. They count for no rule, and expire by age."""

from collections.abc import Collection, Sequence
from datetime import datetime, timedelta

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.catalog import UNUSABLE_MANIFEST, find_backup, load_manifest
from holdfast.catalogue.in_use import backups_in_use
from holdfast.common.naming import backup_prefix, bundle_owner
from holdfast.errors import PermanentError
from holdfast.models.backup import BackupEntry
from holdfast.models.retention import Verdict
from holdfast.runs.services import Services

KEEP_DAYS = 3


def with_merged_backups(
    services: Services, cluster_id: str, verdicts: Sequence[Verdict], merged: Collection[str], now: datetime
) -> tuple[Verdict, ...]:
    """Add verdicts for the `merged` backups, and keep the backups whose secrets bundles they use."""
    entries = [entry for backup in merged if (entry := find_backup(services.reader, cluster_id, backup))]
    users = {bundles_used_by(services.reader, entry): entry.backup_id for entry in entries}
    kept = (
        each.model_copy(update={"keep": True, "reason": f"has the secrets bundles of {users[each.backup_id]}"})
        if each.backup_id in users and not each.keep
        else each
        for each in verdicts
    )
    own = (_verdict(services, entry, now) for entry in entries)
    return tuple(sorted((*kept, *own), key=lambda each: each.backup_id, reverse=True))


def bundles_used_by(reader: ObjectReader, entry: BackupEntry) -> str:
    """Return the backup that has a merged backup's secrets bundles, or its own id if it has none."""
    try:
        return bundle_owner(load_manifest(reader, entry.cluster_id, entry.backup_id)[0])
    except PermanentError as error:
        if error.code not in UNUSABLE_MANIFEST:
            raise
        return entry.backup_id


def _verdict(services: Services, entry: BackupEntry, now: datetime) -> Verdict:
    reason = _keep_reason(services, entry, now)
    return Verdict(
        backup_id=entry.backup_id,
        kind=entry.kind,
        state=entry.state,
        size=entry.size,
        keep=bool(reason),
        reason=reason or f"merged from the continuous log more than {KEEP_DAYS} days ago",
    )


def _keep_reason(services: Services, entry: BackupEntry, now: datetime) -> str:
    if entry.held:
        return "held by a person"
    cutoff = now - timedelta(days=KEEP_DAYS)
    # The time in the id is that of the point, which may be much older than the merge.
    if any(info.modified > cutoff for info in services.reader.list(backup_prefix(entry.cluster_id, entry.backup_id))):
        return f"merged from the continuous log in the last {KEEP_DAYS} days"
    return backups_in_use(services, entry.cluster_id, now).get(entry.backup_id, "")
