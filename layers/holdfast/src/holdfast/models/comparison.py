"""The comparison of a snapshot's HashKV with that of the live members."""

from typing import Literal

from pydantic import Field

from holdfast.models.base import Model, StoredModel
from holdfast.models.etcd import HashKV
from holdfast.models.log_status import LogProof
from holdfast.models.run import BackupState
from holdfast.models.text import SafeText


class MemberHash(StoredModel):
    member: str  # a node's name or an endpoint
    hash_kv: HashKV | None = None
    error: SafeText = ""  # why there is no hash
    has_skipped_writes: bool = Field(default=False, exclude_if=lambda value: not value)


class Compactions(Model):
    """What a member's metrics show of its compactions."""

    revision: int  # of the newest one, which may still be running; -1 if there was none
    earlier: int = 0  # of the one before, if it is known
    has_finished_one: bool  # since the member started
    is_running: bool = False
    idle_s: int = 0  # since it last finished one


class HashProgress(Model):
    """The members' answers in a comparison so far, by node or endpoint."""

    compactions: dict[str, Compactions | None] = Field(default_factory=dict)  # None if the metrics cannot be read
    stored: dict[str, MemberHash] = Field(default_factory=dict)
    scanned: dict[str, MemberHash] = Field(default_factory=dict)


class Comparison(StoredModel):
    """`comparison.json` of a backup run."""

    # incomplete: no difference was found, but some members could not be compared with the snapshot.
    result: Literal["equal", "different", "incomplete"]
    snapshot: HashKV
    members: tuple[MemberHash, ...]
    # Set if the hashes are those that the members stored when they compacted this revision. The snapshot then counts
    # as equal to the member that it was taken from.
    compared_revision: int = Field(default=0, exclude_if=lambda value: not value)


class CompareState(BackupState):
    """The input of the Compare state. Its extra fields are in a subclass, so the other states' input is unchanged."""

    hashes: tuple[MemberHash, ...] = ()  # the scans of earlier polls
    # Their other answers, which only a large cluster has.
    hashing: HashProgress | None = Field(default=None, exclude_if=lambda value: value is None)
    comparison: Comparison | None = None
    # Set once the members are compared, if the cluster has a continuous log.
    proof: LogProof | None = Field(default=None, exclude_if=lambda value: value is None)


class CompareEvent(Model):
    state: CompareState
