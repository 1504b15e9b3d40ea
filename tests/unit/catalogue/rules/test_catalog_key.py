"""Encoding backups as catalogue keys, and ignoring unrecognized keys."""

from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from holdfast.catalogue.rules.catalog_key import (
    accept_key,
    catalog_key,
    catalog_prefix,
    hold_key,
    parse_catalog_keys,
)
from holdfast.common.naming import backup_id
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
