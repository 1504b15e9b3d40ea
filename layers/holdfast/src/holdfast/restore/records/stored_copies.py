"""Read what restore/source/rules/copy_list.py needs to list the backups, the imports and the continuous log."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from itertools import islice

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.catalog import read_catalog
from holdfast.catalogue.rules.assessment import BackupAssessment, is_restorable
from holdfast.continuous.rules.timeline_text import ranges_with
from holdfast.continuous.rules.unsigned_end import find_unsigned_end
from holdfast.errors import HoldfastError, PermanentError, none_on
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.data_copy import DataCopy
from holdfast.models.data_loss import LostData
from holdfast.restore.records.history import backup_revision
from holdfast.restore.source.rules.copy_list import (
    backup_copies,
    last_good_backup,
    log_copy,
    point_copies,
    without_doubts,
)
from holdfast.runs.services import Services

# The catalogue lacks the revision of a backup that is unverified or from an early release. So many manifests are read.
_MAX_MANIFESTS = 10


def list_stored_copies(
    services: Services,
    spec: ClusterSpec,
    ranked: Sequence[BackupAssessment],
    loss: LostData | None,
    *,
    reads_log: bool = False,
    allow: Collection[str] = (),
) -> list[DataCopy]:
    """List what is stored. Only with `reads_log` is the log searched for the exact point before a loss of data.

    An unreadable log is listed as such, but with `reads_log`, a TransientError is raised so that a run tries again.
    `allow` has the operator's overrides.
    """
    backups = list_backup_copies(services.reader, ranked, loss)
    if spec.continuous is None:
        return [*backups, *point_copies(read_catalog(services.reader, spec.id).merged, backups)]
    try:
        return [*backups, *_log_copies(services, spec.id, ranked, loss, backups, reads_log, allow)]
    except HoldfastError as error:  # a backup can be restored without the log, and its plan reports this error
        if reads_log and not isinstance(error, PermanentError):
            raise
        return [*backups, DataCopy(kind="log", name="unknown", condition="unreachable")]


def list_backup_copies(
    reader: ObjectReader,
    ranked: Sequence[BackupAssessment],
    loss: LostData | None = None,
    *,
    since: datetime | None = None,
) -> list[DataCopy]:
    """List the backups and imports. Missing revisions are read back to `since`, by default to the last good backup."""
    if since is None and (good := last_good_backup(ranked, loss)):
        since = good.entry.taken_at
    unknown = (each.entry for each in ranked if not each.entry.revision and is_restorable(each.entry.state))
    recent = (
        each for each in unknown if not since or (each.imported_at or each.taken_at) >= since.replace(microsecond=0)
    )
    read = {
        each.backup_id: each.model_copy(update={"revision": backup_revision(reader, each.cluster_id, each.backup_id)})
        for each in islice(recent, _MAX_MANIFESTS)
    }
    return backup_copies([replace(each, entry=read.get(each.backup_id, each.entry)) for each in ranked], loss)


def _log_copies(
    services: Services,
    cluster_id: str,
    ranked: Sequence[BackupAssessment],
    loss: LostData | None,
    backups: Sequence[DataCopy],
    reads_log: bool,
    allow: Collection[str],
) -> Iterator[DataCopy]:
    """Yield the newest good point, the ends of the ranges that go beyond it, and an unsigned end."""
    # Imported late, because they load cryptography.
    from holdfast.continuous.cluster_log import ClusterLog
    from holdfast.continuous.past_objects import PastObjects
    from holdfast.continuous.points import newest_point

    log = ClusterLog(services, cluster_id, allow, rechecks_damage=False)
    if log.state_error:
        raise log.state_error
    if end := find_unsigned_end(log.stored):
        yield log_copy(end.range, backups).model_copy(update={"objection": "unproved"})
    ranges, good = log.timeline.ranges, last_good_backup(ranked, loss)
    if not ranges:
        return
    is_held_back = loss is not None and good is not None and not good.can_be_latest
    trusted = without_doubts(ranked, good) if is_held_back else ranked
    point = listed = newest_point(log, trusted)
    if reads_log:
        with PastObjects(log) as objects:
            point = none_on("storage_access_denied", lambda: newest_point(log, trusted, objects)) or listed
    target = RecoveryTarget(newest=True)
    if is_held_back:  # a recent fall holds `--at latest` back too
        is_exact = point != listed and ranges_with(log.timeline, point.revision)[-1] == point.range
        target = RecoveryTarget(revision=point.revision) if is_exact else RecoveryTarget(at=point.at)
    objections = {each.name: each.objection for each in backups}
    newest = log_copy(
        point.range.model_copy(update={"last_revision": point.revision, "end": point.at}), backups, target
    )
    if objections.get(point.range.base_for(point.revision).backup_id) == "emptied":
        newest = newest.model_copy(update={"objection": "emptied"})
    elif loss and not loss.has_point and point == listed:  # nothing shows that it precedes the loss
        newest = newest.model_copy(update={"objection": "doubted"})
    yield newest
    replaced = {each.backup_id for each in ranked if each.entry.undone or each.entry.next_restore}
    for found in ranges[ranges.index(point.range) :]:
        base = found.bases[-1].backup_id
        if (found, found.last_revision) != (point.range, point.revision) and base not in replaced:
            yield log_copy(found, backups).model_copy(update={"objection": objections.get(base) or "doubted"})
