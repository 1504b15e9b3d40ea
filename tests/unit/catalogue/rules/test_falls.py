"""After a fall in size, the backup from before it stays, and the user is shown both sides."""

from datetime import datetime

import pytest

from builders.listings import ACCEPTED, DAMAGED, IMPORTED, UNDONE, Fields, day, history, id_of, on_day, positions, state
from holdfast.catalogue.rules.assessment import assess_backups
from holdfast.catalogue.rules.falls import backup_before_fall, candidate_findings, kept_for_falls, latest_findings
from holdfast.common.text.figures import minute

FULL, FALLEN = state(), state(100)


@pytest.mark.parametrize(
    ("later", "expected"),
    [
        pytest.param((FULL | on_day(31),), [0, 1], id="it grew back"),
        pytest.param((FULL | on_day(31.1),), [], id="over thirty days ago"),
        pytest.param((FULL | ACCEPTED,), [], id="accepted since"),
        pytest.param((FULL | ACCEPTED | UNDONE,), [0, 1], id="a restore undid the acceptance"),
        pytest.param((FULL | ACCEPTED | IMPORTED,), [0, 1], id="an import was accepted"),
        pytest.param((FULL | on_day(40) | DAMAGED,), [0, 1], id="a damaged backup does not move the time"),
    ],
)
def test_both_sides_of_a_fall_stay_for_thirty_days(later: tuple[Fields, ...], expected: list[int]) -> None:
    entries = history(FULL, FALLEN, *later)
    assert positions(entries, kept_for_falls(assess_backups(entries), ())) == expected


@pytest.mark.parametrize(
    ("now", "live_keys", "expected"), [(1.5, 499, id_of(0)), (1.5, 500, ""), (1.5, None, ""), (2, 100, "")]
)
def test_latest_is_held_back_only_while_the_cluster_is_still_small(
    now: float, live_keys: int | None, expected: str
) -> None:
    assert backup_before_fall(assess_backups(history(FULL, FALLEN), now=day(now)), live_keys) == expected


def test_status_says_what_latest_is_and_when_that_changes() -> None:
    entries = history(FULL, FALLEN)
    held, settled = (latest_findings(assess_backups(entries, now=now), now)[0].text for now in (day(1.5), day(2)))
    assert (held.startswith(f'"latest" is {id_of(0)}'), held.endswith(minute(day(2)))) == (True, True)
    assert (settled.startswith(f'"latest" is {id_of(1)}'), id_of(0) in settled) == (True, True)


@pytest.mark.parametrize(("log_end", "count"), [(None, 2), (day(3), 2), (day(3.5), 4)])
def test_a_plan_offers_the_newest_usable_backup_on_each_side(log_end: datetime | None, count: int) -> None:
    ranked = assess_backups(history(FULL, FULL | DAMAGED, FALLEN, FALLEN))
    before, after, *_ = findings = candidate_findings(ranked, day(4), lambda: log_end, is_healthy=False)
    assert (before.text.split()[-2], after.text.split()[-2], len(findings)) == (id_of(0), id_of(3), count)
