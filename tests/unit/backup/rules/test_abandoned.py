"""Which side of a split a recorded restore has abandoned."""

from dataclasses import replace

import pytest

from holdfast.backup.rules.abandoned import (
    FinalRestore,
    Side,
    abandoned_nodes,
    final_keys,
    parse_final_restores,
)
from holdfast.catalogue.rules.restore_history import PastRestore, history_key

NOW, RAISED, LISTED = 1_800_000_000, 18 * 10**12, ("n1", "n2", "n3")
RESTORE = FinalRestore("r-1", "revision", RAISED, 5_000, frozenset({"aa"}), frozenset({"n1"}), NOW)
UNRAISED = replace(RESTORE, proof="id", start=5_000)
QUORUM = replace(RESTORE, proof="nodes", start=5_000)


def side(nodes: str, cluster_id: str, revision: int, members: int = 1) -> Side:
    return Side(frozenset(nodes.split()), cluster_id, revision, members)


OLD, NEW = side("n2 n3", "aa", 9_000, 3), side("n1", "bb", RAISED + 7)


def abandoned(*sides: Side, restore: FinalRestore = RESTORE, backup: Side | None = None) -> set[str]:
    return set(abandoned_nodes(sides, [restore], LISTED, lambda _: backup))


@pytest.mark.parametrize(
    ("restore", "restored"),
    [
        (RESTORE, NEW),
        (RESTORE, side("n1", "aa", RAISED)),
        (UNRAISED, side("n1", "bb", 5_001)),
        (QUORUM, side("n1", "aa", 5_001)),
    ],
)
def test_the_abandoned_majority_loses(restore: FinalRestore, restored: Side) -> None:
    assert abandoned(OLD, restored, restore=restore) == {"n2", "n3"}


def test_it_stays_abandoned_while_the_restored_node_is_down() -> None:
    assert abandoned(OLD, backup=NEW) == abandoned(OLD, restore=UNRAISED) == {"n2", "n3"}


def test_members_that_joined_the_restored_cluster_are_not_abandoned_while_its_first_node_is_down() -> None:
    assert not abandoned(side("n2 n3", "bb", RAISED + 9, 3))
    assert not abandoned(side("n2 n3", "aa", 9_000, 3), restore=QUORUM)


def test_a_user_may_go_back_to_the_former_etcd() -> None:
    assert not abandoned(side("n1 n2", "aa", 9_000, 3))
    assert not abandoned(OLD, backup=OLD)
    assert not abandoned_nodes([OLD], [RESTORE], ("n2", "n3"), lambda _: None)


def test_a_wiped_member_is_not_explained_by_the_restore_even_under_its_first_cluster_id() -> None:
    assert not abandoned(side("n1", "aa", 40), side("n2 n3", "bb", RAISED + 9, 3))
    assert abandoned(side("n1", "cc", 40), OLD) == {"n2", "n3"}


def test_members_from_before_an_earlier_restore_name_that_one() -> None:
    later = FinalRestore("r-2", "revision", 2 * RAISED, RAISED + 9, frozenset({"bb"}), frozenset({"n1"}))
    found = abandoned_nodes([OLD, side("n1", "cc", 2 * RAISED)], [RESTORE, later], LISTED, lambda _: None)
    assert {(mark.run_id, mark.revision) for mark in found.values()} == {("r-1", 5_000)}


def test_members_from_between_two_restores_lose_against_the_second() -> None:
    later = FinalRestore("r-2", "revision", 2 * RAISED, RAISED + 9, frozenset({"bb"}), frozenset({"n1"}))
    sides = [side("n2 n3", "bb", RAISED + 50, 3), side("n1", "cc", 2 * RAISED)]
    found = abandoned_nodes(sides, [RESTORE, later], LISTED, lambda _: None)
    assert {node: mark.run_id for node, mark in found.items()} == {"n2": "r-2", "n3": "r-2"}


def test_the_record_counts_only_with_its_entry_in_the_history() -> None:
    restore = replace(RESTORE, nodes=frozenset({"n1.example", "n4"}), former_ids=frozenset({"aa", "0f"}))
    keys = final_keys("prod-1", restore)
    assert parse_final_restores("prod-1", keys) == ()
    assert parse_final_restores("prod-1", [*keys, history_key("prod-1", PastRestore(NOW, RAISED, "r-1"))]) == (restore,)


@pytest.mark.parametrize(("revision", "expected"), [(RAISED, {"n2", "n3"}), (8_000, set())])
def test_an_entry_of_an_earlier_release_decides_if_it_raised_the_revision(revision: int, expected: set[str]) -> None:
    (restore,) = parse_final_restores("prod-1", [history_key("prod-1", PastRestore(NOW, revision, "r-1"))])
    assert abandoned(OLD, side("n1", "bb", revision + 1), restore=restore) == expected
