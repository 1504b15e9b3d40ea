"""Where a restore that names no backup gets its data, and the state of the search for it."""

from typing import Literal

from pydantic import Field

from holdfast.models.backup import Contradiction
from holdfast.models.base import BackupId, Model, Utc
from holdfast.models.continuous import MergedPoint, RecoveryTarget
from holdfast.models.data_copy import DataCopy
from holdfast.models.replay import ReplayBase
from holdfast.models.run import BackupState
from holdfast.models.salvage import SalvageReport


class RestoreSource(Model):
    """The state that Holdfast chose.

    `member` is a snapshot of a running member and `file` a copy of a stopped member's database. `wal` is a
    member's write-ahead log, replayed onto a base. With `vendor`, the distribution's own script restores the quorum.
    """

    kind: Literal["member", "file", "wal", "vendor", "log", "backup"]
    node: str = ""
    backup: BackupId | None = None
    target: RecoveryTarget | None = None
    revision: int = 0  # 0 if it is unknown
    rejected: tuple[str, ...] = ()  # why the data on other nodes cannot be used
    alternatives: tuple[str, ...] = ()  # each ends with its command
    saved: BackupId | None = None  # the emergency backup that the search took
    is_quorum_restore: bool = False  # the request allowed only the nodes' own data
    files_from: BackupId | None = None  # the backup whose secrets bundles replace the nodes' files
    left_out: tuple[str, ...] = ()  # the unreachable nodes, without which the cluster is restored
    # What the members' logs showed, if they lead to this revision.
    salvage: SalvageReport | None = Field(default=None, exclude_if=lambda value: value is None)
    keeps_files: bool = Field(default=False, exclude_if=lambda value: not value)  # only missing files are restored
    # The other histories, whose writes do not come back. Each one is also among the alternatives.
    diverged: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    not_compared: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)  # each with the reason
    # The members' write-ahead logs may continue this backup up to a deletion of all keys, which a run then tries.
    may_continue: bool = Field(default=False, exclude_if=lambda value: not value)
    # What the search has read and compared. It goes into the plan's `lost`, and is empty in a plan.
    copies: tuple[DataCopy, ...] = Field(default=(), exclude_if=lambda value: not value)
    # The folder on `node` that has the data, if that is not the configured one.
    folder: DataCopy | None = Field(default=None, exclude_if=lambda value: value is None)

    @property
    def is_own_data(self) -> bool:
        return self.kind in ("member", "file", "wal")


class NodeCopy(Model):
    """One node's database on its way to becoming an emergency backup."""

    node: str
    is_running: bool
    state: BackupState
    revision: int | None = None  # None until it has been uploaded and read
    problem: str = ""  # why it cannot be the source; continues a sentence that starts with the node's name
    is_unread: bool = False  # the upload failed, so the database may well be sound
    is_damaged: bool = False  # as its verification found
    is_log: bool = False  # it is the node's write-ahead log instead, which has no revision but 0
    reported_revision: int = 0  # as the node reported it before the upload; 0 if it is unknown
    stays_apart: bool = False  # its member has not joined the others, possibly because its data differs
    history: int = 0  # numbers the histories, if the members' logs have diverged
    contradiction: Contradiction = Field(default="", exclude_if=lambda value: not value)  # by an earlier comparison
    folder: DataCopy | None = Field(default=None, exclude_if=lambda value: value is None)  # as in `RestoreSource`

    @property
    def backup_id(self) -> str:
        return self.state.run.backup_id

    @property
    def is_uploading(self) -> bool:
        return self.revision is None and not self.problem


class OwnHistory(Model):
    """What the nodes' data must match to count as this cluster's newest state."""

    revision: int = 0  # the highest that is stored
    # If the revision proves nothing, because a restore could not raise it: the nodes that are known to be members.
    nodes: tuple[str, ...] = ()


class SourceSearch(Model):
    """The polling state while the nodes' data is uploaded and verified."""

    has_begun: bool = True  # False while unverified backups are being verified
    tried: tuple[BackupId, ...] = ()  # those backups, so far
    history: OwnHistory = OwnHistory()
    stored: RestoreSource | None = None  # the best backup or point
    copies: tuple[NodeCopy, ...] = ()
    logs: tuple[NodeCopy, ...] = ()  # until they have been replayed
    bases: tuple[ReplayBase, ...] | None = None  # what is stored for the replay to start from, once that has been read
    replaying_since: Utc | None = None
    salvage: SalvageReport | None = None
    notes: tuple[str, ...] = ()  # what kept logs from being replayed, or backups from being chosen
    replays: int = 0  # those that have ended; each history needs its own
    contradicted: dict[int, tuple[str, ...]] = Field(default_factory=dict)  # by the log of each history: backups
    has_unread_logs: bool = False  # a log that may be sound could not be uploaded or replayed
    has_logs: bool = False  # a node has a write-ahead log, even if its member runs
    emptied_revision: int = 0  # the highest in the nodes' data from after a loss
    is_split: bool = False  # the members have diverged, so every copy is kept
    gone: tuple[str, ...] = ()  # the unreachable nodes, whose data the search does not see
    verifying_since: Utc | None = None
    attempt: int = 1  # counts the verifications, each of which needs its own run id


class WalPoint(Model):
    """The polling state while a point is built from a member's write-ahead log (restore/source/wal_point.py)."""

    log: NodeCopy | None = None  # None while the nodes are inspected
    failed: dict[str, str] = Field(default_factory=dict)  # why each node's log could not be copied
    merged: MergedPoint | None = None  # once it is sealed
    running_since: Utc | None = None  # when its replay, or then its verification, was started
    attempt: int = 1  # of the verification
