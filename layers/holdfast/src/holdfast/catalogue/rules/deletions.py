"""Tell an attacker's deletions in a bucket with versioning from those of an expiry rule or a clean-up."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

# A backup that was deleted this soon after another went in the same sweep.
_SAME_SWEEP = timedelta(hours=1)
# S3 rounds an expiry to midnight, and may carry it out a day late.
_EXPIRY_SPREAD = timedelta(days=2)


@dataclass(frozen=True)
class Lifetime:
    """When a backup was sealed, and when it lost its first file."""

    cluster_id: str
    backup_id: str
    sealed_at: datetime
    deleted_at: datetime | None = None

    def outlives(self, moment: datetime) -> bool:
        return self.sealed_at < moment and (self.deleted_at is None or self.deleted_at > moment + _SAME_SWEEP)


def first_harmful_deletion(backups: Sequence[Lifetime]) -> Lifetime | None:
    """Return the earliest deletion that left its cluster without a newer backup, and was not an expiry."""
    deletions = sorted((backup.deleted_at, index) for index, backup in enumerate(backups) if backup.deleted_at)
    return next((backups[index] for at, index in deletions if _is_harmful(backups[index], at, backups)), None)


def start_of_sweep(moment: datetime, deletions: Iterable[datetime]) -> datetime:
    """Return the first of the deletions that lead up to a moment without a long pause, or else that moment."""
    for deletion in sorted((each for each in deletions if each < moment), reverse=True):
        if moment - deletion > _SAME_SWEEP:
            break
        moment = deletion
    return moment


def _is_harmful(deleted: Lifetime, at: datetime, backups: Sequence[Lifetime]) -> bool:
    survivors = [backup for backup in backups if backup.outlives(at)]
    newer = [backup for backup in survivors if backup.sealed_at >= deleted.sealed_at]
    if any(backup.cluster_id == deleted.cluster_id for backup in newer):
        return False
    is_oldest = all(backup.sealed_at > deleted.sealed_at - _EXPIRY_SPREAD for backup in survivors)
    is_expiry = bool(newer) and is_oldest and at - deleted.sealed_at > _EXPIRY_SPREAD
    return not is_expiry
