"""Writing and rebuilding the catalogue."""

from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass

from holdfast.adapters.storage.base import ObjectReader, ObjectWriter, read_or_none
from holdfast.catalogue.catalog import current_entry, find_backup, load_manifest, parse_report, scan_objects
from holdfast.catalogue.evidence import index_evidence
from holdfast.catalogue.rules.assessment import is_verified
from holdfast.catalogue.rules.catalog_key import (
    backup_keys_prefix,
    catalog_key,
    catalog_prefix,
    entry_keys,
    gaps_digest,
    hold_key,
    is_evidence_key,
    own_key,
    parse_catalog_keys,
)
from holdfast.catalogue.rules.cluster_findings import NO_CLUSTER
from holdfast.catalogue.rules.suspicion import count_lasting_keys, resources_digest
from holdfast.common.naming import VERIFIED, backup_key, identity_digest, parse_backup_id
from holdfast.errors import DamagedError, PermanentError
from holdfast.models.backup import BackupEntry, Manifest, VerificationReport
from holdfast.runs.services import Services

# Entries are empty objects; the key holds the data. An unconditional put is idempotent and needs no read permission.
_EMPTY = b""
_CONTENT_TYPE = "text/plain"
# Errors from `load_manifest` that prevent a backup from being indexed.
_NOT_INDEXABLE = ("backup_of_other_cluster", "backup_unknown", "manifest_newer")
# The fields of an entry that neither the manifest nor the verification report has.
_LATER_FACTS = (
    "held",
    "accepted",
    "fell_from",
    "undone",
    "next_restore",
    "restored",
    "failed_drill",
    "follows_passed_drill",
    "is_foreign",
    "has_member_doubts",
    "has_damaged_bundle",
)


def mark_sealed(writer: ObjectWriter, manifest: Manifest) -> None:
    _write_entry(writer, _sealed_entry(manifest))


def mark_verified(services: Services, report: VerificationReport, *, again: bool = False) -> None:
    """If it is verified `again`, leave its keys as they are: their time exposes a backup that a wrong clock dated."""
    manifest, _ = load_manifest(services.reader, report.cluster_id, report.backup_id)
    stored = services.reader.list(backup_keys_prefix(report.cluster_id, report.backup_id)) if again else ()
    _write_entry(services.writer, _verified_entry(manifest, report), {info.key for info in stored})


def mark_damaged(services: Services, cluster_id: str, backup: str) -> None:
    """Index a backup as damaged. The size comes from the object, because the manifest may be the damaged part."""
    stored = find_backup(services.reader, cluster_id, backup)
    if stored:
        key = catalog_key(stored.model_copy(update={"state": "damaged"}))
        services.writer.put(key, _EMPTY, content_type=_CONTENT_TYPE)


def remove_catalog_keys(services: Services, cluster_id: str, backup: str) -> None:
    """Remove a backup's catalogue keys except its hold marker, which retention has no permission to delete."""
    keys = [info.key for info in services.reader.list(backup_keys_prefix(cluster_id, backup))]
    services.remover.remove(key for key in keys if key != hold_key(cluster_id, backup))


@dataclass(frozen=True)
class RebuildResult:
    """The result of a rebuild.

    `written` has the new entries, and `removed` has the ids of the backups that were dropped from the catalogue.
    `unreadable` has the id and error code of each backup that could not be read.
    """

    written: tuple[BackupEntry, ...]
    removed: tuple[str, ...]
    unreadable: tuple[tuple[str, str], ...]


def rebuild_catalog(services: Services, cluster_id: str) -> RebuildResult:
    """Rebuild the catalogue from the objects, with up to two GETs per outdated entry.

    If the Retain state removes a backup at the same time, its entry may remain until the next rebuild.
    """
    keys = [info.key for info in services.reader.list(catalog_prefix(cluster_id))]
    indexed_states = {entry.backup_id: entry.state for entry in parse_catalog_keys(cluster_id, keys).all_entries}
    stored = [
        _damaged_if_unsealed(entry) if entry.backup_id in indexed_states else entry
        for entry in scan_objects(services.reader, cluster_id, merged=True)
        if entry.state != "unsealed" or entry.backup_id in indexed_states
    ]
    index_evidence(services, stored, set(keys))  # first, or an accepted backup would be listed as a loss of data
    written, unreadable = [], []
    for entry in stored:
        if indexed_states.get(entry.backup_id) == entry.state:
            continue
        try:
            actual = _entry_from_files(services.reader, entry)
        except PermanentError as error:
            if error.code not in _NOT_INDEXABLE:
                raise
            unreadable.append((entry.backup_id, error.code))
            continue
        if is_verified(entry.state) and actual.state == "sealed":
            unreadable.append((entry.backup_id, "report_unreadable"))
        if indexed_states.get(entry.backup_id) == actual.state:
            continue
        _write_entry(services.writer, actual)
        services.remover.remove(_stale_keys(keys, actual))
        written.append(actual)
    removed = sorted(indexed_states.keys() - {entry.backup_id for entry in stored})
    for backup in removed:
        remove_catalog_keys(services, cluster_id, backup)
    return RebuildResult(tuple(written), tuple(removed), tuple(unreadable))


def _damaged_if_unsealed(entry: BackupEntry) -> BackupEntry:
    """Mark a catalogued backup as damaged if its manifest is missing.

    Otherwise retention would treat the backup as the leftover of a failed run.
    """
    return entry.model_copy(update={"state": "damaged"}) if entry.state == "unsealed" else entry


def _stale_keys(keys: Iterable[str], actual: BackupEntry) -> Iterator[str]:
    """Yield the catalogue keys that `actual` replaces.

    `keys` was listed before the rebuild began, so a key that a concurrent verification has written since is kept.
    """
    cluster_id, backup = actual.cluster_id, actual.backup_id
    kept = {own_key(cluster_id, backup), *entry_keys(actual)}
    own = (key for key in keys if key.startswith(backup_keys_prefix(cluster_id, backup)))
    return (key for key in own if key not in kept and not is_evidence_key(key))


def described_entry(reader: ObjectReader, entry: BackupEntry) -> BackupEntry | None:
    """Return a verified backup's entry as a rebuild would write it, or None if its files cannot be read."""
    try:
        actual = _entry_from_files(reader, entry)
    except PermanentError as error:
        if error.code not in (*_NOT_INDEXABLE, "storage_access_denied", "object_archived"):
            raise
        return None
    if actual.state == "sealed":
        return None
    later = {name: getattr(entry, name) for name in _LATER_FACTS}
    return actual.model_copy(update=later | {"contradiction": entry.contradiction or actual.contradiction})


def _entry_from_files(reader: ObjectReader, entry: BackupEntry) -> BackupEntry:
    """Complete an entry from the backup's files. It is damaged if the manifest is unreadable or has another size."""
    if entry.state == "damaged":
        return entry
    try:
        manifest, _ = load_manifest(reader, entry.cluster_id, entry.backup_id)
    except DamagedError:
        return entry.model_copy(update={"state": "damaged"})
    actual = _sealed_entry(manifest)
    body = read_or_none(reader, backup_key(entry.cluster_id, entry.backup_id, VERIFIED))
    if is_verified(entry.state) and body is not None:
        with suppress(PermanentError):  # the callers report a verified backup that comes back as sealed
            actual = _verified_entry(manifest, parse_report(body, entry.cluster_id, entry.backup_id))
    return current_entry(actual, actual.state, entry.size)


def _sealed_entry(manifest: Manifest) -> BackupEntry:
    taken_at, kind = parse_backup_id(manifest.backup_id)
    unlisted = manifest.listing.reasons if manifest.listing else {}
    return BackupEntry(
        cluster_id=manifest.cluster_id,
        backup_id=manifest.backup_id,
        kind=kind,
        taken_at=taken_at,
        size=manifest.snapshot.size,
        state="sealed",
        raw_size=manifest.snapshot.raw_size,
        possibly_dirty=manifest.possibly_dirty,
        name=manifest.name,
        emergency=manifest.emergency,
        contradiction=manifest.source.contradiction,
        imported_at=manifest.snapshot.started_at.replace(microsecond=0) if manifest.imported else None,
        incomplete=bool(unlisted),
        gaps_digest=gaps_digest(unlisted) if unlisted else "",
        bundle_gaps=gaps_digest(manifest.nodes_without_bundle) if manifest.nodes_without_bundle else "",
    )


def _verified_entry(manifest: Manifest, report: VerificationReport) -> BackupEntry:
    database = report.database
    resources = resources_digest(name for name, usage in database.resources.items() if usage.count)
    figures = {
        "live_keys": database.live_keys,
        "lasting_keys": count_lasting_keys(database),
        "resources": resources,
        "has_warnings": bool(report.cluster_warnings),
        "without_quorum": any(each.code in ("quorum_lost", "corrupt_alarm") for each in manifest.cluster_warnings),
        "lacks_cluster": any(each.code == NO_CLUSTER for each in report.cluster_warnings),
        "has_new_keys": manifest.has_new_keys,
        "diverged_from": report.diverged_from,
        "identity": identity_digest(database.cluster_uid),
        # A listing through the API is not the database of any revision.
        "revision": 0 if manifest.listing else database.head.revision,
    }
    # A replay is made for a plan that may be declined. The cluster can then still discard its uncommitted entries.
    if manifest.salvage and manifest.salvage.committed_revision:
        figures["revision"] = manifest.salvage.committed_revision
        figures["provisional"] = "uncommitted" if manifest.salvage.gap else ""
    if manifest.imported and database.head.is_inexact:
        figures["provisional"] = "inexact"
    return _sealed_entry(manifest).model_copy(update={"state": "verified", **figures})


def _write_entry(writer: ObjectWriter, entry: BackupEntry, stored: Collection[str] = ()) -> None:
    for key in entry_keys(entry):
        if key not in stored:
            writer.put(key, _EMPTY, content_type=_CONTENT_TYPE)
