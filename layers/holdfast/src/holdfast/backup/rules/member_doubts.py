"""Decide from a comparison which members are in doubt, and whether its backup is.

A member is `outvoted` if a majority agrees on other data, and `disputed` if members differ and no majority decides.
A member that has the data of an outvoted one, as after joining it, shares its doubt and gives it no majority.
Members that have lost writes which all once had, and another still has, are outvoted, even if they are the majority.
The doubt ends when the member compares as equal, is replaced, or is restored.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Literal

from holdfast.backup.rules.conflicts import SNAPSHOT, conflict_in
from holdfast.common.text.name_lists import join_all
from holdfast.models.backup import Contradiction, MemberDoubt, SnapshotSource
from holdfast.models.comparison import Comparison
from holdfast.models.plan import Finding, refuse

MEMBERS_UNEQUAL = "members_unequal"


def doubt_of(doubts: Iterable[MemberDoubt], member: str, member_id: str = "") -> Contradiction:
    """Return the doubt about the member on a node or at an endpoint. A stopped member reports no `member_id`."""
    for doubt in doubts:
        if doubt.member_id == member_id if doubt.member_id and member_id else doubt.member == member:
            return doubt.contradiction
    return ""


def without_replaced(
    doubts: Iterable[MemberDoubt], ids: Mapping[str, str], listed: Collection[str]
) -> tuple[MemberDoubt, ...]:
    """Drop the members that have left. `ids` are those of the responding ones; `listed` is empty if it is unknown."""

    def has_left(doubt: MemberDoubt) -> bool:
        if listed and doubt.member_id:
            return doubt.member_id not in listed
        return ids.get(doubt.member, doubt.member_id) != doubt.member_id

    return tuple(doubt for doubt in doubts if not has_left(doubt))


def add_doubt(
    doubts: Iterable[MemberDoubt], ids: Mapping[str, str], contradiction: Literal["outvoted", "disputed"], revision: int
) -> tuple[MemberDoubt, ...]:
    """Add the members in `ids`, by node or endpoint, unless they have that doubt already, or a worse one."""
    found = {doubt.member: doubt for doubt in doubts}
    for member, member_id in ids.items():
        if doubt_of(found.values(), member, member_id) not in (contradiction, "outvoted"):
            found[member] = MemberDoubt(
                member=member, member_id=member_id, contradiction=contradiction, revision=revision
            )
    return tuple(found[member] for member in sorted(found))


def doubts_after(
    comparison: Comparison, before: Sequence[MemberDoubt], ids: Mapping[str, str]
) -> tuple[MemberDoubt, ...]:
    """Return the members that are in doubt after a comparison. `ids` has the members' ids by node or endpoint."""
    revision = comparison.compared_revision or comparison.snapshot.revision
    vouched = _vouched_members(comparison, before)
    # A stored hash from before the difference was found may not cover it.
    doubts = tuple(each for each in before if each.member not in vouched or revision < each.revision)
    for member, contradiction in _contradictions(comparison, before).items():
        if member != SNAPSHOT and contradiction:
            doubts = add_doubt(doubts, {member: ids.get(member, "")}, contradiction, revision)
    return doubts


def snapshot_contradiction(
    comparison: Comparison, doubts: Sequence[MemberDoubt], source: SnapshotSource
) -> Contradiction:
    """Return the doubt about the compared snapshot. `doubts` is the result of `doubts_after`."""
    return source_doubt(doubts, source) or _contradictions(comparison, doubts).get(SNAPSHOT, "")


def source_doubt(doubts: Iterable[MemberDoubt], source: SnapshotSource) -> Contradiction:
    """Return the doubt about the member that a snapshot was taken from."""
    return doubt_of(doubts, source.node or source.endpoint, source.member_id)


def is_vouched_for(comparison: Comparison, member: str) -> bool:
    """Return whether a comparison found that a member agreed with the others."""
    return member in _vouched_members(comparison, ())


def _contradictions(comparison: Comparison, doubts: Iterable[MemberDoubt]) -> dict[str, Contradiction]:
    groups, credible = conflict_in(comparison).values(), _credible_groups(comparison, doubts)
    if majority := _majority(comparison, credible):
        credible = [majority]
    found: dict[str, Contradiction] = {
        member: "outvoted" for group in groups if group not in credible for member in group
    }
    if len(credible) > 1:
        found |= {member: "disputed" for group in credible for member in group}
    return found


def _credible_groups(comparison: Comparison, doubts: Iterable[MemberDoubt]) -> list[list[str]]:
    """Return the groups that differ, without those of an outvoted member: to differ from that is no evidence."""
    groups = list(conflict_in(comparison).values())
    corrupt = {doubt.member for doubt in doubts if doubt.contradiction == "outvoted"}
    credible = [group for group in groups if corrupt.isdisjoint(group)]
    return credible if any(group != [SNAPSHOT] for group in credible) else groups


def _majority(comparison: Comparison, groups: Iterable[list[str]]) -> list[str] | None:
    return next((group for group in groups if 2 * len({*group} - {SNAPSHOT}) > len(comparison.members)), None)


def _vouched_members(comparison: Comparison, doubts: Iterable[MemberDoubt]) -> set[str]:
    """Return the members that agree with a majority or, if nothing differs, with a member that is not in doubt."""
    if groups := _credible_groups(comparison, doubts):
        return set(_majority(comparison, groups) or ())
    doubted, vouched = {doubt.member for doubt in doubts}, set()
    for hashed in {each.hash_kv for each in comparison.members if each.hash_kv}:
        group = [each.member for each in comparison.members if each.hash_kv == hashed]
        if _majority(comparison, [group]) or (len(group) > 1 and not doubted.issuperset(group)):
            vouched.update(group)
    return vouched


def members_differ_finding(cluster_id: str, doubts: Sequence[MemberDoubt]) -> Finding:
    """Return the finding that lasts while members differ. `doubts` is empty if their record is unreadable."""
    text = "etcd's members hold different data"
    if outvoted := [doubt.member for doubt in doubts if doubt.contradiction == "outvoted"]:
        witness = "a majority" if len(doubts) == 1 else "a comparison"  # several may leave no majority
        text += f": {witness} contradicts {join_all(outvoted)}"
    elif doubts:
        text += f": {join_all([doubt.member for doubt in doubts])} differ, and no majority decides"
    return refuse(MEMBERS_UNEQUAL, text, f"Get the command that fixes it: holdfast member status {cluster_id}")
