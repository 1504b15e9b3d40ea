"""Encoding backups as catalogue keys, and ignoring unrecognized keys."""

from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from builders.listings import EMERGENCY, GOOD, IMPORTED, INCOMPLETE, NO_BUNDLE, Fields, day, history, id_of, state
from holdfast.catalogue.rules.catalog_key import (
    accept_key,
    accepted_fall_key,
    catalog_key,
    catalog_prefix,
    entry_keys,
    evidence_key,
    hold_key,
    is_evidence_key,
    own_key,
    parse_catalog_keys,
    restore_key,
    takeover_key,
    with_evidence,
    with_plausible_time,
)
from holdfast.common.naming import ACCEPTED, BUNDLE_DAMAGED, DISPUTED, FOREIGN, MEMBER_DOUBTS, OUTVOTED, backup_id
from holdfast.models.backup import BackupEntry, State

CLUSTER = "prod-1"
NOON = datetime(2026, 11, 20, 12, tzinfo=UTC)
NUMBERS = st.integers(0, 10**15 - 1)


def entry(hours: int = 0, state: State = "verified", **changes: object) -> BackupEntry:
    moment = NOON + timedelta(hours=hours)
    fields: dict[str, object] = {
        "cluster_id": CLUSTER,
        "backup_id": backup_id(moment, "recurring", str(hours)),
        "kind": "recurring",
        "taken_at": moment,
        "size": 41,
        "state": state,
    }
    return BackupEntry.model_validate(fields | changes)


ENTRIES = st.builds(
    entry,
    hours=st.integers(0, 50_000),
    state=st.sampled_from(("sealed", "verified", "damaged")),
    size=NUMBERS,
    raw_size=NUMBERS,
    live_keys=NUMBERS,
    resources=st.from_regex(r"[0-9a-f]{6}|", fullmatch=True),
)


@given(ENTRIES)
def test_entry_survives_a_round_trip_through_its_key(original: BackupEntry) -> None:
    catalog = parse_catalog_keys(CLUSTER, [catalog_key(original)])
    assert catalog.entries == (original,)
    assert catalog.superseded == catalog.unrecognized == ()


@given(st.lists(ENTRIES, max_size=8), st.randoms())
def test_each_backup_has_one_entry_regardless_of_key_order(original: list[BackupEntry], random: object) -> None:
    keys = [catalog_key(each) for each in original]
    shuffled = list(keys)
    random.shuffle(shuffled)  # type: ignore[attr-defined]
    catalog, other = parse_catalog_keys(CLUSTER, keys), parse_catalog_keys(CLUSTER, shuffled)
    assert catalog.entries == other.entries
    ids = [each.backup_id for each in catalog.entries]
    assert ids == sorted({each.backup_id for each in original}, reverse=True)
    assert sorted(keys) == sorted([*(catalog_key(each) for each in catalog.entries), *catalog.superseded])


def test_damaged_outranks_verified_and_verified_outranks_sealed() -> None:
    sealed, verified, damaged = (entry(state=state) for state in ("sealed", "verified", "damaged"))
    catalog = parse_catalog_keys(CLUSTER, [catalog_key(verified), catalog_key(sealed)])
    assert (catalog.entries, catalog.superseded) == ((verified,), (catalog_key(sealed),))
    catalog = parse_catalog_keys(CLUSTER, [catalog_key(damaged), catalog_key(verified), catalog_key(sealed)])
    assert catalog.entries == (damaged,)
    assert set(catalog.superseded) == {catalog_key(verified), catalog_key(sealed)}


def test_markers_apply_to_their_backup_and_are_not_entries() -> None:
    first, second = entry(0), entry(1)
    keys = [
        catalog_key(first),
        hold_key(CLUSTER, first.backup_id),
        catalog_key(second),
        accept_key(CLUSTER, second.backup_id),
    ]
    catalog = parse_catalog_keys(CLUSTER, keys)
    assert [(each.held, each.accepted) for each in catalog.entries] == [(False, True), (True, False)]
    marker_only = parse_catalog_keys(CLUSTER, [hold_key(CLUSTER, first.backup_id)])
    assert (marker_only.entries, marker_only.held, marker_only.unrecognized) == ((), frozenset({first.backup_id}), ())


@pytest.mark.parametrize(
    "name",
    [
        "",
        "index.json",
        "20261120T120000Z-r-1a2b3c",
        "20261120T120000Z-r-1a2b3c.",
        "20261120T120000Z-r-1a2b3c.x.1.2.3.-",
        "20261120T120000Z-r-1a2b3c.v.1.2.3",
        "20261120T120000Z-r-1a2b3c.v.1.2.3.-.4",
        "20261120T120000Z-r-1a2b3c.v.01.2.3.-",
        "20261120T120000Z-r-1a2b3c.v.-1.2.3.-",
        "20261120T120000Z-r-1a2b3c.v.1.2.3.ABCDEF",
        "20261120T120000Z-r-1a2b3c.v.1.2.3.-\n",
        "20261120T120000Z-r-1a2b3c.v.\u0661.2.3.-",
        "20261120T120000Z-r-1a2b3c.v." + "9" * 4301 + ".2.3.-",
        "20269999T999999Z-r-1a2b3c.v.1.2.3.-",
        "20269999T999999Z-r-1a2b3c.hold",
        "20261120T120000Z-r-1a2b3c/v.1.2.3.-",
        "../20261120T120000Z-r-1a2b3c.v.1.2.3.-",
        "20261120T120000Z-r-1a2b3c.hold.hold",
        "\x00\x1b[31m",
    ],
)
def test_unrecognized_key_is_set_aside_and_hides_no_entry(name: str) -> None:
    original = entry()
    unrecognized = f"{catalog_prefix(CLUSTER)}{name}"
    catalog = parse_catalog_keys(CLUSTER, [unrecognized, catalog_key(original)])
    assert (catalog.entries, catalog.unrecognized, catalog.held) == ((original,), (unrecognized,), frozenset())


@given(st.lists(st.text(max_size=60), max_size=5))
def test_arbitrary_keys_do_not_break_the_listing(names: list[str]) -> None:
    original = entry()
    catalog = parse_catalog_keys(
        CLUSTER, [*(f"{catalog_prefix(CLUSTER)}{name}" for name in names), catalog_key(original)]
    )
    assert original in catalog.entries


def test_keys_of_another_cluster_are_unrecognized() -> None:
    other = catalog_key(entry(cluster_id="prod-2"))
    assert parse_catalog_keys(CLUSTER, [other]).unrecognized == (other,)


def test_key_records_a_possibly_dirty_backup() -> None:
    """The key uses the letter for "sealed", because Seal's role may write only that letter."""
    dirty = entry(state="sealed", possibly_dirty=True)
    key = catalog_key(dirty)
    assert ".s." in key
    assert parse_catalog_keys(dirty.cluster_id, [key]).entries == (dirty,)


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
