"""Find the backup of a point, or merge the point in a temporary file.

Dry runs and `object list|diff|extract` store nothing. They need `ObjectReaderPolicy`, and the object commands merge in
`$TMPDIR`.
"""

import errno
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryFile, gettempdir
from typing import TYPE_CHECKING, BinaryIO, NamedTuple

from holdfast.adapters.storage.base import ObjectReader
from holdfast.backup.readback import database_in, require_disk_space
from holdfast.catalogue.catalog import find_backup, load_manifest, stored_backup_ids
from holdfast.catalogue.rules.assessment import is_verified
from holdfast.catalogue.signing import load_signed
from holdfast.continuous.catching_up import await_capture
from holdfast.continuous.log import open_log, read_state
from holdfast.continuous.merging import has_key_change, pages_at
from holdfast.continuous.points import resolve_point
from holdfast.continuous.rules.merges import has_other_keys, has_same_nodes, merged_ids
from holdfast.continuous.timeline import Trust, read_timeline
from holdfast.errors import DamagedError, RefusedError
from holdfast.formats.snapshot.writer import DatabasePages, write_pages
from holdfast.models.backup import Manifest, SecretsBundle, SnapshotObject
from holdfast.models.continuous import RecoveryPoint, RecoveryTarget
from holdfast.models.replay import ReplayedPoint
from holdfast.objects.snapshot import Snapshot
from holdfast.objects.stored_backup import download_snapshot
from holdfast.runs.services import Services

if TYPE_CHECKING:
    from holdfast.formats.kubernetes.encryption import Keyring


class PointBackup(NamedTuple):
    """The id of a point's backup. Unless `exists` is set, it is the id that a merge would use."""

    backup_id: str
    exists: bool


def await_point(
    services: Services,
    cluster_id: str,
    target: RecoveryTarget,
    *,
    sleep: Callable[[float], None],
    allow: Collection[str] = (),
    command: str = "",
) -> RecoveryPoint:
    """Resolve a target, after the next capture if it needs that. Raises the same errors as `resolve_point`."""
    await_capture(services, cluster_id, target, sleep)
    return resolve_point(services, cluster_id, target, allow=allow, command=command)


def backup_of_point(reader: ObjectReader, point: RecoveryPoint, allowed: Sequence[str] = ()) -> PointBackup:
    """Return the verified backup that was merged from this point with these overrides, or an id for it."""
    stored = {each[-8:]: each for each in stored_backup_ids(reader, point.cluster_id, merged=True)}
    candidates = merged_ids(point, allowed)
    while True:
        candidate = next(candidates)
        backup = stored.get(candidate[-8:], candidate)
        entry = find_backup(reader, point.cluster_id, backup)
        if entry is None or entry.state == "unsealed":
            return PointBackup(backup, exists=False)
        if is_verified(entry.state) and _holds(load_manifest(reader, point.cluster_id, backup)[0], point):
            return PointBackup(backup, exists=True)


def _holds(manifest: Manifest, point: RecoveryPoint) -> bool:
    merged = manifest.merge.point if manifest.merge else None
    return merged is not None and (merged.timeline, merged.revision) == (point.timeline, point.revision)


@contextmanager
def merged_file(
    services: Services, point: RecoveryPoint, base: SnapshotObject, work_dir: Path, allow: Collection[str] = ()
) -> Iterator[BinaryIO]:
    """Merge a point into an unnamed temporary file. Raises `disk_short`, and the same errors as `merge_log`."""
    with TemporaryFile(dir=work_dir) as file:
        with merging(services, point, base, work_dir, allow) as database:
            write_pages(file, database)
        yield file


@contextmanager
def merging(
    services: Services, point: RecoveryPoint, base: SnapshotObject, work_dir: Path, allow: Collection[str]
) -> Iterator[DatabasePages]:
    """Download the base, and yield the point's pages for the block to write to `work_dir`. Raises as `merged_file`."""
    require_disk_space(work_dir, 2 * base.raw_size)
    if isinstance(point, ReplayedPoint):
        from holdfast.continuous.stored_wal import replayed_pages  # other merges need not load its code

        with replayed_pages(services.reader, point, work_dir) as pages:
            yield pages
        return
    log = open_log(services, point.cluster_id, point.timeline, allow)
    try:
        with download_snapshot(services.reader, base, work_dir) as source:
            yield pages_at(source, log, point.revision)
    except DamagedError as error:
        if error.code in ("log_damaged", "log_mismatch"):
            raise
        verify = f"holdfast backup verify {point.cluster_id} {point.base}"
        hint = f"Mark the base as damaged, so that the next attempt uses an older one: {verify}"
        raise DamagedError(error.code, f"backup {point.base}: {error.message}", hint=hint) from error
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise
        text = f"{work_dir} has no room for both backup {point.base} and revision {point.revision}"
        raise RefusedError("disk_short", text, hint="Use a backup, or a point closer to one.") from error


def next_bundles(services: Services, base: Manifest, point: RecoveryPoint) -> tuple[SecretsBundle, ...]:
    """Return the bundles of the first backup after the point, if the encryption keys changed in between."""
    if not base.bundles:
        return ()
    state, _ = read_state(services, point.cluster_id)
    trust = Trust(services.signing, state, ["log_unsigned"])  # the backup is signed by itself
    timeline = read_timeline(services.reader, point.cluster_id, trust)
    ranges = (each for each in timeline.ranges if each.timeline == point.timeline)
    later = next((each for found in ranges for each in found.bases if each.revision > point.revision), None)
    if later is None:
        return ()
    signed = load_signed(services, point.cluster_id, later.backup_id)
    bundles = signed.manifest.bundles
    if signed.signature == "missing" or not has_same_nodes(base.bundles, bundles):
        return ()
    return bundles if has_other_keys(base.bundles, bundles) or is_rekeyed(services, point) else ()


def is_rekeyed(services: Services, point: RecoveryPoint) -> bool:
    """Return whether the point has writes with a key that its base may lack, even if it lists one of that name."""
    log = open_log(services, point.cluster_id, point.timeline, ["log_unsigned"])
    return has_key_change(log, point.base_revision, point.revision)


@contextmanager
def open_point(
    services: Services,
    point: RecoveryPoint,
    *,
    load_keys: "Callable[[Manifest], Keyring] | None" = None,
    allow: Collection[str] = (),
) -> Iterator[Snapshot]:
    """Merge a point on this machine to read its objects. This stores nothing, and needs no lease."""
    manifest = load_signed(services, point.cluster_id, point.base).manifest
    load_keyring = (lambda: load_keys(manifest)) if load_keys else None
    command = f"holdfast object list {point.cluster_id} --revision {point.revision}"
    with merged_file(services, point, manifest.snapshot, Path(gettempdir()), allow) as file:
        yield Snapshot(database_in(file), None, load_keyring, command, ())
