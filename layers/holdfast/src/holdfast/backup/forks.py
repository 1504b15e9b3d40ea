"""Notice that a backup does not continue the one before it, even if its revision has caught up."""

import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import lru_cache, partial

from holdfast.adapters.storage.base import ObjectReader
from holdfast.backup.stored_head import open_stored
from holdfast.catalogue.catalog import list_backups, load_manifest
from holdfast.catalogue.damage import reporting_damage
from holdfast.catalogue.rules.assessment import is_bumped
from holdfast.catalogue.rules.restore_history import history_prefix, last_serial, parse_history
from holdfast.catalogue.rules.rewinds import predecessors_of
from holdfast.common.naming import identity_digest
from holdfast.errors import PermanentError
from holdfast.formats.snapshot.lineage import Lineage, RecordedState, compare_lineage, records_up_to
from holdfast.formats.snapshot.source import PageSource
from holdfast.formats.snapshot.writer import Record
from holdfast.models.backup import BackupEntry, DamageFinder, Manifest, SnapshotObject
from holdfast.models.salvage import SalvageReport
from holdfast.runs.services import Services

# A smaller database is kept in memory as a whole, so that many of its records can be compared.
_LARGE_BYTES, _FRAMES_OF_SMALL, _FRAMES_OF_LARGE = 64 << 20, 16, 4
_MAX_TRIED = 3  # of the earlier backups, until one can be read
_LOG = logging.getLogger(__name__)


class StoredStates:
    """Reads stored databases in place. Its methods return None for SQLite files and listings, which have no records."""

    def __init__(self, services: Services, cluster_id: str, found_by: DamageFinder) -> None:
        self._services, self._cluster_id, self._found_by = services, cluster_id, found_by
        self._open = lru_cache(maxsize=3)(partial(_open_snapshot, services.reader))

    def of_backup(self, backup: str, *, only_committed: bool = False) -> RecordedState | None:
        """If reading the state's records finds the snapshot damaged, the backup is marked."""
        manifest = load_manifest(self._services.reader, self._cluster_id, backup)[0]
        salvage = manifest.salvage if only_committed else None
        state = None if manifest.listing else self.of_snapshot(manifest.snapshot, manifest.database.revision, salvage)
        if state is None:
            return None

        def records(up_to: int) -> Iterator[Record]:
            with reporting_damage(self._services, self._cluster_id, backup, self._found_by):
                yield from state.records(up_to)

        return replace(state, records=records)

    def of_snapshot(
        self, snapshot: SnapshotObject, revision: int, salvage: SalvageReport | None
    ) -> RecordedState | None:
        """A replay counts up to its last committed write: Raft may replace the later ones within one history."""
        if snapshot.sqlite:
            return None
        committed = (salvage and salvage.committed_revision) or revision
        return RecordedState(
            committed,
            lambda up_to: records_up_to(self._open(snapshot), up_to),
            is_partial=committed < revision,
            is_large=snapshot.raw_size > _LARGE_BYTES,
        )


def _open_snapshot(reader: ObjectReader, snapshot: SnapshotObject) -> PageSource:
    frames = _FRAMES_OF_LARGE if snapshot.raw_size > _LARGE_BYTES else _FRAMES_OF_SMALL
    return open_stored(reader, snapshot, cached_frames=frames)


def find_fork(services: Services, manifest: Manifest, database: PageSource, cluster_uid: str) -> str:
    """Return the previous backup if it has writes that this one lacks, or "". Raises TransientError."""
    if manifest.emergency or manifest.imported or manifest.merge or manifest.listing or manifest.snapshot.sqlite:
        return ""
    reader, cluster_id, own = services.reader, manifest.cluster_id, RecordedState.of(database)
    entries: Sequence[BackupEntry] = ()
    with _skipping("the earlier backups"):
        entries = list_backups(reader, cluster_id)
    for previous in predecessors_of(manifest.backup_id, identity_digest(cluster_uid), entries)[:_MAX_TRIED]:
        with _skipping(previous.backup_id):
            state = StoredStates(services, cluster_id, "download").of_backup(previous.backup_id)
            lineage = compare_lineage(state, own) if state else None
            is_suspect = lineage is Lineage.UNKNOWN and was_restored_manually(reader, previous, own.revision)
            return previous.backup_id if is_suspect or lineage is Lineage.DIVERGED else ""
    return ""


def was_restored_manually(reader: ObjectReader, backup: BackupEntry, revision: int) -> bool:
    """Return whether the revision was bumped since a backup, but not by Holdfast.

    No revision is then used twice, so the records rarely show which writes that restore dropped.
    """
    if not is_bumped(backup.revision, revision):
        return False
    keys = (info.key for info in reader.list(history_prefix(backup.cluster_id)))
    return last_serial(parse_history(backup.cluster_id, keys)) < backup.taken_at.timestamp()


@contextmanager
def _skipping(name: str) -> Iterator[None]:
    """Damage to an older backup must not fail the new one."""
    try:
        yield
    except PermanentError as error:
        _LOG.warning("the backup was not compared with %s: %s", name, error.code)
