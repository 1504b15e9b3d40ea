"""Which drills count for a cluster's state and for retention."""

import pytest

from builders.listings import DAMAGED, GOOD, IMPORTED, Fields, day, history, id_of, on_day
from holdfast.catalogue.rules.drill_results import backup_to_keep, passed_drills, restored_backup, summarize
from holdfast.models.drill import DrillEntry, DrillReason, DrillResult


def drill(backup: int, result: DrillResult, reason: DrillReason = "newest") -> DrillEntry:
    return DrillEntry(
        cluster_id="prod-1",
        drill_id=f"{day(5):%Y%m%dT%H%M%SZ}-d-00000{backup}",
        backup_id=id_of(backup),
        requested_at=day(5),
        result=result,
        level="restored",
        reason=reason,
    )


def test_an_import_that_passes_neither_ends_a_failure_nor_replaces_the_last_pass() -> None:
    drills = [drill(2, "passed"), drill(1, "failed"), drill(0, "passed")]
    results = summarize(drills, history(GOOD, GOOD, IMPORTED))
    assert (results.newest_failure, results.restored) == (drills[1], drills[2])


def test_an_import_counts_if_nothing_else_was_drilled() -> None:
    assert summarize([drill(0, "passed")], history(IMPORTED)).restored == drill(0, "passed")


def test_a_backups_last_conclusive_drill_decides() -> None:
    drills = [drill(0, "inconclusive"), drill(0, "passed"), drill(1, "failed"), drill(1, "passed")]
    assert passed_drills(drills) == {id_of(0)}


@pytest.mark.parametrize(("fields", "is_restored"), [(GOOD, True), (DAMAGED, False), (on_day(1), False)])
def test_a_pass_counts_only_while_its_backup_is_there_and_sound(fields: Fields, is_restored: bool) -> None:
    assert bool(restored_backup(summarize([drill(0, "passed")]), history(fields), day(6))) == is_restored


@pytest.mark.parametrize(("today", "expected"), [(35, id_of(0)), (35.1, "")])
def test_the_last_backup_that_passed_stays_for_thirty_days_after_its_drill(today: float, expected: str) -> None:
    assert backup_to_keep(summarize([drill(0, "passed")]), history(GOOD, on_day(today))) == expected
