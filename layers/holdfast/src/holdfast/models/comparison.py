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


class Comparison(StoredModel):
    """`comparison.json` of a backup run."""

    # incomplete: no difference was found, but some members could not be compared with the snapshot.
    result: Literal["equal", "different", "incomplete"]
    snapshot: HashKV
    members: tuple[MemberHash, ...]


class CompareState(BackupState):
    """The input of the Compare state. Its extra fields are in a subclass, so the other states' input is unchanged."""

    hashes: tuple[MemberHash, ...] = ()  # collected by earlier polls
    comparison: Comparison | None = None
    # Set once the members are compared, if the cluster has a continuous log.
    proof: LogProof | None = Field(default=None, exclude_if=lambda value: value is None)


class CompareEvent(Model):
    state: CompareState
