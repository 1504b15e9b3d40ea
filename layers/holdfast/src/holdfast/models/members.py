"""The operator's view of an etcd cluster: member health, fault tolerance and possible replacements."""

from typing import Literal

from pydantic import Field

from holdfast.models.base import ClusterId, ExecutionInput, Model
from holdfast.models.data_loss import LostData
from holdfast.models.health import Diagnosis
from holdfast.models.plan import Finding

# "no leader": the member responds but has no leader. "not started": it was added but never came up.
Health = Literal["healthy", "no leader", "corrupt", "no answer", "not started"]


class MemberRow(Model):
    """One etcd member. Sizes are in bytes."""

    name: str
    member_id: str
    node: str = ""  # "" when the member's node is not known
    health: Health
    is_learner: bool = False
    is_leader: bool = False
    version: str = ""
    db_size: int | None = None  # this field and the next two are None if the member is unreachable
    db_size_in_use: int | None = None
    revision: int | None = None
    problem: str = ""  # why the member is unreachable, if known


class Replacement(Model):
    """Whether a node's member can be replaced now."""

    node: str
    member: str  # "" if etcd's member list has no member for the node
    refusals: tuple[Finding, ...]  # empty when the member can be replaced
    cause: str = ""  # the problem, as an identifier; "" if the driver cannot determine it
    reason: str = ""  # the problem, as a sentence
    command: str


class MemberReport(Model):
    """The members of a cluster, and how many more may fail."""

    cluster_id: ClusterId
    members: tuple[MemberRow, ...]
    voters: int
    healthy: int
    needed: int  # the quorum size
    # How many more voters can fail before quorum is lost. -N means that quorum is lost until N voters recover.
    may_fail: int
    replacements: tuple[Replacement, ...]
    notes: tuple[str, ...] = ()
    # Set if the cluster has lost its data. It then needs a restore, so there are no replacements.
    lost_data: LostData | None = Field(default=None, exclude_if=lambda value: value is None)
    verdict: Diagnosis | None = None


class DiagnoseEvent(ExecutionInput):
    """The input of the function diagnose."""

    cluster: str = Field(min_length=1, max_length=100)  # an id, or its beginning
