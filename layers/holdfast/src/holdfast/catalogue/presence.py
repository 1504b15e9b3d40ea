"""Confirming that the objects of catalogued backups are still in the bucket, with a fixed number of LIST calls.

This finds objects that were deleted or changed in size. Only a drill or a verification reads their content.

Listing every backup at every check would cost more as backups accumulate, so older ones are checked in rounds. A loss
is recorded in the backup's damage report, or the finding would come and go with the rounds.

Every retained backup must still have its manifest, its verification report and a snapshot of the right size. Each check
lists at most eight batches of 120 backups, which costs $0.002 to $0.14 a month per cluster:

- Held backups are confirmed at every check.
- All backups are confirmed in a round that starts daily, and ends within six days for up to about 10,000 backups.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta

from pydantic import ValidationError

from holdfast.adapters.storage.base import ObjectInfo, ObjectReader, read_or_none
from holdfast.catalogue.catalog import list_backups
from holdfast.catalogue.damage import OBJECT_GONE, report_damage
from holdfast.catalogue.rules.assessment import is_verified
from holdfast.catalogue.rules.batches import Batch, batches
from holdfast.common.naming import DAMAGED, GZIPPED_SNAPSHOT, MANIFEST, SNAPSHOT, VERIFIED, split_backup_key
from holdfast.errors import DamagedError
from holdfast.models.backup import BackupEntry
from holdfast.models.base import StoredModel, Utc
from holdfast.runs.services import Services

# The most LIST calls that one check makes for a cluster's held backups, and as many again for its other backups.
BATCHES_PER_CHECK = 4
# The most backups of one cluster that one check marks as damaged. Each takes about six requests.
MAX_REPORTS = 20
_ROUND_INTERVAL = timedelta(days=1)
# The longest time between two checks (FreshnessMinutes).
_TURN_S = 1800


class Round(StoredModel):
    """`<cluster>/round.json`: the progress of one pass over a cluster's backups, oldest first."""

    started_at: Utc
    after: str = ""  # the id of the last backup that was checked
    finished: bool = False


def defect_of(files: Mapping[str, ObjectInfo], size: int, *, verified: bool = True) -> str:
    """Describe what is wrong with a backup's files, or return "". `size` is the snapshot's expected size."""
    snapshot = files.get(SNAPSHOT) or files.get(GZIPPED_SNAPSHOT)
    if snapshot is None:
        return "it has no snapshot"
    if snapshot.size != size:
        return f"its snapshot has {snapshot.size} bytes, not {size}"
    missing = [name for name in ((MANIFEST, VERIFIED) if verified else (MANIFEST,)) if name not in files]
    if missing:
        return f"it has no {missing[0]}"
    damage = files.get(DAMAGED)
    return "it is marked as damaged" if damage and damage.size else ""


def held_defects(reader: ObjectReader, entries: Sequence[BackupEntry], now: datetime) -> dict[str, str]:
    """Check the batches that have a held backup, and return the defects by backup id. Too many batches take turns."""
    if not any(entry.held for entry in entries):
        return {}
    held = [batch for batch in batches(entries) if any(entry.held for entry in batch.entries)]
    first = int(now.timestamp()) // _TURN_S * BATCHES_PER_CHECK % len(held)
    return _defects(reader, [*held[first:], *held[:first]][:BATCHES_PER_CHECK])


def all_defects(reader: ObjectReader, entries: Sequence[BackupEntry]) -> dict[str, str]:
    """Check every batch at once, and return the defects by backup id."""
    return _defects(reader, batches(entries))


def continue_round(services: Services, cluster_id: str, entries: Sequence[BackupEntry]) -> Round:
    """Check the next batches, and report their defects. A new round starts a day after the last one started."""
    key, now = f"{cluster_id}/round.json", services.clock()
    progress = _load_round(services.reader, key)
    if progress is None or (progress.finished and abs(now - progress.started_at) >= _ROUND_INTERVAL):
        progress = Round(started_at=now)
    if progress.finished:
        return progress
    remaining = [batch for batch in batches(entries) if batch.entries[-1].backup_id > progress.after]
    defects = _defects(services.reader, remaining[:BATCHES_PER_CHECK])
    report_defects(services, cluster_id, defects)
    if len(defects) <= MAX_REPORTS:  # otherwise the next check reports more of them
        finished = len(remaining) <= BATCHES_PER_CHECK
        after = "" if finished else remaining[BATCHES_PER_CHECK - 1].entries[-1].backup_id
        progress = Round(started_at=progress.started_at, after=after, finished=finished)
    services.writer.put(key, progress.model_dump_json().encode())
    return progress


def report_defects(services: Services, cluster_id: str, defects: Mapping[str, str]) -> None:
    """Mark up to `MAX_REPORTS` backups as damaged, except those that retention has removed in the meantime."""
    if not defects:
        return
    # Retention removes a backup from the catalogue before it removes the snapshot.
    listed = [entry for entry in list_backups(services.reader, cluster_id) if entry.backup_id in defects]
    for entry in [each for each in listed if each.state != "damaged"][:MAX_REPORTS]:
        error = DamagedError(OBJECT_GONE, defects[entry.backup_id])
        report_damage(services, cluster_id, entry.backup_id, error, "check")


def _load_round(reader: ObjectReader, key: str) -> Round | None:
    body = read_or_none(reader, key)
    try:
        return Round.model_validate_json(body) if body else None
    except ValidationError:
        return None


def _defects(reader: ObjectReader, due: Iterable[Batch]) -> dict[str, str]:
    defects = {}
    for prefix, entries in due:
        files: dict[str, dict[str, ObjectInfo]] = defaultdict(dict)
        for info in reader.list(f"{entries[0].cluster_id}/{prefix}"):
            if parts := split_backup_key(info.key):
                files[parts[1]][parts[2]] = info
        for entry in (each for each in entries if each.state != "damaged"):
            if defect := defect_of(files[entry.backup_id], entry.size, verified=is_verified(entry.state)):
                defects[entry.backup_id] = defect
    return defects
