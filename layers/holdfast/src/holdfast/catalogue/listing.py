"""Backup listings for one cluster or for all clusters, with notes for the user."""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from itertools import takewhile

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.assessment_facts import checked_assessments, describe_omitted, find_future_dated
from holdfast.catalogue.catalog import list_backups, read_catalog, scan_objects, stored_backup_ids
from holdfast.catalogue.drill_records import confirmed, list_drills
from holdfast.catalogue.presence import all_defects, held_defects
from holdfast.catalogue.rules.assessment import assess_backups, verified_entries
from holdfast.catalogue.rules.drill_results import failed_drills, passed_drills
from holdfast.common.naming import parse_backup_id
from holdfast.common.schedules.freshness import CLOCK_SKEW
from holdfast.common.text.figures import plural
from holdfast.errors import HoldfastError
from holdfast.models.backup import BackupEntry
from holdfast.models.base import is_merged
from holdfast.models.drill import DrillEntry
from holdfast.runs.services import Services

_THREADS = 16
_PAGE_SIZE = 1000  # keys per LIST call


@dataclass(frozen=True)
class Listing:
    """Backups, newest first. `empty_message` is shown if there are none."""

    entries: Sequence[BackupEntry]
    notes: Sequence[str]
    empty_message: str


def backups_of(services: Services, cluster: str, *, scan_bucket: bool = False) -> Listing:
    """List a cluster's backups from the catalogue.

    With `scan_bucket`, list the bucket instead, which also shows the leftovers of failed runs. Raises PermanentError
    `cluster_unknown`.
    """
    reader = services.reader
    notes: list[str] = []
    if scan_bucket:
        entries = _scan(reader, cluster)
        empty = f"no backup objects found under {cluster}/"
    else:
        catalog = read_catalog(reader, cluster)
        entries, notes = catalog.all_entries, _unrecognized_key_notes(catalog.unrecognized)
        unindexed = [] if catalog.entries else _unindexed_notes(cluster, len(stored_backup_ids(reader, cluster)))
        empty = f"the catalogue has no backups of {cluster}" if unindexed else f"cluster {cluster} has no backups yet"
        notes += unindexed
        defects = all_defects(reader, entries) if services.folder else held_defects(reader, entries, services.clock())
        entries = [
            each.model_copy(update={"state": "damaged"}) if each.backup_id in defects else each for each in entries
        ]
    try:
        entries = with_failed_drills(reader, entries)
    except HoldfastError as error:
        notes.append(f"failed drills are not shown: {error}")
    entries = _with_doubts(services, entries, scanned=scan_bucket)
    # A removed cluster may still have backups, so raise `cluster_unknown` for an unregistered id only if it has none.
    if not entries and not notes:
        services.clusters.get(cluster)
    return Listing(entries, notes, empty)


def backups_of_all(services: Services, *, scan_bucket: bool = False) -> Listing:
    """List the backups of all clusters. An unreachable store affects only its own clusters."""
    list_entries = _scan if scan_bucket else partial(list_backups, merged=True)
    specs, unreadable = services.clusters.readable()

    def entries_or_error(cluster: str) -> list[BackupEntry] | HoldfastError:
        try:
            entries = with_failed_drills(services.reader, list_entries(services.reader, cluster))
            return _with_doubts(services, entries, scanned=scan_bucket)
        except HoldfastError as error:
            return error

    cluster_ids = [*(spec.id for spec in specs), *unreadable]
    with ThreadPoolExecutor(max_workers=_THREADS) as pool:
        results = dict(zip(cluster_ids, pool.map(entries_or_error, cluster_ids), strict=True))
    entries = [entry for found in results.values() if isinstance(found, list) for entry in found]
    notes = [f"{name}: {error}" for name, error in results.items() if isinstance(error, HoldfastError)]
    empty = (
        "no cluster has a backup" if cluster_ids else "no cluster is registered: holdfast cluster init ID --ssh HOST..."
    )
    return Listing(sorted(entries, key=lambda entry: entry.backup_id, reverse=True), notes, empty)


def _with_doubts(services: Services, entries: Sequence[BackupEntry], *, scanned: bool) -> list[BackupEntry]:
    """Return one cluster's entries with their doubts. A merged backup is not compared with the others."""
    reader, now = services.reader, services.clock()
    taken = [entry for entry in entries if not is_merged(entry.backup_id)]
    if scanned:
        taken, unknown = describe_omitted(reader, taken, {entry.backup_id for entry in taken if not entry.raw_size})
        ranked = assess_backups(taken, future_dated=find_future_dated(reader, taken, now), unknown=unknown, now=now)
    else:
        ranked = checked_assessments(reader, taken, now)
    merged = (assess_backups([entry])[0] for entry in entries if is_merged(entry.backup_id))
    return [
        each.entry.model_copy(update={"doubts": each.doubts}) if each.doubts else each.entry
        for each in sorted((*ranked, *merged), key=lambda each: each.backup_id, reverse=True)
    ]


def _scan(reader: ObjectReader, cluster: str) -> list[BackupEntry]:
    """List the bucket. A snapshot whose size differs from the catalogue's is damaged."""
    sizes = {entry.backup_id: entry.size for entry in list_backups(reader, cluster, merged=True)}
    return [
        each if each.size == sizes.get(each.backup_id, each.size) else each.model_copy(update={"state": "damaged"})
        for each in scan_objects(reader, cluster, merged=True)
    ]


def with_failed_drills(reader: ObjectReader, entries: Sequence[BackupEntry]) -> list[BackupEntry]:
    """Return one cluster's entries with `failed_drill` set. Makes one LIST call per 1,000 drills since the oldest."""
    if not entries:
        return []
    since = min(entry.taken_at for entry in entries)
    drills = _drills_since(reader, entries[0].cluster_id, since)
    failed = _failures(reader, drills, since)
    passed = passed_drills(drills).intersection(entry.backup_id for entry in verified_entries(entries))

    def with_failure(entry: BackupEntry) -> BackupEntry:
        follows_pass = any(backup < entry.backup_id for backup in passed)
        return entry.model_copy(update={"failed_drill": failed[entry.backup_id], "follows_passed_drill": follows_pass})

    return [with_failure(entry) if entry.backup_id in failed else entry for entry in entries]


def failed_drills_since(reader: ObjectReader, cluster: str, since: datetime) -> dict[str, str]:
    """Map each backup whose last conclusive drill failed to that drill's id, ignoring what predates `since`."""
    return _failures(reader, _drills_since(reader, cluster, since), since)


def _drills_since(reader: ObjectReader, cluster: str, since: datetime) -> list[DrillEntry]:
    """The first page always counts: a backup that a wrong clock dated ahead may have been drilled before its date."""
    start, listed = since - CLOCK_SKEW, enumerate(list_drills(reader, cluster), start=1)
    return [drill for _, drill in takewhile(lambda each: each[0] < _PAGE_SIZE or each[1].requested_at >= start, listed)]


def _failures(reader: ObjectReader, drills: Sequence[DrillEntry], since: datetime) -> dict[str, str]:
    start = since - CLOCK_SKEW
    suspect = {
        drill.backup_id
        for drill in drills
        if drill.result == "failed"
        and drill.backup_id
        and max(drill.requested_at, parse_backup_id(drill.backup_id)[0]) >= start
    }
    return failed_drills(confirmed(reader, drill) for drill in drills if drill.backup_id in suspect)


def _unindexed_notes(cluster: str, count: int) -> list[str]:
    """Return a note on uncatalogued backups, so that a lost catalogue is not mistaken for an empty bucket."""
    if not count:
        return []
    backups = plural(count, "backup")
    hint = (
        f"To list them: holdfast backup list {cluster} --objects. "
        f"To rebuild the catalogue: holdfast backup index {cluster}"
    )
    return [f"the catalogue is missing {backups}. {hint}"]


def _unrecognized_key_notes(keys: Sequence[str]) -> list[str]:
    """Return a note on unrecognized keys in the catalogue. The note shows the first key, escaped and truncated."""
    if not keys:
        return []
    first = repr(keys[0])[:120]
    return [f"the catalogue has {plural(len(keys), 'unrecognized key')}, starting with {first}"]
