"""Warnings about schedules that are valid but probably unintended."""

import pytest

from builders.messages import mentions
from builders.specs import cluster_spec
from holdfast.fleet.status.rules.schedule_warnings import schedule_warnings


def warnings(schedule: dict[str, str] | None, **retention: int) -> tuple[str, ...]:
    return schedule_warnings(cluster_spec(schedule=schedule, retention=retention))


@pytest.mark.parametrize(
    ("cron", "facts"),
    [
        ("* */5 * * *", ("300 backups", "newest 30", "half an hour", '"0 */5 * * *"')),
        ("* 3 ? * SUN *", ("60 backups", "newest 30", "half an hour", '"0 3 ? * SUN *"')),
        ("*/15 * * * *", ("96 backups", "newest 30", "7 hours")),
    ],
)
def test_warning_if_kept_backups_cover_only_hours(cron: str, facts: tuple[str, ...]) -> None:
    (warning,) = warnings({"cron": cron})
    assert mentions(warning, *facts)
    assert ('"' in warning) == cron.startswith("* "), "only a schedule for every minute gets a suggested one"


def test_warning_for_a_rate_of_one_minute() -> None:
    (warning,) = warnings({"rate": "1 minute"}, keep_last=100)
    assert mentions(warning, "1440 backups", "newest 100", "cover an hour")


def test_warning_for_many_backups_even_if_old_ones_are_kept() -> None:
    assert warnings({"rate": "5 minutes"}, keep_last=10, keep_daily=7) == ("the schedule starts 288 backups a day",)


@pytest.mark.parametrize(
    ("schedule", "retention"),
    [
        (None, {}),
        ({"cron": "0 */6 * * *"}, {}),
        ({"cron": "@hourly"}, {}),
        ({"cron": "0 3 * * 1"}, {"keep_last": 2}),
        ({"cron": "*/30 * * * *"}, {"keep_hourly": 24}),
        ({"cron": "*/30 * * * *"}, {"keep_days": 7}),
        ({"rate": "7 days"}, {"keep_last": 1}),
    ],
)
def test_ordinary_schedule_has_no_warning(schedule: dict[str, str] | None, retention: dict[str, int]) -> None:
    assert warnings(schedule, **retention) == ()


@pytest.mark.parametrize(
    ("weekday", "warns"), [("7", True), ("7L", True), ("7#1", True), ("SAT", False), ("1L", False)]
)
def test_warning_that_7_is_saturday_in_six_fields(weekday: str, warns: bool) -> None:
    assert any("7 is Saturday" in each for each in warnings({"cron": f"0 3 ? * {weekday} *"})) == warns
