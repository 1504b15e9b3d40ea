"""A member is corrupt only if an alarm names it, or no order of queries could explain its revision."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from builders.etcd_facts import etcd_facts, failure, status
from holdfast.backup.rules.corruption import (
    corrupt_members,
    has_unattributed_corruption,
    has_uncompared_members,
    has_unequal_members,
)
from holdfast.backup.rules.member_choice import choose_member
from holdfast.formats.node_output.etcdctl import alarms_in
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
