"""A backup's doubts, the choice of `latest`, and which backups displace which."""

import random
from collections.abc import Sequence
from datetime import timedelta

import pytest

from builders.listings import (
    ACCEPTED,
    DAMAGED,
    EMERGENCY,
    EMPTY,
    FAILED,
    FOREIGN,
    GOOD,
    IMPORTED,
    INCOMPLETE,
    NO_BUNDLE,
    SEALED,
    SMALL,
    UNDONE,
    Fields,
    at,
    history,
    id_of,
    positions,
    restored_from,
    state,
)
from builders.services import START
from holdfast.catalogue.rules.assessment import (
    assess_backups,
    choose_latest,
    is_bumped,
    newest_with_fallbacks,
    own_or_imported,
    witnesses,
)
from holdfast.catalogue.rules.catalog_key import catalog_key, parse_catalog_keys
from holdfast.catalogue.rules.retention import decide
from holdfast.catalogue.rules.suspicion import suspicions
from holdfast.common.naming import backup_id, merged_backup_id
from holdfast.models.backup import BackupEntry
from holdfast.models.retention import RetentionSpec


def doubts(entries: Sequence[BackupEntry]) -> list[str]:
    return [" ".join(doubt.code for doubt in each.doubts) for each in reversed(assess_backups(entries))]


def kept(entries: Sequence[BackupEntry], unknown: Sequence[int] = (), **rule: int) -> list[int]:
    spec, ids = RetentionSpec.model_validate({"keep_at_least": 1} | rule), {entries[at].backup_id for at in unknown}
    verdicts = decide(entries, spec, now=START, findings=suspicions(entries), unknown=ids)
    return positions(entries, {each.backup_id for each in verdicts if each.keep})


def test_each_fault_is_a_doubt() -> None:
    entries = history(GOOD, SEALED, DAMAGED, EMPTY | FAILED, INCOMPLETE, NO_BUNDLE)
    expected = ["", "not_verified", "damaged", "data_loss failed_drill", "missing_kinds", "missing_bundle"]
    assert doubts(entries) == expected


@pytest.mark.parametrize(
    ("changes", "lost"),
    [
        pytest.param((GOOD, EMPTY, EMPTY, GOOD), [1, 2], id="back to normal"),
        pytest.param((GOOD, EMPTY, SMALL | ACCEPTED, SMALL), [1], id="a later one is accepted"),
        pytest.param((GOOD, SMALL | ACCEPTED, SMALL, EMPTY), [3], id="a loss after an acceptance"),
        pytest.param((GOOD, SMALL | ACCEPTED | DAMAGED, SMALL), [], id="the accepted one is damaged"),
        pytest.param((DAMAGED, EMPTY), [1], id="the last good one is damaged"),
        pytest.param((GOOD, {"raw_size": 10**5}), [], id="a defragmentation"),
        pytest.param((SMALL, UNDONE, UNDONE, UNDONE, SMALL), [], id="a restore of a smaller state"),
        pytest.param((GOOD, EMPTY | UNDONE, GOOD), [1], id="a restore undid the loss"),
        pytest.param((SMALL, UNDONE, UNDONE, SMALL, SMALL | UNDONE, SMALL), [], id="two restores"),
        pytest.param((GOOD, SMALL | ACCEPTED | UNDONE, GOOD, SMALL), [3], id="a restore undid the acceptance"),
    ],
)
def test_every_backup_is_compared_with_those_that_its_data_descends_from(
    changes: tuple[Fields, ...], lost: list[int]
) -> None:
    assert [index for index, codes in enumerate(doubts(history(*changes))) if "data_loss" in codes] == lost


@pytest.mark.parametrize(
    ("changes", "future", "chosen", "passed_over"),
    [
        ((GOOD, EMPTY, DAMAGED, SEALED, GOOD, SEALED | {"state": "unsealed"}), [4], [0], [1, 2, 3, 4]),
        ((GOOD, FAILED | NO_BUNDLE | INCOMPLETE), [], [1], []),
        ((DAMAGED, EMPTY, EMPTY), [], [2], []),
        ((GOOD, EMPTY), [0, 1], [0], [1]),
        ((DAMAGED, SEALED), [], [], [0, 1]),
    ],
)
def test_latest_is_the_newest_good_backup_or_else_the_least_doubted(
    changes: tuple[Fields, ...], future: list[int], chosen: list[int], passed_over: list[int]
) -> None:
    entries = history(*changes)
    latest = choose_latest(assess_backups(entries, future_dated=[entries[at].backup_id for at in future]))
    assert positions(entries, [latest.chosen.backup_id] if latest.chosen else []) == chosen
    assert positions(entries, [each.backup_id for each in latest.passed_over]) == passed_over


def test_a_damaged_backup_shows_a_loss_but_is_not_the_one_to_return_to() -> None:
    entries = history(GOOD, DAMAGED, EMPTY)
    chosen = choose_latest(assess_backups(entries)).chosen
    assert ([each.code for each in suspicions(entries)], chosen and chosen.entry) == (["backup_keys_fell"], entries[0])


def test_backups_of_an_emptied_cluster_displace_no_good_one_after_it_is_refilled() -> None:
    entries = history(*[GOOD] * 3, *[EMPTY] * 3, {"live_keys": 600})
    assert kept(entries, keep_last=3) == [1, 2, 4, 5, 6]


@pytest.mark.parametrize("doubt", [FAILED, NO_BUNDLE, INCOMPLETE])
def test_a_lasting_doubt_neither_removes_the_good_backups_nor_stops_retention(doubt: Fields) -> None:
    entries = history(GOOD, GOOD, GOOD, *[doubt] * 20)
    assert kept(entries, keep_last=2) == [1, 2, 21, 22]
    assert kept(history(GOOD, GOOD, *[doubt] * 20, GOOD, GOOD), keep_last=2) == [22, 23]


def test_a_backup_does_not_displace_one_that_has_what_it_lacks() -> None:
    entries = history(NO_BUNDLE, {"bundle_gaps": "0000000c"}, NO_BUNDLE | FAILED, FAILED)
    assert kept(entries, keep_last=1) == [0, 1, 3]


def test_leftovers_are_removed_although_every_backup_has_a_doubt() -> None:
    entries = history(SEALED | {"state": "unsealed"}, SEALED | INCOMPLETE, *[INCOMPLETE] * 9)
    assert kept(entries, keep_last=1) == [10]


def test_an_unknown_backup_displaces_none_and_gives_way_only_to_good_ones() -> None:
    assert kept(history(GOOD, GOOD, GOOD, INCOMPLETE), unknown=[0, 1, 2], keep_last=1) == [0, 1, 2, 3]
    assert kept(history(GOOD, GOOD, GOOD, GOOD), unknown=[0, 1], keep_last=2) == [2, 3]


def test_the_backup_that_shows_a_loss_stays_as_long_as_a_backup_from_after_it() -> None:
    entries = history(GOOD, GOOD, EMPTY, EMPTY, GOOD)
    assert kept(entries, keep_days=1) == [1, 3, 4]
    assert kept(history(GOOD, GOOD, EMPTY, EMPTY, GOOD, GOOD), keep_days=1) == [4, 5]


def test_an_acceptance_stays_as_long_as_it_explains_a_backup() -> None:
    held = {"held": True}
    entries = history(held, SMALL | ACCEPTED, SMALL, SMALL | held, EMPTY | ACCEPTED, EMPTY)
    assert kept(entries, keep_last=1) == [0, 1, 3, 4, 5]


def decline(days: int) -> list[Fields]:
    """Return backups that each have 4 % fewer keys than the one before, which is never suspicious."""
    return [{"live_keys": int(1000 * 0.96**day)} for day in range(days)]


@pytest.mark.parametrize(("first", "rule"), [({"held": True}, {"keep_last": 3}), (GOOD, {"keep_monthly": 12})])
def test_thinning_out_a_gradual_decline_does_not_turn_it_into_a_loss(first: Fields, rule: dict[str, int]) -> None:
    stored: list[BackupEntry] = []
    for entry in history(first, *[GOOD] * 45, *decline(40), *decline(40)[-1:] * 30):
        stored = [[*stored, entry][index] for index in kept([*stored, entry], (), **rule)]
        assert not any(doubts(stored))
    assert len(stored) <= 12


def test_the_backups_that_show_a_gradual_decline_go_with_the_old_backup() -> None:
    assert len(kept(history({"held": True}, *decline(40)), keep_last=1)) > 2
    assert kept(history(GOOD, *decline(40)), keep_last=1) == [40]


@pytest.mark.parametrize("since", [decline(40), [SMALL | ACCEPTED, SMALL, SMALL]])
def test_a_held_backup_does_not_become_latest_through_a_recovery_of_the_newest(since: list[Fields]) -> None:
    entries = history({"held": True}, *since)
    chosen = newest_with_fallbacks(assess_backups(entries), 1)
    assert not any(doubts([each for each in entries if each.held or each.backup_id in chosen]))


@pytest.mark.parametrize("seed", range(40))
def test_retention_after_every_backup_keeps_the_last_good_one_and_stays_bounded(seed: int) -> None:
    chance = random.Random(seed)
    rule = chance.choice([{"keep_last": 2}, {"keep_days": 2}, {"keep_weekly": 2}])
    kinds = chance.choices([GOOD, EMPTY, FAILED, NO_BUNDLE, INCOMPLETE, SEALED], k=10)
    entries = history(GOOD, *(kind for kind in kinds for _ in range(chance.randint(1, 5))), *[GOOD] * 15)
    truth = dict(zip((each.backup_id for each in entries), doubts(entries), strict=True))
    stored: list[BackupEntry] = []
    last_good = entries[0]
    for entry in entries:
        last_good = last_good if truth[entry.backup_id] else entry
        stored = [[*stored, entry][index] for index in kept([*stored, entry], (), **rule)]
        assert last_good in stored
        assert doubts(stored) == [truth[each.backup_id] for each in stored]
    assert len(stored) <= 3


@pytest.mark.parametrize(
    ("changes", "recovered"),
    [
        ((GOOD, GOOD), [1]),
        ((GOOD, GOOD, EMPTY, EMPTY), [1, 3]),
        ((NO_BUNDLE, {"imported_at": START}), [0, 1]),
        ((GOOD, NO_BUNDLE, NO_BUNDLE | FAILED, NO_BUNDLE | EMPTY, DAMAGED), [0, 1, 2, 3]),
        ((GOOD, SMALL | ACCEPTED | INCOMPLETE, SMALL | INCOMPLETE, SMALL | INCOMPLETE), [0, 1, 3]),
    ],
)
def test_the_newest_backup_is_recovered_with_the_best_to_fall_back_on(
    changes: tuple[Fields, ...], recovered: list[int]
) -> None:
    entries = history(*changes)
    assert positions(entries, newest_with_fallbacks(assess_backups(entries), 1)) == recovered


def test_data_that_returns_to_a_wiped_cluster_is_no_loss_but_a_second_wipe_is() -> None:
    wiped = EMPTY | {"resources": "fe0000", "identity": "0000000a"}
    entries = history(wiped, wiped, {"identity": "0000000b"}, wiped, wiped)
    assert doubts(entries) == ["", "", "", "data_loss", "data_loss"]
    assert 2 in kept(entries, keep_last=1)


def test_a_missing_bundle_is_part_of_the_catalogue_key() -> None:
    entries = history(GOOD, NO_BUNDLE, NO_BUNDLE | INCOMPLETE, NO_BUNDLE | SEALED)
    assert parse_catalog_keys("prod-1", map(catalog_key, entries)).entries == tuple(reversed(entries))


@pytest.mark.parametrize(
    ("changes", "stale"),
    [
        pytest.param((at(100), at(90) | {"without_quorum": True}), [1], id="a member without a quorum"),
        pytest.param((at(100), at(90) | EMERGENCY), [1], id="an emergency backup"),
        pytest.param((at(100), at(90) | IMPORTED), [1], id="an import"),
        pytest.param((at(100), at(100) | EMERGENCY), [], id="no writes since"),
        pytest.param((at(100), at(90)), [], id="the whole cluster went back"),
        pytest.param((at(100), at(90) | EMERGENCY | ACCEPTED), [], id="accepted"),
        pytest.param((at(100), at(90) | EMERGENCY | restored_from(1)), [], id="restored"),
        pytest.param((at(100), at(90) | EMERGENCY | restored_from(2)), [1], id="another one was restored"),
        pytest.param((at(100) | UNDONE, at(90) | EMERGENCY), [], id="behind an undone one"),
        pytest.param((at(100) | FOREIGN, at(90) | EMERGENCY), [], id="behind a foreign one"),
        pytest.param((at(100), state(revision=90, identity="bbbbbbbb") | EMERGENCY), [], id="another cluster"),
        pytest.param((at(100), at(0) | EMERGENCY), [], id="unknown revision"),
        pytest.param(
            (at(100), at(120) | IMPORTED, at(115) | IMPORTED, at(118) | EMERGENCY), [3], id="behind an import"
        ),
        pytest.param((at(120) | IMPORTED | {"provisional": "inexact"}, at(110) | EMERGENCY), [], id="behind a guess"),
        pytest.param((at(120) | IMPORTED, at(105), at(110) | EMERGENCY), [], id="the cluster ran on without an import"),
    ],
)
def test_a_single_copy_that_is_behind_its_predecessor_is_stale(changes: tuple[Fields, ...], stale: list[int]) -> None:
    assert [index for index, codes in enumerate(doubts(history(*changes))) if "stale" in codes] == stale


BEFORE, FALLEN = state(revision=100), state(100, revision=200)
WIPED, BUMPED = state(5, identity="bbbbbbbb"), state(100, revision=10**9)


@pytest.mark.parametrize(
    ("changes", "hours", "is_held_back"),
    [
        pytest.param((BEFORE, FALLEN), 23.9, True, id="within a day"),
        pytest.param((BEFORE, FALLEN), 24, False, id="after a day"),
        pytest.param((BEFORE, WIPED), 9000, True, id="a wipe never settles"),
        pytest.param((BEFORE, FALLEN | IMPORTED), 9000, True, id="nor does an import"),
        pytest.param((BEFORE, FALLEN, WIPED), 0, False, id="a wipe followed"),
        pytest.param((BEFORE, FALLEN, WIPED | IMPORTED), 0, True, id="another cluster's import followed"),
        pytest.param((BEFORE, FALLEN, state(10, revision=300)), 0, True, id="another fall followed"),
        pytest.param((BEFORE, BUMPED), 0, False, id="a restore caused it"),
        pytest.param((BEFORE | EMERGENCY | restored_from(0), BUMPED), 0, True, id="a restore of own data hid it"),
        pytest.param((BEFORE, FALLEN | restored_from(1)), 0, False, id="it was restored"),
        pytest.param((BEFORE, FALLEN | {"next_restore": merged_backup_id(START, "")}), 0, False, id="a point was"),
        pytest.param((BEFORE, FALLEN | EMERGENCY | restored_from(1)), 0, True, id="own data was"),
        pytest.param((BEFORE, FALLEN | restored_from(9)), 0, True, id="an unknown backup was"),
    ],
)
def test_a_fall_holds_latest_back_until_it_is_old_or_overtaken(
    changes: tuple[Fields, ...], hours: float, is_held_back: bool
) -> None:
    second = assess_backups(history(*changes), now=START + timedelta(days=1, hours=hours))[-2]
    assert (second.has("data_loss"), second.has("shrunk")) == (is_held_back, not is_held_back)


def test_a_future_dated_backup_does_not_make_a_fall_old() -> None:
    entries = history(BEFORE, FALLEN, FALLEN)
    assert assess_backups(entries)[1].has("shrunk")
    assert assess_backups(entries, future_dated=[id_of(2)])[1].has("data_loss")


@pytest.mark.parametrize(
    ("earlier", "later", "expected"),
    [(1, 500_000_001, True), (1, 500_000_000, False), (0, 10**9, False), (900, 800, False)],
)
def test_only_a_huge_step_from_a_known_revision_is_a_restore(earlier: int, later: int, expected: bool) -> None:
    assert is_bumped(earlier, later) == expected


@pytest.mark.parametrize(
    ("fault", "doubt", "choice"),
    [
        ({"lacks_cluster": True}, "no_cluster", ACCEPTED),
        ({"contradiction": "outvoted"}, "outvoted", restored_from(0)),
        ({"provisional": "inexact"}, "inexact", {"restored": True}),
    ],
)
def test_a_doubt_ends_when_the_user_chooses_the_backup(fault: Fields, doubt: str, choice: Fields) -> None:
    assert (doubts(history(fault)), doubts(history(fault | choice))) == ([doubt], [""])


@pytest.mark.parametrize(
    ("fields", "objection"),
    [
        (FAILED, ""),
        (FAILED | {"follows_passed_drill": True}, "failed its last restore drill"),
        (FAILED | {"follows_passed_drill": True, "has_damaged_bundle": True}, ""),
    ],
)
def test_latest_passes_over_a_failed_drill_only_if_that_disproves_the_data(fields: Fields, objection: str) -> None:
    newest = assess_backups(history(GOOD, fields))[0]
    assert (newest.objection, newest.can_be_latest) == (objection, not objection)


def test_of_two_imports_with_one_date_the_later_import_is_latest() -> None:
    first, second = sorted((backup_id(START, "manual", seed) for seed in "ab"), reverse=True)
    entries = history({"backup_id": first} | IMPORTED, {"backup_id": second, "imported_at": START})
    assert assess_backups(entries)[0].backup_id == second


UNSEALED: Fields = SEALED | {"state": "unsealed"}


@pytest.mark.parametrize(
    ("older", "newer", "displaces"),
    [
        (GOOD, IMPORTED, False),
        (IMPORTED, GOOD, True),
        (IMPORTED, IMPORTED | {"has_new_keys": True}, False),
        (NO_BUNDLE, NO_BUNDLE | {"has_damaged_bundle": True}, False),
        (UNSEALED, NO_BUNDLE, True),
        (UNSEALED, FAILED, False),
        (UNSEALED, UNDONE, False),
    ],
)
def test_a_backup_displaces_only_one_that_is_no_better(older: Fields, newer: Fields, displaces: bool) -> None:
    second, first = assess_backups(history(older, newer))
    assert second.may_displace(first) == displaces


@pytest.mark.parametrize(("since", "expected"), [(GOOD, [0, 2]), (restored_from(1), [2]), (UNDONE, [2])])
def test_the_record_of_differing_members_stays_until_a_restore(since: Fields, expected: list[int]) -> None:
    assert kept(history({"has_member_doubts": True} | since, GOOD, GOOD), keep_last=1) == expected


def test_retention_does_not_make_the_next_slightly_smaller_backup_look_like_a_loss() -> None:
    held: Fields = {"held": True}
    *entries, upcoming = history(held, held, held, *({"live_keys": keys} for keys in (800, 650, 520, 470)))
    left = [entries[index] for index in kept(entries, keep_last=1)]
    assert doubts([*left, upcoming])[-1] == ""


@pytest.mark.parametrize(
    ("changes", "with_bundles", "expected"),
    [
        pytest.param((GOOD, GOOD, GOOD), [0, 1, 2], [2], id="no doubt"),
        pytest.param((GOOD, INCOMPLETE, UNDONE, EMERGENCY), [0, 1, 2], [0, 1, 3], id="the newest has no keys"),
        pytest.param((GOOD, INCOMPLETE, INCOMPLETE | {"has_new_keys": True}), [0, 1, 2], [0, 1, 2], id="new keys"),
        pytest.param(
            (GOOD, INCOMPLETE | {"has_new_keys": True}, UNDONE, EMERGENCY), [0, 1, 2], [0, 1, 3], id="any keys"
        ),
        pytest.param((GOOD, EMERGENCY, INCOMPLETE), [0, 2], [0, 1, 2], id="the newest without a doubt has no keys"),
        pytest.param((GOOD, {"has_new_keys": True}, IMPORTED), [], [0, 1, 2], id="an import"),
        pytest.param((GOOD, IMPORTED, INCOMPLETE), [], [0, 1, 2], id="the newest without a doubt is an import"),
    ],
)
def test_a_recovery_brings_the_best_backup_for_each_need(
    changes: tuple[Fields, ...], with_bundles: list[int], expected: list[int]
) -> None:
    entries = history(*changes)
    chosen = newest_with_fallbacks(assess_backups(entries), 1, with_bundles=[id_of(day) for day in with_bundles])
    assert positions(entries, chosen) == expected


def test_a_recovery_brings_the_first_backup_of_a_fall_so_that_it_stays_old() -> None:
    entries = history(BEFORE, FALLEN, FALLEN, FALLEN)
    assert positions(entries, newest_with_fallbacks(assess_backups(entries), 1)) == [0, 1, 3]


def test_imports_and_foreign_backups_hide_no_alarm_unless_there_is_nothing_else() -> None:
    own, *others = history(GOOD, IMPORTED, FOREIGN)
    assert (own_or_imported([own, *others]), own_or_imported(others)) == ([own], others)


@pytest.mark.parametrize(("staying", "needed"), [([2], [1]), ([0, 2], [])])
def test_a_loss_needs_one_backup_from_before_it_to_show(staying: list[int], needed: list[int]) -> None:
    entries = history(GOOD, GOOD, EMPTY)
    assert positions(entries, witnesses(assess_backups(entries), [id_of(day) for day in staying])) == needed
