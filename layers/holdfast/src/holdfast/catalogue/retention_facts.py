"""The input for retention: the catalogue, with the important entries checked against the bucket.

The catalogue is fast but may be wrong. Old backups are removed on the assumption that newer ones exist, so the backups
that the plan relies on are checked individually.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.catalog import (
    UNUSABLE_MANIFEST,
    current_entry,
    find_backup,
    inspect_backup,
    load_manifest,
    read_catalog,
    scan_objects,
)
from holdfast.catalogue.rules.assessment import assess_backups, is_verified
from holdfast.catalogue.rules.restore_history import history_prefix
from holdfast.catalogue.rules.retention import floor, successors
from holdfast.common.log_keys import log_prefix
from holdfast.common.naming import backup_of_folder, merged_snapshots_prefix, reveals_prefix, uploads_prefix
from holdfast.errors import PermanentError
from holdfast.models.backup import BackupEntry
from holdfast.models.base import is_merged
from holdfast.models.retention import RetentionSpec

# The maximum number of backups to check individually. Beyond that, all objects are listed.
MAX_SPOT_CHECKS = 50


@dataclass(frozen=True)
class RetentionFacts:
    """A cluster's backups and leftovers.

    `folders` are the ids of the backups that have at least one object, even if Holdfast did not write it. The secrets
    of these backups do not count as orphaned. `superseded` are catalogue keys that can be removed.
    `newly_damaged` are the ids of the damaged backups that the catalogue still lists as verified. `uncatalogued`
    are the ids of the verified backups that the catalogue omits, and `uncatalogued_sealed` of the unverified ones.
    """

    entries: tuple[BackupEntry, ...]
    folders: frozenset[str]
    superseded: tuple[str, ...] = ()
    newly_damaged: frozenset[str] = frozenset()
    uncatalogued: frozenset[str] = frozenset()
    has_log: bool = False
    merged: frozenset[str] = frozenset()  # the ids of the merged backups, which are not among `entries`
    has_uploads: bool = False
    has_reveals: bool = False
    uncatalogued_sealed: frozenset[str] = frozenset()
    has_restores: bool = False
    has_merged_snapshots: bool = False


def collect_facts(reader: ObjectReader, cluster_id: str, spec: RetentionSpec, current: str = "") -> RetentionFacts:
    """List the backups. For 10,000 backups, this takes about 20 LIST calls, plus one per individual check."""
    catalog = read_catalog(reader, cluster_id)
    listed = {entry.backup_id: entry for entry in catalog.entries}
    # Listing all of the cluster's folders reveals a continuous log without another call.
    names = set(reader.folders(f"{cluster_id}/"))
    stored = frozenset(each for name in names if (each := backup_of_folder(cluster_id, name)))
    folders = frozenset(each for each in stored if not is_merged(each))
    unlisted = folders - listed.keys()
    entries = None
    if len(unlisted) <= MAX_SPOT_CHECKS and spec.keep_at_least <= MAX_SPOT_CHECKS:
        entries = _spot_check(reader, cluster_id, spec, listed, folders, current)
    if entries is None:
        entries = _full_scan(reader, cluster_id, listed)
    verified = {entry.backup_id for entry in catalog.entries if is_verified(entry.state)}
    # A backup that has lost its verification report is damaged, as in the freshness check.
    entries = tuple(
        each.model_copy(update={"state": "damaged"}) if each.state == "sealed" and each.backup_id in verified else each
        for each in entries
    )
    damaged = frozenset(entry.backup_id for entry in entries if entry.state == "damaged")
    uncatalogued = unlisted & {entry.backup_id for entry in entries if is_verified(entry.state)}
    has_log, has_uploads = log_prefix(cluster_id) in names, uploads_prefix(cluster_id) in names
    return RetentionFacts(
        entries,
        folders,
        catalog.superseded,
        damaged & verified,
        uncatalogued,
        has_log,
        stored - folders,
        has_uploads,
        has_restores=history_prefix(cluster_id) in names,
        has_merged_snapshots=merged_snapshots_prefix(cluster_id) in names,
        has_reveals=reveals_prefix(cluster_id) in names,
        uncatalogued_sealed=unlisted & {entry.backup_id for entry in entries if entry.state == "sealed"},
    )


def removable_orphans(orphans: Sequence[str], facts: RetentionFacts) -> tuple[str, ...]:
    """Return the ids of the backups whose orphaned secrets can be removed.

    `orphans` has the ids of backups that have secrets but no snapshot, for example because a node uploaded its secrets
    after the run was cleaned up. Secrets that are older than every backup are kept, because the snapshots bucket may
    have been emptied or replaced. If there is no verified backup, all secrets are kept.

    An import's date does not show since when the bucket has been in use, and an uncatalogued backup may be an import.
    """
    catalogued = facts.folders - facts.uncatalogued
    stored = [entry for entry in facts.entries if entry.backup_id in catalogued and not entry.imported_at]
    if not any(is_verified(entry.state) for entry in stored):
        return ()
    oldest = min(entry.backup_id for entry in stored)
    return tuple(backup for backup in orphans if backup > oldest)


def with_import_times(
    reader: ObjectReader, entries: Sequence[BackupEntry], omitted: Collection[str]
) -> Sequence[BackupEntry]:
    """Mark the imports and emergency backups among those that the catalogue omits, with one GET for each manual backup.

    They are often older than every rule allows, and only this mark gives them their own period.
    """

    def marked(entry: BackupEntry) -> BackupEntry:
        try:
            manifest, _ = load_manifest(reader, entry.cluster_id, entry.backup_id)
        except PermanentError as error:
            if error.code not in UNUSABLE_MANIFEST:
                raise
            return entry
        imported_at = manifest.snapshot.started_at if manifest.imported else None
        return entry.model_copy(update={"imported_at": imported_at, "emergency": manifest.emergency})

    return [marked(each) if each.backup_id in omitted and each.kind == "manual" else each for each in entries]


def current_entries(reader: ObjectReader, entries: Sequence[BackupEntry]) -> tuple[BackupEntry, ...]:
    """Return the entries with their actual state and size."""
    if len(entries) <= MAX_SPOT_CHECKS:
        return tuple(inspect_backup(reader, entry) for entry in entries)
    actual = {entry.backup_id: entry for entry in scan_objects(reader, entries[0].cluster_id)}
    return tuple(
        current_entry(entry, actual[entry.backup_id].state, actual[entry.backup_id].size)
        if entry.backup_id in actual
        else _as_missing(entry)
        for entry in entries
    )


def with_checked_fallbacks(
    reader: ObjectReader, spec: RetentionSpec, entries: Sequence[BackupEntry], future_dated: Collection[str]
) -> Sequence[BackupEntry]:
    """Check the objects of the backups that take the floor's place where it has doubts. Usually there are none."""
    checked = {entry.backup_id for entry in floor(entries, spec)}
    for _ in range(MAX_SPOT_CHECKS):
        ranked = assess_backups(entries, future_dated=future_dated)
        kinds = {each.shortcomings: each for each in ranked if each.is_usable}.values()
        floors = (floor([each.entry for each in ranked if each.may_displace(kind)], spec) for kind in kinds)
        due = {entry.backup_id: entry for each in floors for entry in each if entry.backup_id not in checked}
        checked.update(due)
        actual = zip(due.values(), current_entries(reader, [*due.values()]), strict=True)
        lost = {before.backup_id for before, after in actual if not is_verified(after.state)}
        if not lost:
            break
        entries = [each.model_copy(update={"state": "damaged"}) if each.backup_id in lost else each for each in entries]
    return entries


def _spot_check(
    reader: ObjectReader,
    cluster_id: str,
    spec: RetentionSpec,
    listed: Mapping[str, BackupEntry],
    folders: frozenset[str],
    current: str,
) -> tuple[BackupEntry, ...] | None:
    """Check the entries that retention relies on against the bucket. Return None if too many of them are wrong."""
    # A backup without any objects counts as damaged.
    entries_by_id = {backup: entry if backup in folders else _as_missing(entry) for backup, entry in listed.items()}
    checked = set(folders - listed.keys())
    for backup in checked:
        entry_in_bucket = find_backup(reader, cluster_id, backup)
        if entry_in_bucket:
            entries_by_id[backup] = entry_in_bucket
    # A verification that was killed may not have updated the catalogue.
    sealed = sorted((backup for backup, entry in entries_by_id.items() if entry.state == "sealed"), reverse=True)
    entries_by_id |= {backup: inspect_backup(reader, entries_by_id[backup]) for backup in sealed[:MAX_SPOT_CHECKS]}
    checked |= {*sealed[:MAX_SPOT_CHECKS]}
    limit = len(checked) + MAX_SPOT_CHECKS + 2 * spec.keep_at_least
    while unchecked := _ids_to_check(entries_by_id, spec, current) - checked:
        # If a backup in the floor (the newest verified backups) or a successor turns out to be unverified, an older
        # backup takes its place and is checked next.
        if len(checked | unchecked) > limit:
            return None
        entries_by_id |= {backup: inspect_backup(reader, entries_by_id[backup]) for backup in unchecked}
        checked |= unchecked
    return tuple(entries_by_id.values())


def _ids_to_check(entries_by_id: Mapping[str, BackupEntry], spec: RetentionSpec, current: str) -> set[str]:
    entries = [*entries_by_id.values()]
    newest = {entry.backup_id for entry in floor(entries, spec)}
    return newest | successors(entries, spec) | ({current} & entries_by_id.keys())


def _as_missing(entry: BackupEntry) -> BackupEntry:
    return entry.model_copy(update={"state": "damaged", "size": 0})


def _full_scan(reader: ObjectReader, cluster_id: str, listed: Mapping[str, BackupEntry]) -> tuple[BackupEntry, ...]:
    """Return every backup's actual state. For 10,000 backups this takes about 50 LIST calls."""
    actual = {entry.backup_id: entry for entry in scan_objects(reader, cluster_id)}
    entries_by_id = {backup: _as_missing(entry) for backup, entry in listed.items()} | actual
    entries_by_id |= {
        backup: current_entry(listed[backup], actual[backup].state, actual[backup].size)
        for backup in actual.keys() & listed.keys()
    }
    return tuple(entries_by_id.values())
