"""Decide which of etcd's members are corrupt, from its alarms and from the members' revisions.

All members apply the same Raft entries, and an entry raises the revision by one at most. So their revisions differ by
no more than their applied indexes do, unless one has skipped or repeated entries. By default, a running etcd does not
check this.
"""

from itertools import combinations

from holdfast.models.etcd import EtcdFacts, MemberStatus

# etcd does not read its revision and its indexes at the same instant. A real difference soon grows beyond this, because
# Kubernetes' updates compare revisions, and so fail on one side.
_TOLERANCE = 20


def corrupt_members(facts: EtcdFacts | None) -> frozenset[str]:
    """Return the ids of the members that a CORRUPT alarm names, or whose data differs from a majority's."""
    return alarmed_members(facts) | diverged_members(facts)


def alarmed_members(facts: EtcdFacts | None) -> frozenset[str]:
    """Return the ids in the CORRUPT alarms. etcd reports "0" if it cannot tell which member is wrong."""
    return frozenset(alarm.member_id for alarm in facts.alarms if alarm.kind == "CORRUPT") if facts else frozenset()


def diverged_members(facts: EtcdFacts | None) -> frozenset[str]:
    """Return the ids of the members whose revision contradicts those of a majority that agrees."""
    if facts is None:
        return frozenset()
    statuses = _comparable(facts)
    voters = max(sum(not each.is_learner for each in facts.members), len(statuses) + len(facts.failures))

    def is_outvoted(status: MemberStatus) -> bool:
        others = [each for each in statuses if _disagree(status, each)]
        return len(others) > voters // 2 and not any(_disagree(*pair) for pair in combinations(others, 2))

    return frozenset(each.member_id for each in statuses if is_outvoted(each))


def has_unattributed_corruption(facts: EtcdFacts | None) -> bool:
    """Return whether there is a CORRUPT alarm or a contradiction, but no current member to blame for it."""
    if facts is None:
        return False
    current = {member.member_id for member in facts.members} | {status.member_id for status in facts.statuses}
    if corrupt_members(facts) & current:
        return False
    return bool(alarmed_members(facts)) or any(_disagree(*pair) for pair in combinations(_comparable(facts), 2))


def _comparable(facts: EtcdFacts) -> list[MemberStatus]:
    """Return one status for each voter that has kept up. While a member loads a snapshot, its revision is ahead."""
    serving = (each for each in facts.statuses if each.leader_id != "0" and not each.is_learner)
    current = (each for each in serving if each.raft_applied_index >= max(1, each.raft_index - _TOLERANCE))
    return list({each.member_id: each for each in current}.values())


def _disagree(one: MemberStatus, other: MemberStatus) -> bool:
    behind, ahead = sorted((one, other), key=lambda each: each.revision)
    entries = max(0, ahead.raft_applied_index - behind.raft_applied_index)
    return one.leader_id == other.leader_id and ahead.revision - behind.revision > entries + _TOLERANCE
