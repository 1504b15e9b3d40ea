"""What a plan assumes about its cluster, and the state of the gate (restore/approvals/rules/gate.py)."""

from pydantic import Field

from holdfast.models.base import BackupId, Model, StoredModel, Utc
from holdfast.models.run import BackupState, Pending


class Datastore(Model):
    """An etcd cluster or SQLite database, as reported by the members that respond."""

    cluster_id: str
    revision: int  # the highest of any member; 0 if unknown
    members: tuple[str, ...] = ()  # the sorted member ids; () if no member could list them
    healthy: tuple[str, ...] = ()  # the nodes whose member is a healthy voter
    has_quorum: bool = False
    is_wiped: bool = False  # it was started empty, and has had fewer writes than the backup to restore
    raft_index: int = Field(default=0, exclude_if=lambda value: not value)  # the highest of any member; 0 if unknown


class Assumptions(Model):
    """The situation for which a plan was made, and which its approval covers."""

    datastore: Datastore | None = None  # None if no member responded
    last_restore: int = 0  # the serial of the newest entry in the restore history; 0 if there was none
    # The keys of the backup's Secrets ("provider:name") that the nodes have, unless the plan restores their files.
    encryption_keys: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    # If no member responded: the checksum of each node's newest write-ahead log file.
    wal_sums: dict[str, str] = Field(default_factory=dict, exclude_if=lambda value: not value)
    # If no member responded: the nodes that had no write-ahead log, with the size of their database file.
    without_log: dict[str, int] = Field(default_factory=dict, exclude_if=lambda value: not value)


class GatePoll(Model):
    """The polling state of the gate. It waits for the nodes' reports, and then for a new emergency backup."""

    since: Utc
    query: str = ""  # distinguishes this query's steps from earlier ones, whose results the nodes keep
    nodes: Pending | None = None
    datastore: Datastore | None = None  # what the nodes reported
    backup: BackupState | None = None
    needs_backup: bool = True  # the run must not continue if the backup fails


class Clearance(StoredModel):
    """A run's `gate.json`: what the gate found when it last let the run pass."""

    at: Utc
    execution: str
    reason: str
    datastore: Datastore | None = None
    emergency: BackupId | None = None  # the backup that the gate took
