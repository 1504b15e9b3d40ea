"""A cluster that went back in time without a restore by Holdfast, and the backups that have what it lost."""

import pytest

from builders.listings import (
    ACCEPTED,
    DAMAGED,
    EMERGENCY,
    FOREIGN,
    GOOD,
    IMPORTED,
    UNDONE,
    Fields,
    at,
    history,
    id_of,
    on_day,
    positions,
    restored_from,
    state,
)
from holdfast.catalogue.rules.rewinds import find_rewinds, kept_for_rewinds, newest_undisputed, predecessors_of

OUTVOTED: Fields = {"contradiction": "outvoted"}


@pytest.mark.parametrize(
    ("third", "ahead"),
    [
        pytest.param(at(15), [1], id="the revision fell"),
        pytest.param(at(5), [0, 1], id="below two backups"),
        pytest.param(at(10), [1], id="to an earlier backup"),
        pytest.param(at(20), [], id="no writes"),
        pytest.param(at(30) | {"diverged_from": id_of(1)}, [1], id="it has caught up with other writes"),
        pytest.param(state(revision=5, identity="bbbbbbbb"), [], id="another cluster"),
        pytest.param(at(0), [], id="unknown revision"),
        pytest.param(at(15) | ACCEPTED, [], id="accepted"),
        pytest.param(at(15) | UNDONE, [], id="undone"),
        pytest.param(at(15) | IMPORTED, [], id="an import"),
        pytest.param(at(15) | OUTVOTED, [], id="a corrupt member"),
        pytest.param(at(15) | OUTVOTED | restored_from(2), [1], id="a corrupt member was restored"),
        pytest.param(at(15) | EMERGENCY, [], id="a lagging member"),
        pytest.param(at(15) | EMERGENCY | restored_from(2), [1], id="a lagging member was restored"),
        pytest.param(at(15) | EMERGENCY | {"diverged_from": id_of(1)}, [1], id="a member with other writes"),
    ],
)
def test_a_rewind_names_the_backups_with_the_lost_writes(third: Fields, ahead: list[int]) -> None:
    entries = history(at(10), at(20), third)
    assert positions(entries, [entry.backup_id for rewind in find_rewinds(entries) for entry in rewind.ahead]) == ahead


def test_a_future_dated_backup_is_no_rewind() -> None:
    assert find_rewinds(history(at(20), at(10)), future_dated=[id_of(1)]) == []


@pytest.mark.parametrize("between", [GOOD, at(15) | EMERGENCY])
def test_a_backup_that_shows_nothing_does_not_hide_a_later_rewind(between: Fields) -> None:
    (rewind,) = find_rewinds(history(at(10), at(18), at(20), between, at(5)))
    assert (rewind.before.backup_id, rewind.after.backup_id) == (id_of(2), id_of(4))


@pytest.mark.parametrize(
    ("today", "kept", "expected"), [(32, [], [1, 2]), (32, [1], [2]), (32.1, [], []), (32.1, [0], [2])]
)
def test_the_lost_writes_stay_for_thirty_days_and_what_dates_them_as_long_as_they_do(
    today: float, kept: list[int], expected: list[int]
) -> None:
    entries = history(at(10), at(20), at(5), at(30), at(40) | on_day(today))
    assert positions(entries, kept_for_rewinds(find_rewinds(entries), [id_of(day) for day in kept])) == expected


@pytest.mark.parametrize("flaw", [OUTVOTED, UNDONE, DAMAGED, FOREIGN, IMPORTED | {"restored": True}, restored_from(2)])
def test_only_a_sound_backup_since_the_last_restore_is_undisputed(flaw: Fields) -> None:
    entries = history(GOOD, GOOD, flaw)
    assert newest_undisputed(entries) == entries[1]


@pytest.mark.parametrize(
    ("fourth", "expected"),
    [
        (at(40), [3, 2, 1, 0]),
        (at(25), [3, 2, 1, 0]),
        (at(30) | {"without_quorum": True}, [3, 2, 1, 0]),
        (at(25) | {"without_quorum": True}, [2, 1, 0]),
        (state(revision=40, identity="bbbbbbbb"), [2, 1, 0]),
        *((at(40) | flaw, [2, 1, 0]) for flaw in (EMERGENCY, IMPORTED, UNDONE, restored_from(3))),
    ],
)
def test_a_new_backup_should_have_the_writes_of_the_regular_ones_before_it(fourth: Fields, expected: list[int]) -> None:
    found = predecessors_of(id_of(4), "aaaaaaaa", history(at(10), at(20), at(30), fourth, at(50)))
    assert [entry.backup_id for entry in found] == [id_of(day) for day in expected]
