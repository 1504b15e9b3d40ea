"""Which other states of a cluster are compared with a restore's source, because they may have writes that it lacks."""

from typing import Any

import pytest

from builders.listed_logs import CLUSTER, ListedTimeline
from builders.listings import (
    ACCEPTED,
    DAMAGED,
    EMERGENCY,
    GOOD,
    IMPORTED,
    SEALED,
    UNDONE,
    Fields,
    history,
    id_of,
    restored_from,
    state,
)
from builders.node_copies import node_copy
from holdfast.catalogue.rules.assessment import assess_backups
from holdfast.continuous.rules.ranges import build_timeline
from holdfast.models.restore_source import NodeCopy, OwnHistory, RestoreSource, SourceSearch
from holdfast.models.salvage import SalvageReport
from holdfast.restore.source.rules.rivals import (
    OTHER_HISTORY_GAP,
    Rival,
    rival_backups,
    rivals_in_log,
    rivals_on_nodes,
    with_rival,
)

CHOSEN = node_copy("n1", 50)
FROM_NODE = RestoreSource(kind="file", node="n1", backup=CHOSEN.backup_id)


@pytest.mark.parametrize(
    ("other", "suspects"),
    [
        pytest.param(node_copy("n2", 45), [False], id="behind"),
        pytest.param(node_copy("n2", 45, history=1), [True], id="another history"),
        pytest.param(node_copy("n2", 45, stays_apart=True), [True], id="it refuses to join"),
        pytest.param(node_copy("n2", 39, problem="is behind what is stored"), [False], id="behind the backups"),
        pytest.param(node_copy("n2", 40, problem="was wiped"), [], id="another problem"),
        pytest.param(node_copy("n2", 45, is_damaged=True), [], id="damaged"),
        pytest.param(node_copy("n2", 45, contradiction="outvoted"), [], id="corrupt"),
        pytest.param(node_copy("n2", None), [], id="unread"),
    ],
)
def test_a_node_that_lost_only_by_its_revision_is_a_rival(other: NodeCopy, suspects: list[bool]) -> None:
    search = SourceSearch(copies=(CHOSEN, other), history=OwnHistory(revision=40))
    assert [rival.is_suspect for rival in rivals_on_nodes("prod-1", search, FROM_NODE)] == suspects


@pytest.mark.parametrize(
    ("source", "is_split"), [(FROM_NODE, True), (RestoreSource(kind="backup", backup=id_of(0)), False)]
)
def test_every_node_is_suspect_if_they_are_split_or_all_discarded(source: RestoreSource, is_split: bool) -> None:
    search = SourceSearch(copies=(CHOSEN, node_copy("n2", 45)), is_split=is_split)
    assert {rival.is_suspect for rival in rivals_on_nodes("prod-1", search, source)} == {True}


def backups_to_compare(
    *changes: Fields, source: RestoreSource = FROM_NODE, was_restored: bool = False, **search: Any
) -> dict[int, bool]:
    """Return the position of each rival, and whether it is suspect."""
    entries = history(*changes)
    ranked, found = assess_backups(entries), SourceSearch(copies=(CHOSEN,), **search)
    rivals = {
        rival.command.split()[-1]: rival for rival in rival_backups(ranked, source, found, lambda _: was_restored)
    }
    return {
        index: rivals[entry.backup_id].is_suspect for index, entry in enumerate(entries) if entry.backup_id in rivals
    }


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        pytest.param((GOOD, GOOD, GOOD), [1, 2], id="the last two"),
        pytest.param((IMPORTED, IMPORTED, GOOD, GOOD), [1, 2, 3], id="the last import"),
        pytest.param((GOOD, GOOD, EMERGENCY, GOOD, GOOD), [1, 2, 3, 4], id="around an emergency"),
        pytest.param((GOOD, GOOD, SEALED), [1, 2], id="not verified yet"),
        pytest.param((GOOD, GOOD, DAMAGED, UNDONE, {"contradiction": "outvoted"}), [0, 1], id="misleading ones"),
        pytest.param((state(), state(), state(5, identity="bbbbbbbb")), [0, 1], id="after a wipe"),
        pytest.param((state(), state(), state(100)), [1, 2], id="after a fall"),
        pytest.param((GOOD, ACCEPTED), [1], id="since an acceptance"),
        pytest.param((restored_from(1), restored_from(1)), [1], id="since a restore"),
    ],
)
def test_the_backups_where_a_fork_is_likeliest_are_rivals(changes: tuple[Fields, ...], expected: list[int]) -> None:
    assert backups_to_compare(*changes) == dict.fromkeys(expected, False)


def test_the_source_is_not_its_own_rival() -> None:
    assert backups_to_compare(GOOD, GOOD, source=RestoreSource(kind="backup", backup=id_of(1))) == {0: False}


def test_a_backup_is_suspect_after_a_rewind_a_manual_restore_or_a_contradiction() -> None:
    assert backups_to_compare(*(state(revision=each) for each in (9, 5, 6))) == {0: True, 1: False, 2: False}
    assert backups_to_compare(GOOD, GOOD, was_restored=True) == {0: False, 1: True}
    contradicted = {0: (id_of(0), id_of(1))}
    assert backups_to_compare(restored_from(0), GOOD, contradicted=contradicted) == {0: False, 1: True}


@pytest.mark.parametrize(
    ("second", "first_base", "expected"),
    [
        pytest.param(ListedTimeline(20, "gap", 190), GOOD, {1: False, 2: False}, id="a gap"),
        pytest.param(ListedTimeline(20, "gap", 150), GOOD, {0: True, 1: False, 2: False}, id="the revision fell"),
        pytest.param(ListedTimeline(20, "restore", 500), GOOD, {0: True, 1: False, 2: False}, id="a manual restore"),
        pytest.param(ListedTimeline(20, "restore", 500), {"next_restore": "any"}, {1: False, 2: False}, id="our own"),
    ],
)
def test_the_last_two_ranges_and_any_abandoned_one_are_rivals(
    second: ListedTimeline, first_base: Fields, expected: dict[int, bool]
) -> None:
    first = ListedTimeline()
    files = [first.file("rollup", 0, 10), second.file("rollup", 20, 22), second.file("rollup", 23, 25)]
    bases = [first.base(1), second.base(21), second.base(24)]
    timeline = build_timeline(CLUSTER, files, bases)
    listed = [base.model_dump(include={"backup_id", "taken_at"}) for base in bases]
    rivals = rivals_in_log(timeline, assess_backups(history(listed[0] | first_base, *listed[1:])))
    assert {timeline.ranges.index(rival.data): rival.is_suspect for rival in rivals} == expected


def test_a_rival_with_writes_of_its_own_is_lost_and_offered_first() -> None:
    rival = Rival.of_backup(*history(SEALED), is_suspect=True)
    source = FROM_NODE.model_copy(update={"alternatives": ("another", f"the same: {rival.command}")})
    source = with_rival(with_rival(source, rival, 44, is_proved=False), rival, 45, is_proved=True)
    assert [(copy.name, copy.revision, copy.is_diverged) for copy in source.copies] == [(id_of(0), 45, True)]
    assert source.alternatives == (f"{rival.name}: {rival.command}", "another")
    assert ["may have" in text for text in source.diverged] == [True, False]
    assert rival.command.startswith("holdfast backup verify")


def test_a_rival_withdraws_the_claim_that_the_logs_lost_nothing_and_says_so_once() -> None:
    source = FROM_NODE.model_copy(update={"salvage": SalvageReport(base="n1", base_revision=40, revision=50)})
    for node in ("n2", "n3"):
        source = with_rival(source, Rival(node, "restore", node_copy(node, 45)), 45, is_proved=True)
        assert source.salvage
        assert (source.salvage.gap, source.copies[0].name) == (OTHER_HISTORY_GAP, node)
