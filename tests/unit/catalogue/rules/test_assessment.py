"""A backup's doubts, the choice of `latest`, and which backups displace which."""

import random
from collections.abc import Collection, Sequence
from datetime import timedelta
from typing import Any

import pytest

from builders.services import START
from holdfast.catalogue.rules.assessment import assess_backups, choose_latest, newest_with_fallbacks
from holdfast.catalogue.rules.catalog_key import catalog_key, parse_catalog_keys
from holdfast.catalogue.rules.retention import decide
from holdfast.catalogue.rules.suspicion import suspicions
from holdfast.common.naming import backup_id
from holdfast.models.backup import BackupEntry
from holdfast.models.retention import RetentionSpec

type Fields = dict[str, Any]

GOOD: Fields = {}
EMPTY: Fields = {"live_keys": 3}
SMALL: Fields = {"live_keys": 100}
FAILED: Fields = {"failed_drill": "a-drill"}
NO_BUNDLE: Fields = {"bundle_gaps": "0000000a"}
INCOMPLETE: Fields = {"incomplete": True, "gaps_digest": "0000000b"}
SEALED: Fields = {"state": "sealed", "live_keys": 0, "resources": ""}
DAMAGED: Fields = {"state": "damaged"}
ACCEPTED: Fields = {"accepted": True}
UNDONE: Fields = {"undone": True}


def history(*changes: Fields) -> list[BackupEntry]:
    """Return daily backups of 1,000 keys, oldest first, each with these changes."""
    usual: Fields = {"size": 1, "state": "verified", "raw_size": 10**6, "live_keys": 1000, "resources": "ff0000"}
    times = (START + timedelta(days=day) for day in range(len(changes)))
    return [
        BackupEntry(
            cluster_id="prod-1", backup_id=backup_id(at, "recurring", ""), kind="recurring", taken_at=at, **usual | each
        )
        for at, each in zip(times, changes, strict=True)
    ]


def doubts(entries: Sequence[BackupEntry]) -> list[str]:
    return [" ".join(doubt.code for doubt in each.doubts) for each in reversed(assess_backups(entries))]


def positions(entries: Sequence[BackupEntry], ids: Collection[str]) -> list[int]:
    return [index for index, entry in enumerate(entries) if entry.backup_id in ids]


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
