"""The continuous log of a cluster: its files, its cursor, and the points that it can recover.

A *timeline* is an unbroken series of captures. Whatever interrupts it, such as a compaction or a restore, starts a new
one. A file covers the revisions in (`after`, `last`].
"""

from typing import Annotated, Literal, Self

from pydantic import Field, StringConstraints, model_validator

from holdfast.models.base import BackupId, ClusterId, Model, Sha256Hex, StoredModel, Utc
from holdfast.models.deletions import DeletionTally
from holdfast.models.node import EtcdLayout

TimelineReason = Literal["start", "gap", "backlog", "restore", "upgrade", "pause", "clock"]
# Why a timeline ended. Only the next backup shows whether a change of history was a restore or a loss of data.
EndReason = Literal[TimelineReason, "data_loss"]
GapReason = Literal[EndReason, "missing", "mismatch", "damaged", "unsigned", "no_base"]
LogFileKind = Literal["segment", "rollup", "mismatch"]
TimelineId = Annotated[
    str, StringConstraints(pattern=r"^\d{8}T\d{6}Z-(?:start|gap|backlog|restore|upgrade|pause|clock)-[0-9a-f]{6}$")
]
_MAX_RAW_BYTES = 1 << 29


class Poll(StoredModel):
    """etcd was at `revision` at some moment between the two times."""

    revision: int
    started_at: Utc
    finished_at: Utc


class LogFrame(StoredModel):
    """The revisions after the previous frame's, up to `last`. `chain` is the link of that revision."""

    last: int
    size: int = Field(ge=0)
    raw_size: int = Field(ge=0, le=_MAX_RAW_BYTES)
    chain: Sha256Hex


class LogIndex(StoredModel):
    size: int = Field(ge=0)
    raw_size: int = Field(ge=0, le=_MAX_RAW_BYTES)
    sha256: Sha256Hex


class LogHeader(StoredModel):
    """The start of a log file. It covers the rest of the file, through the links and the index's hash."""

    schema_version: Literal[1] = 1
    cluster_id: ClusterId
    timeline: TimelineId
    etcd_cluster_id: str
    etcd_version: str
    after: int
    chain_before: Sha256Hex  # the link of revision `after`
    until: Utc  # every write before this time is in this file or an earlier one
    polls: tuple[Poll, ...] = ()
    leases: dict[int, int] = Field(default_factory=dict)  # the granted TTL in seconds of each new lease, by unsigned id
    key_changes: tuple[int, ...] = Field(
        default=(), exclude_if=lambda value: not value
    )  # first writes with another key
    raft_offset: int | None = Field(default=None, exclude_if=lambda value: value is None)  # as in CaptureState
    frames: tuple[LogFrame, ...] = ()
    index: LogIndex | None = None

    @property
    def last(self) -> int:
        return self.frames[-1].last if self.frames else self.after

    @property
    def chain(self) -> str:
        return self.frames[-1].chain if self.frames else self.chain_before


class LogFile(Model):
    """One row of a listing. A `mismatch` file marks its revisions as unusable, because they contradict a snapshot."""

    key: str
    size: int
    timeline: TimelineId
    kind: LogFileKind
    after: int
    last: int
    until: Utc


class TimelineHead(StoredModel):
    """The last capture of a timeline. `ended_at` is when the next timeline started."""

    timeline: TimelineId
    revision: int
    chain: Sha256Hex
    until: Utc
    ended_at: Utc | None = None
    after: int | None = None  # as in CaptureState
    corrected_at: Utc | None = Field(default=None, exclude_if=lambda value: value is None)  # as in CaptureState


class Overlap(StoredModel):
    """Digests of one revision's events. Each capture reads its last revision again, to notice a restore."""

    puts: str
    deletions: str | None  # None if a compaction may have dropped them


class CaptureRoute(StoredModel):
    """The member that a capture reads from: an endpoint, or a node with its `layout`."""

    member: str
    layout: EtcdLayout | None = None
    by_script: bool = False  # instead of a port-forward


class CaptureReport(StoredModel):
    """The report of node_scripts/capture.sh. `size` and `sha256` describe its upload."""

    cluster_id: int = Field(ge=0)
    member_id: int = Field(ge=0)
    version: Annotated[str, StringConstraints(max_length=60)]
    revision: int = Field(ge=1)
    db_size: int = Field(default=0, ge=0)
    at_compaction: bool
    compacted: bool
    leases: dict[int, int]
    size: int = Field(gt=0)
    sha256: Sha256Hex
    raft_index_before: int = Field(default=0, ge=0)
    raft_index_after: int = Field(default=0, ge=0)


class DueBackup(StoredModel):
    """The log needs a backup of `revision` or later, started at or after `since`. `tried_at` names the last attempt."""

    since: Utc
    revision: int
    attempts: int = 0
    tried_at: Utc | None = None


class LogVolume(StoredModel):
    """A part of the log that ends at `revision`. `amount` is the work of reading it, in events."""

    amount: int
    revision: int
    until: Utc


class CaptureState(StoredModel):
    """How far a cluster's log has got. `serial` counts the updates, so that only one of two captures advances it."""

    cluster_id: ClusterId
    serial: int = 1
    timeline: TimelineId
    revision: int
    chain: Sha256Hex  # the link of `revision`; it vouches for the segments that are not signed yet
    until: Utc  # every write before this time is in the log
    ended: tuple[TimelineHead, ...] = ()  # of recent timelines; `continuous/rules/heads.py: next_state` keeps them
    after: int | None = None  # the revision at which the timeline started; None if that is not known
    overlap: Overlap | None = None
    raft_offset: int | None = None  # etcd's Raft index exceeds its revision by at least this, until it is restored
    resumed_at: Utc | None = None  # set when captures resume after a pause; the next one starts a timeline
    # When a capture found `until` in the future. The timeline ends no later than that, whatever its files say.
    corrected_at: Utc | None = Field(default=None, exclude_if=lambda value: value is None)
    # As reported when the timeline started.
    etcd_cluster_id: str = ""
    etcd_member_id: str = ""
    etcd_version: str = ""
    route: CaptureRoute | None = None
    key_names: tuple[str, ...] = ()  # the encryption keys seen in the log, oldest first
    writing_keys: dict[str, str] = Field(default_factory=dict)  # the key of the last write, for a few resources
    due_backup: DueBackup | None = None
    volume: tuple[LogVolume, ...] = ()  # the parts that no backup is known to cover, oldest first
    db_size: int = 0  # the bytes in use in the database of the route's member, at the last poll; 0 if unknown
    deletions: DeletionTally | None = Field(default=None, exclude_if=lambda value: value is None)
    scheduled_at: Utc | None = None  # of the newest invocation; an older one that is still running then stops
    # Why the last capture failed; "" if it succeeded.
    error_code: str = ""
    error_message: str = ""


class CaptureEvent(Model):
    """What EventBridge Scheduler sends to the function capture."""

    cluster: ClusterId
    scheduled_time: Utc


class LogBase(Model):
    """A verified backup from which the log can be followed."""

    backup_id: BackupId
    revision: int
    taken_at: Utc
    finished_at: Utc | None = None  # etcd was at `revision` at some moment between the two times


class LogRange(Model):
    """Revisions that can all be recovered. `bases` is oldest first, and the first one starts the range."""

    timeline: TimelineId
    first_revision: int
    last_revision: int
    start: Utc
    end: Utc
    bases: tuple[LogBase, ...]

    def base_for(self, revision: int) -> LogBase:
        """Return the newest base at or before a revision of this range."""
        return [base for base in self.bases if base.revision <= revision][-1]


class LogGap(Model):
    """A period that cannot be recovered. `end` is None until a backup starts the next range."""

    start: Utc
    end: Utc | None
    reason: GapReason
    # For a lost part of the log: when a backup's proof first recorded the gap.
    noticed_at: Utc | None = Field(default=None, exclude_if=lambda value: value is None)

    @property
    def is_loss(self) -> bool:
        """Whether the period was captured, and something that it needs has since gone from the bucket or the table."""
        return self.reason in ("missing", "damaged", "unsigned", "no_base")


class Timeline(Model):
    """What a cluster's log can recover, oldest first."""

    cluster_id: ClusterId
    ranges: tuple[LogRange, ...] = ()
    gaps: tuple[LogGap, ...] = ()


class RecoveryTarget(Model):
    """The point that the operator asked for: `at`, `revision`, `before_deletion` (KIND/NAME) or `newest`."""

    at: Utc | None = None
    revision: int | None = Field(default=None, ge=1, lt=1 << 63)
    before_deletion: Annotated[str, StringConstraints(min_length=1, max_length=600)] | None = None
    namespace: Annotated[str, StringConstraints(max_length=63)] = ""  # of the deleted object
    newest: bool = Field(default=False, exclude_if=lambda value: not value)  # the end of the log

    @model_validator(mode="after")
    def _require_one(self) -> Self:
        if (self.at, self.revision, self.before_deletion, self.newest or None).count(None) != 3:
            raise ValueError("give exactly one of at, revision, before_deletion and newest")
        return self


class NextChange(StoredModel):
    """A change after a recovery point, which a restore to that point undoes. `subject` names the object."""

    revision: int
    at: Utc
    action: Literal["create", "update", "delete"]
    subject: str
    manager: str = ""


class EarlierDeletions(StoredModel):
    """Deletions of related objects shortly before an incident, which its point therefore lacks."""

    at: Utc
    revision: int  # the one before them
    summary: str
    selection: str  # the arguments of an object restore that select them together with the incident's objects


class DeletedObjects(StoredModel):
    """What the incident after a point deleted."""

    keys: tuple[str, ...]  # as in objects/rules/key_patterns.py
    is_widened: bool = False  # there were too many to list, so `keys` match other objects too
    too_young: str = ""  # names those that were created after the point
    earlier: EarlierDeletions | None = None


class RecoveryPoint(StoredModel):
    """A target, resolved to one revision and the backup from which it is reached."""

    cluster_id: ClusterId
    timeline: TimelineId
    revision: int
    at: Utc  # when etcd was at that revision, as far as the log shows
    base: BackupId
    base_revision: int
    next_changes: tuple[NextChange, ...] = ()
    notes: tuple[str, ...] = ()
    node: str = Field(default="", exclude_if=lambda value: not value)  # if it is from this node's write-ahead log
    deleted: DeletedObjects | None = Field(default=None, exclude_if=lambda value: value is None)  # for before_deletion
    unread_key: str = Field(default="", exclude=True)  # of a file after the point that could not be read

    @property
    def log_name(self) -> str:
        return f"the write-ahead log of {self.node}" if self.node else "the continuous log"


class MergedPoint(Model):
    """A point, and the verified backup that holds it."""

    point: RecoveryPoint
    backup_id: BackupId
