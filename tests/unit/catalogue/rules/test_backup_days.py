"""The state of each day: verified, removed, damaged, missed or not expected."""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from builders.history import entry, every
from builders.runs import run_record, succeeded
from builders.specs import cluster_spec
from holdfast.catalogue.rules.backup_days import DAYS, backup_days
from holdfast.common.naming import backup_id
from holdfast.common.schedules.schedule import schedule_request
from holdfast.models.backup import BackupEntry
from holdfast.models.run import RunRecord

NOW = datetime(2026, 2, 15, 12, tzinfo=UTC)
NIGHT = NOW.replace(hour=3)
DAILY = {"cron": "0 3 * * *", "flexible_minutes": 0}
SYMBOLS = {"verified": "v", "removed": "r", "damaged": "d", "none": "-", "not expected": ".", "unknown": " "}


def days(
    backups: list[BackupEntry], runs: tuple[RunRecord, ...] = (), *, all_runs: bool = True, **schedule: object
) -> str:
    """Return the last ten days as one character each."""
    request = schedule_request(cluster_spec(schedule=schedule or DAILY))
    found = backup_days(request, backups, runs, NOW, runs_complete=all_runs)
    assert (len(found), found[-1].date) == (DAYS, NOW.date())
    return "".join(SYMBOLS[day.state] for day in found)[-10:]


def nights(*days_ago: int) -> list[BackupEntry]:
    return [entry(NIGHT - timedelta(days=number)) for number in days_ago]


def a_run(days_ago: int) -> RunRecord:
    moment = NIGHT - timedelta(days=days_ago)
    ids = {"backup_id": backup_id(moment, "recurring", "run"), "started_at": moment}
    return run_record(f"run-{days_ago}", status="succeeded", outcome=succeeded(f"run-{days_ago}", **ids), **ids)


def test_missed_and_damaged_backups_are_shown() -> None:
    damaged = entry(NIGHT - timedelta(days=4), "damaged")
    assert days([*nights(9, 8, 6, 5, 3, 2, 1, 0), damaged]) == "vv-vvdvvvv"


def test_verified_backup_outranks_a_damaged_one_on_the_same_day() -> None:
    assert days([*nights(1, 0), entry(NOW - timedelta(days=1), "damaged")]).strip() == "vv"


def test_backups_removed_by_retention_are_shown_as_removed() -> None:
    assert days(nights(0), tuple(a_run(days_ago) for days_ago in range(5))).strip() == "rrrrv"


@pytest.mark.parametrize("change", [{"status": "failed"}, {"figures": None}])
def test_a_run_that_verified_no_backup_leaves_a_gap(change: dict[str, Any]) -> None:
    run = a_run(1).model_copy(update={"outcome": succeeded(**change)})
    assert days(nights(2, 0), (run,)).strip() == "v-v"


def test_an_import_fills_no_gap() -> None:
    imported = nights(1)[0].model_copy(update={"backup_id": a_run(1).backup_id, "imported_at": NOW})
    assert days([*nights(2, 0), imported], (a_run(1),)).strip() == "v-v"


def test_a_first_run_that_started_late_within_its_window_counts_as_due() -> None:
    late = run_record("late", status="failed", backup_id=None, started_at=NIGHT + timedelta(minutes=20))
    assert days([], (late,), cron="0 3 * * *", flexible_minutes=30).strip() == "-"


def test_days_before_the_first_backup_are_unknown() -> None:
    assert days(nights(2, 0)) == "       v-v"


def test_gaps_before_the_oldest_known_run_are_unknown() -> None:
    assert days(nights(8, 0), tuple(a_run(days_ago) for days_ago in range(2)), all_runs=False) == " v      rv"


def test_schedule_counts_from_the_first_run() -> None:
    first = run_record("manual", kind="manual", status="failed", backup_id=None, started_at=NOW.replace(hour=9))
    assert days([], (first,)) == "         ."
    nightly = run_record("nightly", status="failed", backup_id=None, started_at=NIGHT + timedelta(seconds=2))
    assert days([], (nightly,)) == "         -"
    assert days([]) == "         ."


@pytest.mark.parametrize(
    ("schedule", "shown"),
    [
        ({"cron": "0 3 * * MON-FRI"}, "v..-----.."),  # 15 February 2026 is a Sunday
        (DAILY | {"paused": True}, "v........."),
        ({"cron": "0 18 * * *"}, "v--------."),  # today's backup is not due yet
        ({"cron": "30 11 * * *", "flexible_minutes": 0}, "v--------."),  # today's backup is running
        ({"cron": "0 10 * * *", "flexible_minutes": 0}, "v---------"),
        ({"cron": "0 10 * * *", "flexible_minutes": 90}, "v--------."),  # today's backup may have started late
        ({"cron": "0 0 * * MON", "flexible_minutes": 0}, "v..-......"),  # midnight belongs to the day that it begins
        ({"rate": "1 day"}, "v---------"),
        ({"rate": "7 days"}, "v......---"),
    ],
)
def test_day_without_a_due_backup_is_not_a_gap(schedule: dict[str, Any], shown: str) -> None:
    assert days(nights(9), **schedule) == shown


def test_daily_rate_that_drifts_past_midnight_leaves_no_gap() -> None:
    begin = datetime(2026, 2, 6, 23, 40, tzinfo=UTC)
    drifting = every(timedelta(days=1, minutes=10), 9, start=begin)
    assert "-" not in days(drifting, rate="1 day")
