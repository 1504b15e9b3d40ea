"""Choose the member to take a snapshot from, and explain the choice."""

from collections.abc import Mapping, Sequence

from holdfast.backup.rules.corruption import (
    alarmed_members,
    corrupt_members,
    diverged_members,
    has_unattributed_corruption,
)
from holdfast.errors import RefusedError
from holdfast.models.backup import Contradiction, MemberDoubt
from holdfast.models.etcd import EtcdFacts, MemberStatus
from holdfast.models.plan import MemberChoice

# How many Raft entries a member may lag behind the most advanced one. A small lag is normal, because the members are
# queried at different times.
MAX_LAG = 1_000


def choose_member(
    facts: EtcdFacts, unusable: Mapping[str, str] | None = None, doubts: Sequence[MemberDoubt] = ()
) -> MemberChoice:
    """Choose a responding voting member that is not corrupt, preferring an up-to-date follower to the leader.

    A snapshot is read from the member's own file, so it works without a quorum and despite a NOSPACE alarm. Without a
    quorum, the most advanced member is chosen. Learners are never chosen, because before etcd 3.4.28 the snapshot call
    hangs on them. Ties are broken by name and endpoint. `unusable` maps a member's id to the reason that its node
    cannot take a snapshot. A member with one of the `doubts` is the last resort, and its snapshot inherits the doubt.

    Raises RefusedError `no_member_answers`, `only_learners_answer`, `members_corrupt` or `no_usable_node`.
    """
    unusable = unusable or {}
    contradictions = {doubt.member_id: doubt.contradiction for doubt in doubts}
    candidates = _least_doubted(_usable(_candidates(facts), facts, unusable), contradictions)
    unusable = {**dict.fromkeys(contradictions, "its data differed in an earlier backup"), **unusable}
    if facts.is_sqlite:
        chosen, description = candidates[0], "the only server, and uses SQLite"
    elif quorum_lost(facts):
        chosen = min(candidates, key=lambda status: (_lag(facts, status), *_tie_breaker(facts, status)))
        description = "the most advanced voting member that responds; quorum is lost"
    elif has_unattributed_corruption(facts):  # a member that has skipped entries lacks acknowledged writes
        chosen = min(candidates, key=lambda status: (-status.revision, *_preference(facts, status)))
        description = "the member with the highest revision; the members' data may differ"
    else:
        chosen = min(candidates, key=lambda status: _preference(facts, status))
        description = _describe_choice(facts, chosen, single_endpoint=len(facts.statuses) + len(facts.failures) == 1)
    skipped = [_describe_skipped(facts, status, unusable) for status in facts.statuses if status is not chosen]
    skipped += [f"{failure.endpoint} ({failure.code})" for failure in facts.failures]
    reason = f"{_label(facts, chosen)} is {description}" + (f"; passed over: {', '.join(skipped)}" if skipped else "")
    return MemberChoice(
        endpoint=chosen.endpoint,
        member_id=chosen.member_id,
        name=_name(facts, chosen),
        version=chosen.version,
        reason=reason,
        contradiction=contradictions.get(chosen.member_id, ""),
    )


def standby_members(
    facts: EtcdFacts,
    chosen: MemberChoice,
    unusable: Mapping[str, str],
    nodes: Mapping[str, str],
    doubts: Sequence[MemberDoubt] = (),
) -> tuple[MemberChoice, ...]:
    """Return the members to try if the chosen one's snapshot fails, best first. `nodes` maps member ids to nodes.

    A member that may lack writes of the chosen one is no substitute for it.
    """
    statuses = {status.member_id: status for status in facts.statuses}
    passed_over = {**unusable, chosen.member_id: "its snapshot failed"}
    standbys = []
    for _ in statuses:
        try:
            choice = choose_member(facts, passed_over, doubts)
        except RefusedError:
            break
        if choice.member_id in nodes and _is_as_recent(facts, statuses[choice.member_id], statuses[chosen.member_id]):
            standbys.append(choice.model_copy(update={"node": nodes[choice.member_id]}))
            passed_over[choice.member_id] = "its snapshot failed"
        else:
            passed_over[choice.member_id] = "may lack recent writes"
    return tuple(standbys)


def _least_doubted(candidates: list[MemberStatus], contradictions: Mapping[str, Contradiction]) -> list[MemberStatus]:
    undoubted = [status for status in candidates if status.member_id not in contradictions]
    disputed = [status for status in candidates if contradictions.get(status.member_id) == "disputed"]
    return undoubted or disputed or candidates


def _is_as_recent(facts: EtcdFacts, status: MemberStatus, chosen: MemberStatus) -> bool:
    is_following = status.leader_id != "0" and _lag(facts, status) <= MAX_LAG
    return status.revision >= chosen.revision or (is_following and not has_unattributed_corruption(facts))


def quorum_lost(facts: EtcdFacts) -> bool:
    """Return whether no responding member has a leader. This is also briefly true during an election."""
    return all(status.leader_id == "0" for status in facts.statuses)


def _candidates(facts: EtcdFacts) -> list[MemberStatus]:
    if not facts.statuses:
        raise RefusedError(
            "no_member_answers",
            "no etcd member responds, so no snapshot can be taken",
            hint=_RESTORE_HINT,
        )
    voting = [status for status in facts.statuses if not status.is_learner]
    if not voting:
        raise RefusedError(
            "only_learners_answer",
            "only learners respond, but a snapshot needs a voting member",
            hint="Add the voting members' endpoints to the cluster file, or find out why they are unreachable.",
        )
    intact = [status for status in voting if status.member_id not in corrupt_members(facts)]
    if not intact:
        raise RefusedError(
            "members_corrupt",
            "every responding voting member has a CORRUPT alarm",
            hint="Do not restart them. Compare HashKV per member, and restore from the newest verified backup.",
        )
    return intact


def _usable(candidates: list[MemberStatus], facts: EtcdFacts, unusable: Mapping[str, str]) -> list[MemberStatus]:
    usable = [status for status in candidates if status.member_id not in unusable]
    if not usable:
        reasons = "; ".join(f"{_label(facts, status)}: {unusable[status.member_id]}" for status in candidates)
        raise RefusedError(
            "no_usable_node",
            f"no node with a healthy member can take a snapshot: {reasons}",
            hint="Free up space or install the missing tools on one of them. For details: holdfast cluster check.",
        )
    return usable


_RESTORE_HINT = "Check the endpoints' errors. If every member is lost, restore from the newest verified backup."


def _preference(facts: EtcdFacts, status: MemberStatus) -> tuple[bool, bool, bool, bool, int, str, str]:
    """Return a sort key; lower is better."""
    lag = _lag(facts, status)
    return (
        status.leader_id == "0",
        lag > MAX_LAG,
        status.lacks_stored_hash,
        status.is_leader,
        lag,
        *_tie_breaker(facts, status),
    )


def _tie_breaker(facts: EtcdFacts, status: MemberStatus) -> tuple[str, str]:
    return _name(facts, status), status.endpoint


def _lag(facts: EtcdFacts, status: MemberStatus) -> int:
    return max(other.raft_applied_index for other in facts.statuses) - status.raft_applied_index


def _name(facts: EtcdFacts, status: MemberStatus) -> str:
    return next((member.name for member in facts.members if member.member_id == status.member_id), "")


def _label(facts: EtcdFacts, status: MemberStatus) -> str:
    return _name(facts, status) or f"member {status.member_id}"


def _describe_choice(facts: EtcdFacts, chosen: MemberStatus, *, single_endpoint: bool) -> str:
    if single_endpoint:
        return "the only member" if len(facts.members) <= 1 else "the only member that was queried"
    role = "the leader (no follower is usable and up to date)" if chosen.is_leader else "a follower"
    lag = _lag(facts, chosen)
    return f"{role}, {_entries(lag)} behind the most advanced" if lag else f"{role}, up to date"


def _describe_skipped(facts: EtcdFacts, status: MemberStatus, unusable: Mapping[str, str]) -> str:
    lag = _lag(facts, status)
    conditions = [
        (unusable.get(status.member_id, ""), status.member_id in unusable),
        ("learner", status.is_learner),
        ("CORRUPT alarm", status.member_id in alarmed_members(facts)),
        ("its data differs", status.member_id in diverged_members(facts)),
        ("cut off from the leader", status.leader_id == "0" and not quorum_lost(facts)),
        ("has no stored hash", status.lacks_stored_hash),
        ("leader", status.is_leader),
        (f"{_entries(lag)} behind", lag > 0),
    ]
    reasons = [text for text, applies in conditions if applies] or ["equally good"]
    return f"{_label(facts, status)} ({', '.join(reasons)})"


def _entries(count: int) -> str:
    return "1 entry" if count == 1 else f"{count} entries"
