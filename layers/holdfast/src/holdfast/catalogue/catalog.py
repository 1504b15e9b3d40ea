"""Listing a cluster's backups with LIST calls only, either from the catalogue or from the backups' own objects.

The catalogue is a fast index that may be lost. `scan_objects` and `find_backup` are authoritative.

Backups that were merged from the continuous log are listed only with `merged=True`. They repeat an earlier state, so
they never count as the newest backup, as a base of the log, or for freshness, retention and evidence.
"""

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime

from pydantic import ValidationError

from holdfast.adapters.storage.base import ObjectInfo, ObjectReader, read_or_none
from holdfast.catalogue.rules.assessment import is_verified
from holdfast.catalogue.rules.catalog_key import (
    Catalog,
    backup_keys_prefix,
    catalog_prefix,
    is_damaged_key,
    parse_catalog_keys,
    with_evidence,
    with_plausible_time,
)
from holdfast.catalogue.rules.wrong_dates import with_upload_times
from holdfast.common.naming import (
    DAMAGED,
    FILES,
    GZIPPED_SNAPSHOT,
    MANIFEST,
    RUNBOOK,
    SNAPSHOT,
    VERIFIED,
    backup_key,
    backup_of_folder,
    backup_prefix,
    backups_prefix,
    parse_backup_id,
    snapshot_name,
    split_backup_key,
)
from holdfast.common.schedules.freshness import CLOCK_SKEW
from holdfast.errors import DamagedError, PermanentError, RefusedError
from holdfast.models.backup import BackupEntry, Manifest, State, VerificationReport
from holdfast.models.base import is_merged

# A backup has one of these files; its manifest says which one.
_SNAPSHOTS = (SNAPSHOT, GZIPPED_SNAPSHOT)
# Errors from `load_manifest` that affect only one backup, so the next backup may still be usable.
UNUSABLE_MANIFEST = ("manifest_invalid", "manifest_newer", "backup_of_other_cluster", "backup_unknown")
# How many backups to check individually before falling back to a listing of all objects.
MAX_SPOT_CHECKS = 20


def list_backups(reader: ObjectReader, cluster_id: str, *, merged: bool = False) -> list[BackupEntry]:
    """Return the catalogue's entries, newest first. Unsealed backups are never in it."""
    catalog = read_catalog(reader, cluster_id)
    return catalog.all_entries if merged else list(catalog.entries)


def read_catalog(reader: ObjectReader, cluster_id: str) -> Catalog:
    """Return the catalogue, including hold and acceptance markers, superseded keys and unrecognized keys."""
    prefix = catalog_prefix(cluster_id)
    objects = list(reader.list(prefix))
    catalog = _parse_keys(reader, cluster_id, objects)
    catalog = replace(catalog, entries=tuple(_without_withdrawn(reader, entry) for entry in catalog.entries))
    newest_first = sorted(objects, key=lambda info: info.modified, reverse=True)
    catalogued_at = {info.key.removeprefix(prefix).partition(".")[0]: info.modified for info in newest_first}
    return replace(catalog, entries=with_upload_times(catalog.entries, catalogued_at, CLOCK_SKEW))


def _without_withdrawn(reader: ObjectReader, entry: BackupEntry) -> BackupEntry:
    """Check the markers of reports that can be withdrawn. The roles that withdraw one may not delete its marker."""
    if not (entry.has_member_doubts or entry.has_damaged_bundle):
        return entry
    return with_evidence(entry, file_sizes(reader, entry.cluster_id, entry.backup_id))


def file_sizes(reader: ObjectReader, cluster_id: str, backup: str) -> dict[str, int]:
    """Return the sizes of a backup's files by name, using one LIST call."""
    prefix = backup_prefix(cluster_id, backup)
    return {info.key.removeprefix(prefix): info.size for info in reader.list(prefix)}


def _parse_keys(reader: ObjectReader, cluster_id: str, objects: Iterable[ObjectInfo]) -> Catalog:
    """Parse catalogue keys, ignoring a "damaged" key whose damage report has been withdrawn.

    The Verify state has no permission to delete keys, so one backup can have a "damaged" key as well as a key with
    another state. In that case the backup's objects determine its state, and retention later removes the wrong key.
    """
    keys = [with_plausible_time(info.key, info.modified, CLOCK_SKEW) for info in objects]
    catalog = parse_catalog_keys(cluster_id, keys)
    damaged = {entry.backup_id for entry in catalog.all_entries if entry.state == "damaged"}
    others = parse_catalog_keys(cluster_id, (key for key in catalog.superseded if not is_damaged_key(key)))
    intact = tuple(
        backup_keys_prefix(cluster_id, entry.backup_id)
        for entry in others.all_entries
        if entry.backup_id in damaged and inspect_backup(reader, entry).state != "damaged"
    )
    wrong = {key for key in keys if key.startswith(intact) and is_damaged_key(key)}
    if not wrong:
        return catalog
    corrected = parse_catalog_keys(cluster_id, (key for key in keys if key not in wrong))
    return replace(corrected, superseded=(*corrected.superseded, *sorted(wrong)))


def scan_objects(reader: ObjectReader, cluster_id: str, *, merged: bool = False) -> list[BackupEntry]:
    """List the backups from their objects, newest first, with statistics and markers from the catalogue.

    An entry without a manifest is `unsealed`: it was left by a failed run, or its run is still in progress.
    """
    entries = _entries(cluster_id, reader.list(backups_prefix(cluster_id)), read_catalog(reader, cluster_id))
    return [entry for entry in entries if merged or not is_merged(entry.backup_id)]


def scan_uploads(reader: ObjectReader, cluster_id: str) -> tuple[list[BackupEntry], dict[str, datetime]]:
    """Return the result of `scan_objects`, and each object's upload time by its key, with the same calls."""
    objects = list(reader.list(backups_prefix(cluster_id)))
    entries = _entries(cluster_id, objects, read_catalog(reader, cluster_id))
    taken = [entry for entry in entries if not is_merged(entry.backup_id)]
    return taken, {info.key: info.modified for info in objects}


def find_backup(reader: ObjectReader, cluster_id: str, backup: str) -> BackupEntry | None:
    """Return a backup's actual state, or None if it has no objects."""
    objects = list(reader.list(backup_prefix(cluster_id, backup)))
    if not objects:
        return None
    catalog = _parse_keys(reader, cluster_id, reader.list(backup_keys_prefix(cluster_id, backup)))
    return next(iter(_entries(cluster_id, objects, catalog)), None)


def stored_backup_ids(reader: ObjectReader, cluster_id: str, *, merged: bool = False) -> frozenset[str]:
    """Return the ids of all backups that have at least one object. Makes one LIST call per 1,000 backups."""
    ids = (backup_of_folder(cluster_id, folder) for folder in reader.folders(backups_prefix(cluster_id)))
    return frozenset(backup for backup in ids if backup and (merged or not is_merged(backup)))


def newest_verified(reader: ObjectReader, cluster_id: str) -> str | None:
    """Return the id of the newest verified backup, based on the objects rather than the catalogue.

    It shows what the cluster last was. To choose a backup to restore, use `find_latest`.
    """
    newest = sorted(stored_backup_ids(reader, cluster_id), reverse=True)
    for backup in newest[:MAX_SPOT_CHECKS]:
        if is_verified(_state(file_sizes(reader, cluster_id, backup))):
            return backup
    if len(newest) <= MAX_SPOT_CHECKS:
        return None
    entries = scan_objects(reader, cluster_id)
    return next((entry.backup_id for entry in entries if is_verified(entry.state)), None)


def inspect_backup(reader: ObjectReader, entry: BackupEntry) -> BackupEntry:
    """Return the entry with its actual state, size and evidence, using one LIST call."""
    sizes = file_sizes(reader, entry.cluster_id, entry.backup_id)
    return current_entry(with_evidence(entry, sizes), _state(sizes), _size(sizes))


def current_entry(entry: BackupEntry, state: State, size: int) -> BackupEntry:
    """Return a catalogue entry with its actual state and size.

    Only sealed backups are catalogued, so a missing manifest or a different size means that the backup is damaged.
    """
    intact = state != "unsealed" and size == entry.size
    return entry.model_copy(update={"state": state if intact else "damaged", "size": size})


def _entries(cluster_id: str, objects: Iterable[ObjectInfo], catalog: Catalog) -> list[BackupEntry]:
    files: dict[str, dict[str, int]] = {}
    for info in objects:
        parts = split_backup_key(info.key)
        # Ignore files that Holdfast did not create.
        if parts and parts[0] == cluster_id and parts[2] in FILES:
            files.setdefault(parts[1], {})[parts[2]] = info.size
    indexed = {entry.backup_id: entry for entry in catalog.all_entries}
    return [
        _entry(cluster_id, backup, files[backup], catalog, indexed.get(backup))
        for backup in sorted(files, reverse=True)
    ]


def _entry(
    cluster_id: str, backup: str, sizes: dict[str, int], catalog: Catalog, indexed: BackupEntry | None
) -> BackupEntry:
    size, state = _size(sizes), _state(sizes)
    held, accepted = backup in catalog.held, backup in catalog.accepted
    if indexed:
        return with_evidence(indexed.model_copy(update={"size": size, "state": state}), sizes)
    taken_at, kind = parse_backup_id(backup)
    entry = BackupEntry(
        cluster_id=cluster_id,
        backup_id=backup,
        kind=kind,
        taken_at=taken_at,
        size=size,
        state=state,
        held=held,
        accepted=accepted,
    )
    return with_evidence(entry, sizes)


def _size(sizes: dict[str, int]) -> int:
    return next((sizes[name] for name in _SNAPSHOTS if name in sizes), 0)


def _state(sizes: dict[str, int]) -> State:
    names = sizes.keys()
    if MANIFEST not in names:
        return "unsealed"
    if sizes.get(DAMAGED) or not names & {*_SNAPSHOTS}:  # an empty damage report has been withdrawn
        return "damaged"
    return "verified" if VERIFIED in names else "sealed"


def load_manifest(reader: ObjectReader, cluster_id: str, backup: str) -> tuple[Manifest, bytes]:
    """Return a backup's manifest and its bytes.

    Raises PermanentError `backup_unknown` or `manifest_newer`, RefusedError `backup_of_other_cluster`, and DamagedError
    `manifest_invalid` if the manifest is unreadable or belongs to another backup.
    """
    parse_backup_id(backup)
    body = read_or_none(reader, backup_key(cluster_id, backup, MANIFEST))
    if body is None:
        raise PermanentError(
            "backup_unknown",
            f"cluster {cluster_id} has no backup {backup}",
            hint=f"List the backups: holdfast backup list {cluster_id}",
        )
    return _parse_manifest(body, cluster_id, backup), body


def read_report(reader: ObjectReader, cluster_id: str, backup: str) -> VerificationReport | None:
    """Return the stored verification report, or None if there is none. Raises PermanentError `report_unreadable`."""
    body = read_or_none(reader, backup_key(cluster_id, backup, VERIFIED))
    return None if body is None else parse_report(body, cluster_id, backup)


def parse_report(body: bytes, cluster_id: str, backup: str) -> VerificationReport:
    """Parse `verified.json`. Raises PermanentError `report_unreadable`; the backup itself may be intact."""
    try:
        return VerificationReport.model_validate_json(body)
    except ValidationError as error:
        first = error.errors(include_input=False, include_url=False)[0]
        raise PermanentError(
            "report_unreadable",
            f"{VERIFIED} of {backup} cannot be read: {first['msg']}",
            hint=f"Recreate it: holdfast backup verify {cluster_id} {backup}",
        ) from error


def load_runbook(reader: ObjectReader, cluster_id: str, backup: str) -> str:
    """Return the runbook stored with a backup. Raises PermanentError `runbook_unknown` if there is none."""
    load_manifest(reader, cluster_id, backup)
    body = read_or_none(reader, backup_key(cluster_id, backup, RUNBOOK))
    if body is None:
        raise PermanentError(
            "runbook_unknown",
            f"backup {backup} of {cluster_id} has no runbook",
            hint="Follow docs/runbooks/restore-by-hand.md. A backup has its own runbook only if it was taken by "
            "running commands on the nodes, and is no emergency backup.",
        )
    return body.decode()


def _parse_manifest(body: bytes, cluster_id: str, backup: str) -> Manifest:
    key = backup_key(cluster_id, backup, MANIFEST)
    hint = "Use another backup, or recover this object from an older version or a copy of the bucket."
    try:
        manifest = Manifest.model_validate_json(body)
    except ValidationError as error:
        first, *_ = problems = error.errors(include_input=False, include_url=False)
        field = ".".join(map(str, first["loc"])) or "document"
        if any(each["loc"] == ("schema_version",) for each in problems):
            raise PermanentError("manifest_newer", f"{key}: {first['msg']}", hint="Upgrade Holdfast.") from error
        raise DamagedError("manifest_invalid", f"{key}: {field}: {first['msg']}", hint=hint) from error
    if manifest.cluster_id != cluster_id:
        text = f"{key} is the manifest of a backup of {manifest.cluster_id}"
        raise RefusedError("backup_of_other_cluster", text, hint="Choose one of this cluster's own backups.")
    identity = (manifest.cluster_id, manifest.backup_id, manifest.snapshot.key)
    if identity != (cluster_id, backup, backup_key(cluster_id, backup, snapshot_name(manifest.snapshot.compression))):
        raise DamagedError("manifest_invalid", f"{key} describes another backup: {' '.join(identity)}", hint=hint)
    return manifest
