"""Quorum arithmetic: etcd needs a majority of all voting members, healthy or not."""

from dataclasses import dataclass

from holdfast.backup.rules.corruption import corrupt_members
from holdfast.common.text.figures import plural
from holdfast.models.etcd import EtcdFacts


@dataclass(frozen=True)
class Tally:
    """The number of voters, and how many of them are healthy. Learners do not vote."""

    voters: int
    healthy: int

    @property
    def needed(self) -> int:
        return quorum_of(self.voters)

    @property
    def has_quorum(self) -> bool:
        return self.voters > 0 and self.healthy >= self.needed

    def __str__(self) -> str:
        return f"{self.healthy} of {plural(self.voters, 'voter')} healthy, {self.needed} needed"


def quorum_of(voters: int) -> int:
    return voters // 2 + 1


def healthy_voters(facts: EtcdFacts) -> frozenset[str]:
    """Return the ids of voters that respond, have a leader and are not corrupt.

    To be safe, a member that Holdfast cannot reach counts as unhealthy, even though its peers may reach it.
    """
    corrupt = corrupt_members(facts)
    return frozenset(
        status.member_id
        for status in facts.statuses
        if not status.is_learner and status.leader_id != "0" and status.member_id not in corrupt
    )


def tally(facts: EtcdFacts, *, without: str = "", member_nodes: int = 0) -> Tally:
    """Count the voters, treating the member with the id `without` as unhealthy.

    If the member list is unavailable, the count is the number of responding voters or `member_nodes`, whichever is
    greater. Responses alone would mislead: for a few seconds after the quorum is lost, the last member cannot list the
    others but still reports a leader.
    """
    listed = {member.member_id for member in facts.members if not member.is_learner}
    voters = listed or {status.member_id for status in facts.statuses if not status.is_learner}
    healthy = (healthy_voters(facts) & voters) - {without}
    return Tally(voters=len(listed) or max(len(voters), member_nodes), healthy=len(healthy))
