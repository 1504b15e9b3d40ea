"""When a schedule is due."""

from datetime import UTC, datetime, timedelta

import pytest

from holdfast.common.schedules.due import due_firing
from holdfast.models.schedule import ScheduleRequest

APPLIED = datetime(2026, 11, 20, 1, 30, tzinfo=UTC)


def firings(expression: str, checks: list[datetime], flexible_minutes: int = 0) -> list[tuple[datetime, datetime]]:
    """Return when a scheduler that runs at these times starts something, and for which firing."""
    request = ScheduleRequest(
        cluster_id="prod-1", expression=expression, timezone="UTC", flexible_minutes=flexible_minutes, enabled=True
    )
    fired: list[tuple[datetime, datetime]] = []
    for now in checks:
        if firing := due_firing(request, APPLIED, fired[-1][1] if fired else None, now):
            fired.append((now, firing))
    return fired


def minutes(start: datetime, count: int) -> list[datetime]:
    return [start + timedelta(minutes=each) for each in range(count)]


@pytest.mark.parametrize(
    ("expression", "times"),
    [("cron(0 0/6 * * ? *)", "06:00 12:00 18:00 00:00"), ("rate(8 hours)", "01:30 09:30 17:30")],
)
def test_a_running_scheduler_fires_each_time_once(expression: str, times: str) -> None:
    assert [f"{now:%H:%M}" for now, _ in firings(expression, minutes(APPLIED, 24 * 60))] == times.split()


@pytest.mark.parametrize("expression", ["cron(0 0/6 * * ? *)", "rate(6 hours)"])
def test_a_week_of_missed_firings_is_made_up_once(expression: str) -> None:
    back = APPLIED + timedelta(days=7, minutes=10)
    assert [now for now, _ in firings(expression, [APPLIED, *minutes(back, 60)]) if now >= back] == [back]


def test_a_start_window_delays_a_firing_but_not_beyond_its_end() -> None:
    ((now, firing),) = firings("cron(0 3 * * ? *)", minutes(APPLIED, 300), flexible_minutes=15)
    assert (f"{firing:%H:%M}", timedelta(0) < now - firing <= timedelta(minutes=15)) == ("03:00", True)


def test_a_clock_that_was_a_year_ahead_does_not_stop_the_schedule() -> None:
    fired = firings("cron(0 3 * * ? *)", [APPLIED + timedelta(days=365), *minutes(APPLIED, 120)])
    assert f"{fired[-1][0]:%F %H:%M}" == "2026-11-20 03:00"


def test_a_daily_backup_is_not_skipped_when_summer_time_starts() -> None:
    request = ScheduleRequest(
        cluster_id="prod-1", expression="cron(0 2 * * ? *)", timezone="Europe/Berlin", flexible_minutes=0, enabled=True
    )
    saturday, sunday = (datetime(2027, 3, day, 1, tzinfo=UTC) for day in (27, 28))
    assert due_firing(request, APPLIED, saturday, sunday) == sunday
    assert due_firing(request, APPLIED, sunday, sunday + timedelta(hours=22)) is None
