"""Whether a loss of data is a wipe or a fall, when it began, and which backups it is measured against."""

import pytest

from builders.listings import (
    ACCEPTED,
    DAMAGED,
    FOREIGN,
    GOOD,
    IMPORTED,
    INCOMPLETE,
    SMALL,
    UNDONE,
    Fields,
    day,
    history,
    id_of,
    positions,
    state,
)
from holdfast.catalogue.rules.suspicion import baseline_start, data_losses, entries_dated, entries_until, suspicions

OTHER = "bbbbbbbb"
NO_SECRETS: Fields = {"resources": "fe0000"}
RESTORED: Fields = IMPORTED | {"restored": True}


def losses(*changes: Fields) -> list[int]:
    entries = history(*changes)
    return positions(entries, data_losses(entries))


@pytest.mark.parametrize(
    ("before", "after", "kind"),
    [
        pytest.param(state(), state(identity=OTHER), "wipe", id="a new identity"),
        pytest.param(state(revision=9), state(0, revision=3), "fall", id="the same identity"),
        pytest.param(state(), state(0, identity=""), "wipe", id="nothing is left"),
        pytest.param(GOOD, state(0, identity="") | {"live_keys": 20}, "wipe", id="only Events are left"),
        pytest.param(state(), state(100, identity=""), "wipe", id="kube-system is gone"),
        pytest.param(state(), state(100, identity="") | INCOMPLETE, "fall", id="kube-system was not listed"),
        pytest.param(state(), state(identity="") | NO_SECRETS, "fall", id="only the Secrets are gone"),
        pytest.param({"revision": 9}, state(100, revision=1), "wipe", id="the revision fell"),
        pytest.param({"revision": 9}, state(100, revision=9), "fall", id="the revision stayed"),
        pytest.param({"revision": 9}, state(100), "fall", id="the revision is unknown"),
        pytest.param(GOOD, SMALL | NO_SECRETS, "wipe", id="most keys and every Secret"),
        pytest.param(GOOD, SMALL | {"identity": OTHER}, "fall", id="only the new identity is known"),
        pytest.param(GOOD, SMALL | {"lasting_keys": 100}, "fall", id="only the lasting keys are known"),
        pytest.param(GOOD, SMALL, "unknown", id="an early release"),
    ],
)
def test_a_wipe_needs_evidence(before: Fields, after: Fields, kind: str) -> None:
    loss = data_losses(history(before, after))[id_of(1)]
    assert (loss.is_wipe, loss.is_fall) == (kind == "wipe", kind == "fall")
    assert ("--confirm" in loss.findings[0].hint) == loss.is_wipe


@pytest.mark.parametrize(
    ("second", "third", "last_good", "first"),
    [
        pytest.param(state(100), state(90), 0, 1, id="a fall lasts"),
        pytest.param(state(100), state(10), 1, 2, id="a second fall"),
        pytest.param(state(100), state(5, identity=OTHER), 1, 2, id="a wipe after a fall"),
        pytest.param(state(100, identity=OTHER), state(5, identity=OTHER), 0, 1, id="a wiped cluster shrinks"),
        pytest.param(state(5, identity=OTHER), state(100), 0, 2, id="a manual restore brings back too little"),
    ],
)
def test_a_loss_names_the_backups_on_both_sides_of_its_start(
    second: Fields, third: Fields, last_good: int, first: int
) -> None:
    loss = data_losses(history(state(), second, third))[id_of(2)]
    assert (loss.last_good, loss.noticed_at) == (id_of(last_good), day(first))


@pytest.mark.parametrize(
    ("before", "after", "is_suspicious"),
    [
        pytest.param(state(), state(100), False, id="the same"),
        pytest.param(state(), state(75), False, id="three quarters are left"),
        pytest.param(state(), state(74), True, id="fewer are left"),
        pytest.param(state(1450), state(100), False, id="half as many again are gone"),
        pytest.param(state(1451), state(100), True, id="more are gone"),
        pytest.param(state(), state(100) | NO_SECRETS, True, id="the Secrets are gone too"),
        pytest.param(state(), state(100, identity=OTHER), True, id="a wipe"),
    ],
)
@pytest.mark.parametrize("start", [(state(), state(100) | ACCEPTED), (state(100) | ACCEPTED | {"fell_from": 1000},)])
def test_a_fall_like_an_accepted_one_raises_no_alarm(
    start: tuple[Fields, ...], before: Fields, after: Fields, is_suspicious: bool
) -> None:
    assert bool(losses(*start, before, after)) == is_suspicious


def test_a_fall_may_repeat_any_of_several_accepted_ones() -> None:
    accepted = (state(keys) | ACCEPTED | {"fell_from": 1000} for keys in (100, 400))
    assert losses(*accepted, state(), state(100)) == []


def test_an_accepted_wipe_excuses_no_fall() -> None:
    wiped, grown = state(100, identity=OTHER), state(identity=OTHER)
    assert losses(state(), wiped | ACCEPTED, grown, wiped) == [3]


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        pytest.param((state(), state(9000) | IMPORTED, state()), [], id="an import is no baseline"),
        pytest.param((state(), state(9000) | RESTORED, state()), [2], id="until it is restored"),
        pytest.param((state(), state(identity=OTHER) | IMPORTED), [1], id="another cluster's import"),
        pytest.param((state(), state(identity=OTHER) | RESTORED, state(identity=OTHER)), [], id="that was restored"),
        pytest.param((state(), state(100) | RESTORED, state(100)), [1, 2], id="its restore explains no loss"),
        pytest.param((state(100), state() | UNDONE, state(100) | IMPORTED), [], id="an import after a restore"),
        pytest.param((state() | UNDONE, state(100) | IMPORTED), [1], id="an import after only undone backups"),
        pytest.param((state(100), state() | UNDONE, state(100)), [], id="a backup after a restore"),
        pytest.param((state(100), state() | UNDONE, state(100) | UNDONE), [2], id="a loss that the restore undid"),
        pytest.param((state() | UNDONE, state(100)), [1], id="only undone backups are left"),
        pytest.param((GOOD, SMALL | {"raw_size": 0}), [], id="no size"),
    ],
)
def test_only_the_clusters_own_line_is_a_baseline(changes: tuple[Fields, ...], expected: list[int]) -> None:
    assert losses(*changes) == expected


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        pytest.param((GOOD, {"live_keys": 500}), [], id="exactly half"),
        pytest.param((state(500) | {"live_keys": 9000}, state(500)), [], id="Events expire"),
        pytest.param((state(), state(400) | {"live_keys": 1000}), [1], id="Events hide nothing"),
        pytest.param((state(), state(), state(5000), state(2000)), [3], id="against the previous backup"),
        pytest.param((GOOD, state(400) | {"live_keys": 1000}), [], id="an early release counted Events"),
        pytest.param((state(400) | {"live_keys": 1000}, GOOD), [], id="and so does its later backup"),
        pytest.param((state(), state(600) | {"raw_size": 1000}), [], id="a smaller file with enough lasting keys"),
        pytest.param((GOOD, {"live_keys": 600, "raw_size": 499_999}), [1], id="a smaller file, and fewer keys"),
        pytest.param((GOOD, {"live_keys": 600, "raw_size": 500_000}), [], id="a file of half the size"),
        pytest.param((GOOD, {"live_keys": 900, "raw_size": 1000}), [], id="a defragmentation"),
    ],
)
def test_like_is_compared_with_like(changes: tuple[Fields, ...], expected: list[int]) -> None:
    assert losses(*changes) == expected


@pytest.mark.parametrize(
    ("first", "expected"),
    [
        (state(499) | NO_SECRETS, []),
        (state(500) | NO_SECRETS, [1]),
        (state(499), [1]),
        (state(499) | NO_SECRETS | INCOMPLETE, [1]),
    ],
)
def test_a_new_identity_is_no_loss_only_if_the_cluster_was_empty_before(first: Fields, expected: list[int]) -> None:
    assert losses(first, state(identity=OTHER)) == expected


@pytest.mark.parametrize("newest", [DAMAGED, IMPORTED, FOREIGN])
def test_only_the_clusters_own_sound_backup_ends_the_alarm(newest: Fields) -> None:
    assert [finding.code for finding in suspicions(history(GOOD, SMALL, newest))] == ["backup_keys_fell"]


def test_a_misdated_backup_takes_its_place_by_its_upload() -> None:
    entries = history(GOOD, state(100), state() | {"uploaded_at": day(0.5)})
    assert [finding.code for finding in suspicions(entries)] == ["backup_keys_fell"]
    assert entries_until(entries, id_of(2)) == [entries[0], entries[2]]


def test_a_period_keeps_a_misdated_acceptance() -> None:
    misdated = {"uploaded_at": day(0)}
    entries = history(GOOD, ACCEPTED, misdated, ACCEPTED | misdated)
    assert entries_dated(entries, lambda entry: entry.taken_at == day(0)) == [entries[0], entries[3]]


@pytest.mark.parametrize("flaw", [UNDONE, IMPORTED, DAMAGED, {"uploaded_at": day(0)}, {"accepted": False}])
def test_the_baseline_starts_at_the_last_acceptance_in_the_clusters_own_line(flaw: Fields) -> None:
    assert baseline_start(history(ACCEPTED, ACCEPTED, ACCEPTED | flaw)) == id_of(1)
