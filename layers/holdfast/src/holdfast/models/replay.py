"""What a restore asks the backup state machine to replay (continuous/replay.py)."""

from pydantic import Field

from holdfast.models.backup import SnapshotObject
from holdfast.models.base import ClusterId, Model
from holdfast.models.continuous import RecoveryPoint, RecoveryTarget
from holdfast.models.salvage import RestoredCluster


class ReplayBase(Model):
    """A stored database. With `point`, it is that point's base, and the continuous log is merged into it first."""

    name: str
    revision: int
    snapshot: SnapshotObject
    is_own: bool = False  # a copy of a member's file
    point: RecoveryPoint | None = None
    restored: RestoredCluster | None = None  # that cluster's log continues the database from its first entry
    node: str = ""  # whose file it is
    backup: str = ""  # if it is a backup as it was taken


class ReplayRequest(Model):
    """`logs` has an uploaded archive for each node. `bases` are in the order in which to try them."""

    logs: dict[str, SnapshotObject]
    bases: tuple[ReplayBase, ...] = ()
    # Stop at this point of the only log. The bases are then backups, newest first.
    target: RecoveryTarget | None = Field(default=None, exclude_if=lambda value: value is None)

    @property
    def keys(self) -> list[str]:
        return [each.key for each in (*self.logs.values(), *(base.snapshot for base in self.bases))]


class CopyLogEvent(Model):
    """The event of the function copy_log."""

    cluster: ClusterId


class CopiedLog(Model):
    """A member's write-ahead log in the cluster's store."""

    node: str
    archive: SnapshotObject


class ReplayedPoint(RecoveryPoint):
    """A point that has no backup, with the copied log and the snapshot that rebuild it on the caller's machine."""

    log: SnapshotObject = Field(exclude=True)
    onto: SnapshotObject = Field(exclude=True)
