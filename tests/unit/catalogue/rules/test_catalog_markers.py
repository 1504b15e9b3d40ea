"""The catalogue's markers: what a backup's verification found, and what restores and takeovers have made of it."""

from datetime import timedelta

import pytest

from builders.listings import EMERGENCY, GOOD, IMPORTED, INCOMPLETE, NO_BUNDLE, Fields, day, history, id_of, state
from holdfast.catalogue.rules.catalog_key import (
    accept_key,
    accepted_fall_key,
    entry_keys,
    evidence_key,
    is_evidence_key,
    own_key,
    parse_catalog_keys,
    restore_key,
    takeover_key,
    with_evidence,
    with_plausible_time,
)
from holdfast.common.naming import ACCEPTED, BUNDLE_DAMAGED, DISPUTED, FOREIGN, MEMBER_DOUBTS, OUTVOTED
from holdfast.models.backup import BackupEntry

CLUSTER = "prod-1"


def listed(entries: list[BackupEntry], *markers: str) -> list[BackupEntry]:
    keys = [key for entry in entries for key in entry_keys(entry)]
    return parse_catalog_keys(CLUSTER, [*keys, *markers]).all_entries[::-1]


def restore(source: int, on: float) -> str:
    return restore_key(CLUSTER, id_of(source), day(on))


@pytest.mark.parametrize(
    "fields",
    [
        state(revision=7),
        {"identity": "aaaaaaaa", "revision": 7},
        {"lasting_keys": 0, "revision": 7},
        {"name": "before-upgrade"},
        {"provisional": "inexact"},
        {"diverged_from": id_of(-1)},
        {"contradiction": "disputed"},
        *({flag: True} for flag in ("has_warnings", "without_quorum", "lacks_cluster", "has_new_keys")),
        EMERGENCY,
        IMPORTED,
        INCOMPLETE,
        NO_BUNDLE,
    ],
)
def test_each_fact_survives_the_catalogue(fields: Fields) -> None:
    assert listed(history(fields, GOOD)) == history(fields, GOOD)


def test_an_accepted_fall_and_a_damaged_bundle_are_read_from_their_markers() -> None:
    markers = accepted_fall_key(CLUSTER, id_of(0), 5000), evidence_key(CLUSTER, id_of(0), BUNDLE_DAMAGED)
    assert listed(history(GOOD), *markers) == history({"fell_from": 5000, "has_damaged_bundle": True})
    assert all(map(is_evidence_key, markers))


@pytest.mark.parametrize("files", [(OUTVOTED, DISPUTED), (DISPUTED, OUTVOTED)])
def test_a_majority_settles_a_dispute_in_any_order(files: tuple[str, str]) -> None:
    (entry,) = listed(history(GOOD), *(evidence_key(CLUSTER, id_of(0), file) for file in files))
    assert entry.contradiction == "outvoted"


@pytest.mark.parametrize(
    ("restores", "expected"),
    [
        pytest.param([(1, 2.5)], [1, 1, "undone", None], id="one"),
        pytest.param([(0, 1.5), (2, 3.5)], [0, "undone", 2, "undone"], id="one after another"),
        pytest.param([(0, 1.5), (1, 2.5)], [1, 1, "undone", None], id="the second undoes the first"),
    ],
)
def test_a_restore_undoes_the_backups_since_its_source(
    restores: list[tuple[int, float]], expected: list[int | str | None]
) -> None:
    entries = listed(history(GOOD, GOOD, GOOD, GOOD), *(restore(*each) for each in restores))
    sources = [id_of(each) if isinstance(each, int) else "" for each in expected]
    assert [entry.next_restore for entry in entries] == sources
    assert [entry.undone for entry in entries] == [each == "undone" for each in expected]


def test_only_the_import_that_was_restored_becomes_part_of_the_clusters_line() -> None:
    entries = listed(history(GOOD, IMPORTED, IMPORTED), restore(0, 0.5), restore(2, 2.5))
    assert [entry.restored for entry in entries] == [False, False, True]


@pytest.mark.parametrize("approval", [own_key(CLUSTER, id_of(2)), accept_key(CLUSTER, id_of(2)), restore(2, 3.5)])
def test_after_the_first_takeover_a_backup_is_foreign_unless_someone_vouches_for_it(approval: str) -> None:
    takeovers = takeover_key(CLUSTER, id_of(0)), takeover_key(CLUSTER, id_of(2))
    entries = listed(history(GOOD, GOOD, GOOD, GOOD), *takeovers, approval)
    assert [entry.is_foreign for entry in entries] == [False, True, False, True]


@pytest.mark.parametrize(("dated", "expected"), [(0.5, 0.5), (1.5, 1.5), (400, 1)])
def test_a_restore_that_a_wrong_clock_dated_ahead_counts_from_its_upload(dated: float, expected: float) -> None:
    assert with_plausible_time(restore(0, dated), day(1), timedelta(hours=12)) == restore(0, expected)


@pytest.mark.parametrize(
    ("before", "sizes", "added"),
    [
        (GOOD, {ACCEPTED: 1}, {"accepted": True}),
        (GOOD, {FOREIGN: 1}, {"is_foreign": True}),
        (GOOD, {FOREIGN: 1, ACCEPTED: 1}, {"accepted": True}),
        ({"restored": True}, {FOREIGN: 1}, {}),
        ({"is_foreign": True}, {}, {}),
        (GOOD, {DISPUTED: 1}, {"contradiction": "disputed"}),
        ({"contradiction": "outvoted"}, {DISPUTED: 1}, {}),
        ({"has_member_doubts": True}, {MEMBER_DOUBTS: 0}, {"has_member_doubts": False}),
    ],
)
def test_a_backups_files_add_to_its_entry(before: Fields, sizes: dict[str, int], added: Fields) -> None:
    assert [with_evidence(entry, sizes) for entry in history(before)] == history(before | added)
