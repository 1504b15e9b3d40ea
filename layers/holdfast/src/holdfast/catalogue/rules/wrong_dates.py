"""Detect the backups that a wrong clock put out of order.

Ids sort by Holdfast's clock. Judged by its id, a backup from before a loss of data could seem to follow that loss: it
would hide the loss, or undo its acceptance. The store's clock shows the true order, and every listing includes it.

A future-dated backup is compared with the others in the order of their uploads. After `holdfast recover` has copied it
to another bucket, or `holdfast backup index` has rebuilt its entry, it counts as uploaded then. If the cluster was
reinstalled in between, you may have to accept a newer backup again.
"""

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta

from holdfast.models.backup import BackupEntry


def with_upload_times(
    entries: Sequence[BackupEntry], catalogued_at: Mapping[str, datetime], skew: timedelta
) -> tuple[BackupEntry, ...]:
    """Set `uploaded_at` on each backup that is dated after its upload, and after a backup that was taken later.

    `catalogued_at` has the store's time of each backup's oldest catalogue key. Clocks may differ by `skew`.
    """
    own = [each for each in entries if not each.imported_at]
    misdated = {each.backup_id for each in own if each.taken_at > catalogued_at[each.backup_id] + skew}
    if not misdated:
        return tuple(entries)
    times = sorted(min(each.taken_at, catalogued_at[each.backup_id]) for each in own if each.backup_id not in misdated)

    def corrected(entry: BackupEntry) -> BackupEntry:
        uploaded_at = catalogued_at[entry.backup_id]
        if bisect_right(times, uploaded_at) == bisect_right(times, entry.taken_at):
            return entry
        return entry.model_copy(update={"uploaded_at": uploaded_at.astimezone(UTC)})

    return tuple(corrected(each) if each.backup_id in misdated else each for each in entries)


def overtaken_backups(entries: Sequence[BackupEntry], present: datetime) -> set[str]:
    """Return the backups that are dated after `present`, although one that is not has a higher revision.

    That shows a wrong date where the store cannot, because its clock is Holdfast's own, as on a data folder.
    """
    own = [each for each in entries if each.identity and each.revision and not (each.imported_at or each.undone)]
    reached: dict[str, int] = {}
    for each in own:
        if each.taken_at <= present:
            reached[each.identity] = max(each.revision, reached.get(each.identity, 0))
    return {each.backup_id for each in own if each.taken_at > present and each.revision < reached.get(each.identity, 0)}
