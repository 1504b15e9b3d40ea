"""A member is corrupt only if an alarm names it, or no order of queries could explain its revision."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from builders.etcd_facts import etcd_facts, failure, member, status
from holdfast.backup.rules.corruption import (
    compared_revision,
    corrupt_members,
    disputed_members,
    has_unattributed_corruption,
    has_uncompared_members,
    has_unequal_members,
    members_behind,
    members_gone_back,
    revision_to_compare,
    with_doubts,
)
from holdfast.backup.rules.member_choice import choose_member
from holdfast.formats.node_output.etcdctl import alarms_in
from holdfast.models.backup import MemberDoubt
from holdfast.models.etcd import Alarm, EtcdFacts, MemberDigest, MemberStatus
from holdfast.restore.inspection.rules.quorum import tally


def at(number: int, applied: int, revision: int, **fields: object) -> MemberStatus:
    return status(number, applied=applied).model_copy(update={"revision": revision, **fields})


@given(st.lists(st.tuples(st.integers(1, 10**5), st.floats(0, 1)), min_size=3, max_size=3), st.permutations([1, 2, 3]))
def test_members_that_are_queried_at_any_points_of_one_history_agree(
    steps: list[tuple[int, float]], order: list[int]
) -> None:
    applied, revision, statuses = 0, 1, []
    for number, (entries, share_of_writes) in zip(order, steps, strict=True):
        applied, revision = applied + entries, revision + int(entries * share_of_writes)
        statuses.append(at(number, applied, revision))
    facts = etcd_facts(*statuses)
    assert (corrupt_members(facts), has_unattributed_corruption(facts)) == (frozenset(), False)


@pytest.mark.parametrize("revision", [2_400, 3_100], ids=["skipped entries", "repeated entries"])
def test_a_member_that_contradicts_the_majority_is_neither_counted_nor_backed_up(revision: int) -> None:
    facts = etcd_facts(at(1, 3_200, 2_750), at(2, 3_201, revision), at(3, 3_200, 2_750))
    assert corrupt_members(facts) == {"a2"}
    assert (tally(facts).healthy, choose_member(facts).member_id) == (2, "a3")


def test_of_two_members_that_disagree_neither_is_blamed() -> None:
    facts = etcd_facts(at(1, 3_200, 2_750), at(2, 3_200, 2_400), failures=(failure(3),))
    assert (corrupt_members(facts), has_unattributed_corruption(facts)) == (frozenset(), True)


def test_a_member_that_is_loading_a_snapshot_is_not_compared() -> None:
    facts = etcd_facts(at(1, 9_000, 8_000), at(2, 9_000, 8_000), at(3, 500, 8_400, raft_index=9_400))
    assert (corrupt_members(facts), has_unattributed_corruption(facts)) == (frozenset(), False)


def test_an_alarm_without_a_member_id_is_read_from_a_status() -> None:
    assert alarms_in(["alarm:CORRUPT "]) == (Alarm(member_id="0", kind="CORRUPT"),)


def compared(*members: tuple[int, MemberDigest]) -> EtcdFacts:
    """Take each member's revision and digest."""
    statuses = [at(number, 3_200, revision) for number, (revision, _) in enumerate(members, start=1)]
    digests = {each.member_id: digest for each, (_, digest) in zip(statuses, members, strict=True)}
    return etcd_facts(*statuses).model_copy(update={"digests": digests})


def test_close_revisions_are_no_majority() -> None:
    facts = compared(*((revision, MemberDigest(reached=revision)) for revision in (100, 105, 135)))
    assert (corrupt_members(facts), has_unequal_members(facts, without="a3")) == (frozenset(), True)


@pytest.mark.parametrize(
    ("hashes", "corrupt", "is_split"), [((7, 7, 7), set(), False), ((7, 8, 7), {"a2"}, False), ((7, 8, 9), set(), True)]
)
def test_at_equal_revisions_the_hashes_decide(hashes: tuple[int, ...], corrupt: set[str], is_split: bool) -> None:
    facts = compared(*((100, MemberDigest(reached=140, revision=100, hash=each)) for each in hashes))
    assert (corrupt_members(facts), has_unequal_members(facts)) == (frozenset(corrupt), is_split)
    assert not has_uncompared_members(facts)


@pytest.mark.parametrize("odd", [MemberDigest(), MemberDigest(revision=100, compact_revision=50, hash=8)])
def test_a_timeout_or_a_compaction_proves_neither_a_difference_nor_agreement(odd: MemberDigest) -> None:
    usual = MemberDigest(revision=100, hash=7)
    facts = compared((100, usual), (100, usual), (100, odd))
    assert (corrupt_members(facts), has_uncompared_members(facts)) == (frozenset(), True)
    assert not has_uncompared_members(facts, without="a3")


def hashed(*hashes: int, revision: int = 100) -> EtcdFacts:
    facts = compared(*((100, MemberDigest(reached=100, revision=revision, hash=each)) for each in hashes))
    return facts.model_copy(update={"members": tuple(member(number + 1) for number in range(len(hashes)))})


def outvoted(*numbers: int) -> list[MemberDoubt]:
    return [MemberDoubt(member=f"n{n}", member_id=f"a{n}", contradiction="outvoted", revision=100) for n in numbers]


@pytest.mark.parametrize(("named", "corrupt", "is_unattributed"), [("a3", {"a3"}, False), ("0", {"0"}, True)])
def test_an_alarm_blames_a_listed_member_even_if_it_is_down(
    named: str, corrupt: set[str], is_unattributed: bool
) -> None:
    alarms = (Alarm(member_id=named, kind="CORRUPT"), Alarm(member_id="a1", kind="NOSPACE"))
    facts = etcd_facts(status(1), status(2), alarms=alarms)
    assert (set(corrupt_members(facts)), has_unattributed_corruption(facts)) == (corrupt, is_unattributed)


def test_without_facts_nothing_is_claimed() -> None:
    assert (set(corrupt_members(None)), has_unattributed_corruption(None), compared_revision(None)) == (set(), False, 0)
    assert not has_uncompared_members(None)
    assert not has_uncompared_members(etcd_facts())


def test_two_of_four_are_no_majority() -> None:
    facts = hashed(7, 7, 8, 9)
    assert (set(corrupt_members(facts)), set(disputed_members(facts))) == (set(), {"a1", "a2", "a3", "a4"})
    assert disputed_members(hashed(7, 8)) == {"a1", "a2"}


@pytest.mark.parametrize(("listed", "failures"), [(5, ()), (0, (failure(4), failure(5)))])
def test_members_that_are_down_still_count_as_voters(listed: int, failures: tuple[object, ...]) -> None:
    members = tuple(member(number + 1) for number in range(listed))
    assert not corrupt_members(hashed(7, 7, 8).model_copy(update={"members": members, "failures": failures}))


@pytest.mark.parametrize("fields", [{"is_learner": True}, {"leader_id": "0"}, {"leader_id": "a3"}])
def test_a_learner_or_a_member_with_another_leader_is_not_compared(fields: dict[str, object]) -> None:
    facts = etcd_facts(at(1, 3_200, 2_750), at(2, 3_200, 2_750), at(3, 3_200, 100, **fields))
    assert (set(corrupt_members(facts)), set(members_behind(facts)), has_unequal_members(facts)) == (
        set(),
        set(),
        False,
    )


@pytest.mark.parametrize(
    ("facts", "corrupt", "remains"),
    [
        pytest.param(hashed(7, 7, 7), set(), False, id="it compares as equal"),
        pytest.param(hashed(7, 7, 7, revision=99), {"a3"}, True, id="at a revision from before the difference"),
        pytest.param(etcd_facts(), {"a3"}, True, id="no comparison"),
        pytest.param(hashed(7, 8, 8), {"a2", "a3"}, True, id="another member has copied its data"),
        pytest.param(etcd_facts(status(2), status(3)), set(), True, id="too few others respond"),
    ],
)
def test_an_outvoted_member_stays_corrupt_until_it_compares_as_equal(
    facts: EtcdFacts, corrupt: set[str], remains: bool
) -> None:
    facts, remaining = with_doubts(facts, outvoted(3))
    assert (set(corrupt_members(facts)), bool(remaining)) == (corrupt, remains)


def test_half_of_the_voters_do_not_uphold_a_doubt() -> None:
    facts = etcd_facts(status(1), status(2), status(3), members=tuple(map(member, (1, 2, 3, 4))))
    assert not corrupt_members(with_doubts(facts, outvoted(3))[0])


def test_an_outvoted_member_that_is_not_compared_does_not_taint_the_majority() -> None:
    facts = hashed(7, 7, 7, 8)
    facts = facts.model_copy(update={"statuses": (*facts.statuses, status(5, leader=0))})
    assert corrupt_members(with_doubts(facts, outvoted(5))[0]) == {"a4", "a5"}


def test_a_disputed_member_is_not_corrupt() -> None:
    disputed = outvoted(3)[0].model_copy(update={"contradiction": "disputed"})
    assert not corrupt_members(with_doubts(etcd_facts(), [disputed])[0])


def test_a_majority_that_was_found_to_have_lost_writes_stays_outvoted() -> None:
    assert corrupt_members(with_doubts(etcd_facts(), outvoted(2, 3))[0]) == {"a2", "a3"}


@pytest.mark.parametrize(
    ("applied", "revision", "agreed", "is_behind", "has_gone_back"),
    [
        (3_200, 99, 100, True, True),
        (3_200, 99, 99, True, False),
        (3_200, 99, 101, True, False),
        (3_199, 99, 100, False, False),
        (3_199, 98, 100, True, True),
        (3_201, 100, 100, False, False),
    ],
)
def test_a_member_has_gone_back_if_it_lacks_writes_that_all_once_had(
    applied: int, revision: int, agreed: int, is_behind: bool, has_gone_back: bool
) -> None:
    facts = etcd_facts(at(1, 3_200, 100), at(2, applied, revision))
    assert members_behind(facts) == ({"a2"} if is_behind else set())
    assert members_gone_back(facts, agreed) == ({"a2"} if has_gone_back else set())


def test_members_are_compared_at_the_median_revision_of_the_voters_that_have_a_leader() -> None:
    first, second, third = at(1, 9, 300), at(2, 9, 200), at(3, 9, 100)
    ignored = (at(4, 9, 50, is_learner=True), at(5, 9, 50, leader_id="0"))
    assert revision_to_compare((first, second, third, *ignored)) == revision_to_compare((first, second)) == 200
    assert revision_to_compare((first, *ignored)) == 0
    assert (compared_revision(hashed(7, 7)), compared_revision(hashed(7, 7, revision=0))) == (100, 0)
