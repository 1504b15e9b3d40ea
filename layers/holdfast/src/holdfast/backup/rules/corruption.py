"""Decide which of etcd's members are corrupt, from its alarms and from the members' revisions and hashes.

All members apply the same Raft entries, and an entry raises the revision by one at most. So their revisions differ by
no more than their applied indexes do, unless one has skipped or repeated entries. By default, a running etcd does not
check this. Close revisions prove nothing, though: members agree only if their hashes do.
"""

from collections.abc import Iterable, Sequence
from itertools import combinations, permutations
from statistics import median_low

from holdfast.models.backup import MemberDoubt
from holdfast.models.etcd import EtcdFacts, MemberDigest, MemberStatus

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
    """Return the ids of the members whose data contradicts that of a majority that agrees."""
    if facts is None:
        return frozenset()
    statuses, voters = _comparable(facts), _voters(facts)

    def is_outvoted(status: MemberStatus) -> bool:
        others = [each for each in statuses if each.member_id not in facts.outvoted and _disagree(facts, status, each)]
        return any(not _any_disagree(facts, majority) for majority in combinations(others, voters // 2 + 1))

    return frozenset(each.member_id for each in statuses if is_outvoted(each)).union(facts.outvoted)


def with_doubts(facts: EtcdFacts, doubts: Sequence[MemberDoubt]) -> tuple[EtcdFacts, tuple[MemberDoubt, ...]]:
    """Add what earlier comparisons found. Also return the doubts that the members' present hashes do not end."""
    doubted = {doubt.member_id for doubt in doubts}
    others = [each for each in _comparable(facts) if each.member_id not in doubted]

    def compares_as_equal(doubt: MemberDoubt) -> bool:
        own = facts.digests.get(doubt.member_id) or MemberDigest()
        peers = (_digest(facts, each) for each in others)
        hashes = {peer.hash for peer in peers if _cover_same_revisions(own, peer)}
        return own.revision >= doubt.revision and hashes == {own.hash}

    remaining = tuple(doubt for doubt in doubts if not compares_as_equal(doubt))
    responding = {each.member_id for each in facts.statuses}
    outvoted = responding.intersection(each.member_id for each in remaining if each.contradiction == "outvoted")
    # A member that has joined an outvoted one has its data, and the two must not outvote the others.
    if outvoted and (minority := diverged_members(facts)) and minority.isdisjoint(doubted):
        majority = {each.member_id for each in _comparable(facts)} - minority
        if majority & outvoted:
            return facts.model_copy(update={"outvoted": tuple(sorted(majority))}), remaining
    if 2 * max(len(others), len(outvoted)) <= _voters(facts):
        return facts, remaining
    return facts.model_copy(update={"outvoted": tuple(sorted(outvoted))}), remaining


def has_unattributed_corruption(facts: EtcdFacts | None) -> bool:
    """Return whether there is a CORRUPT alarm or a contradiction, but no current member to blame for it."""
    if facts is None:
        return False
    current = {member.member_id for member in facts.members} | {status.member_id for status in facts.statuses}
    if corrupt_members(facts) & current:
        return False
    return bool(alarmed_members(facts)) or has_unequal_members(facts)


def has_unequal_members(facts: EtcdFacts | None, *, without: str = "") -> bool:
    """Return whether members differ of which none is known to be corrupt. `without` is the id of one that leaves."""
    return facts is not None and _any_disagree(facts, _staying(facts, without))


def disputed_members(facts: EtcdFacts) -> frozenset[str]:
    """Return the ids of the members that differ from another, where neither is known to be corrupt."""
    pairs = (pair for pair in combinations(_staying(facts, ""), 2) if _disagree(facts, *pair))
    return frozenset(status.member_id for pair in pairs for status in pair)


def has_uncompared_members(facts: EtcdFacts | None, *, without: str = "") -> bool:
    """Return whether the hashes of the same members were requested, but some are missing or not comparable."""
    if facts is None or not facts.digests:
        return False
    digests = (_digest(facts, each) for each in _staying(facts, without))
    return not all(_cover_same_revisions(*pair) for pair in combinations(digests, 2))


def members_behind(facts: EtcdFacts) -> frozenset[str]:
    """Return the ids of the members whose revision is lower than the entries that they have applied explain.

    Under load, that can be so for a moment.
    """
    statuses = _comparable(facts)
    return frozenset(
        one.member_id
        for one, other in permutations(statuses, 2)
        if one.leader_id == other.leader_id
        if other.revision - one.revision > max(0, other.raft_applied_index - one.raft_applied_index)
    )


def members_gone_back(facts: EtcdFacts, agreed: int) -> frozenset[str]:
    """Return the ids of the members that are behind both another member and a revision at which all once `agreed`.

    These have lost writes, however many they are, unless a comparison finds that the members agree.
    """
    revisions = {each.member_id: each.revision for each in _comparable(facts)}
    if max(revisions.values(), default=0) < agreed:
        return frozenset()
    return frozenset(member for member in members_behind(facts) if revisions[member] < agreed)


def compared_revision(facts: EtcdFacts | None) -> int:
    """Return the revision at which the hashes of at least two members were compared, or 0."""
    pairs = combinations(facts.digests.values(), 2) if facts else ()
    return next((one.revision for one, other in pairs if _cover_same_revisions(one, other)), 0)


def revision_to_compare(statuses: Iterable[MemberStatus]) -> int:
    """Return the revision at which to hash, or 0 if there are no two members to compare.

    It is the median, because the others may have compacted the revision of a member that is far behind.
    """
    revisions = [each.revision for each in statuses if each.leader_id != "0" and not each.is_learner]
    return median_low(revisions) if len(revisions) > 1 else 0


def _voters(facts: EtcdFacts) -> int:
    return max(sum(not each.is_learner for each in facts.members), len(_comparable(facts)) + len(facts.failures))


def _staying(facts: EtcdFacts, without: str) -> list[MemberStatus]:
    leaving = {without, *corrupt_members(facts)}
    return [each for each in _comparable(facts) if each.member_id not in leaving]


def _comparable(facts: EtcdFacts) -> list[MemberStatus]:
    """Return one status for each voter that has kept up. While a member loads a snapshot, its revision is ahead."""
    serving = (each for each in facts.statuses if each.leader_id != "0" and not each.is_learner)
    current = (each for each in serving if each.raft_applied_index >= max(1, each.raft_index - _TOLERANCE))
    return list({each.member_id: each for each in current}.values())


def _any_disagree(facts: EtcdFacts, statuses: Iterable[MemberStatus]) -> bool:
    return any(_disagree(facts, *pair) for pair in combinations(statuses, 2))


def _disagree(facts: EtcdFacts, one: MemberStatus, other: MemberStatus) -> bool:
    if one.leader_id != other.leader_id:
        return False
    behind, ahead = sorted((one, other), key=lambda each: each.revision)
    first, second = _digest(facts, behind), _digest(facts, ahead)
    if _cover_same_revisions(first, second) and first.hash != second.hash:
        return True
    # A linearizable read includes every write that any member had applied before it.
    if 0 < first.reached < ahead.revision:
        return True
    entries = max(0, ahead.raft_applied_index - behind.raft_applied_index)
    return ahead.revision - behind.revision > entries + _TOLERANCE


def _digest(facts: EtcdFacts, status: MemberStatus) -> MemberDigest:
    return facts.digests.get(status.member_id) or MemberDigest()


def _cover_same_revisions(one: MemberDigest, other: MemberDigest) -> bool:
    return one.revision > 0 and (one.revision, one.compact_revision) == (other.revision, other.compact_revision)
