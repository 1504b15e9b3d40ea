"""The observed state of an etcd cluster. Ids are lowercase hex, as etcdctl prints them; sizes are in bytes."""

from datetime import timedelta
from typing import Literal, Self

from pydantic import Field

from holdfast.errors import HoldfastError
from holdfast.models.base import Model, Utc

# The start of a member's endpoint if its data is in an SQLite file, as on a single K3s server. The file's path follows.
SQLITE_SCHEME = "sqlite://"


class Member(Model):
    """A row of the member list."""

    member_id: str
    name: str  # "" for a member that was added and has not started yet
    client_urls: tuple[str, ...] = ()
    peer_urls: tuple[str, ...] = ()
    is_learner: bool = False


class MemberStatus(Model):
    """Maintenance.Status of one endpoint."""

    endpoint: str
    member_id: str
    version: str
    db_size: int
    db_size_in_use: int
    leader_id: str  # "0" if the member has no leader
    is_learner: bool
    raft_term: int
    raft_index: int
    raft_applied_index: int
    revision: int
    errors: tuple[str, ...] = ()
    db_size_quota: int = 0  # 0 if it is unknown: etcd reports it from 3.6 on, and a node's survey has it too
    # Its database is large, and it has finished no compaction since it started. Only a scan can then compare it.
    lacks_stored_hash: bool = Field(default=False, exclude_if=lambda value: not value)

    @property
    def is_leader(self) -> bool:
        return self.member_id == self.leader_id

    @property
    def is_sqlite(self) -> bool:
        return self.endpoint.startswith(SQLITE_SCHEME)


class EndpointFailure(Model):
    """An endpoint whose status request failed, and its error."""

    endpoint: str
    code: str
    message: str
    hint: str = ""

    @classmethod
    def of(cls, endpoint: str, error: HoldfastError) -> Self:
        return cls(endpoint=endpoint, code=error.code, message=error.message, hint=error.hint)


class Alarm(Model):
    member_id: str
    kind: Literal["NOSPACE", "CORRUPT"]


class MemberDigest(Model):
    """What a member returned after all members had reported their status. A revision is 0 if its query failed."""

    reached: int = 0  # the revision of a linearizable read
    revision: int = 0  # of the hash
    compact_revision: int = 0
    hash: int = 0


class EtcdFacts(Model):
    """The input of the preflight checks."""

    cluster_id: str
    statuses: tuple[MemberStatus, ...]
    failures: tuple[EndpointFailure, ...] = ()
    members: tuple[Member, ...] = ()  # as listed by one member
    alarms: tuple[Alarm, ...] = ()
    # The remaining validity of Holdfast's client certificate at the time of the query.
    client_certificate_left: timedelta | None = None
    # By member id. Only diagnoses and plans request them.
    digests: dict[str, MemberDigest] = Field(default_factory=dict, exclude_if=lambda value: not value)
    # The ids of the members that an earlier comparison outvoted, while a majority of others still responds.
    outvoted: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)

    @property
    def is_sqlite(self) -> bool:
        return any(status.is_sqlite for status in self.statuses)


class HashKV(Model):
    """etcd's CRC-32C over the key space up to `revision`; comparable only at equal `compact_revision`."""

    hash: int
    revision: int
    compact_revision: int


class EtcdHead(Model):
    """A linearizable read: the cluster was at `revision` at some moment between the two times."""

    cluster_id: str
    member_id: str
    version: str  # of the member that responded
    revision: int
    started_at: Utc
    finished_at: Utc
    # The member's committed Raft index before and after the read; 0 if it is unknown.
    raft_index_before: int = 0
    raft_index_after: int = 0
