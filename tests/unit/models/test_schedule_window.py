"""The default start window, which spreads out clusters that share a schedule."""

from datetime import UTC, datetime, timedelta

import pytest

from builders.specs import cluster_spec
from holdfast.common.schedules.freshness import GRACE, expectation
from holdfast.common.schedules.schedule import schedule_request, watch_request
from holdfast.models.cluster import WINDOW_MINUTES, ClusterSpec, ScheduleSpec

MIDNIGHT = datetime(2026, 11, 20, tzinfo=UTC)


@pytest.mark.parametrize(
    "given",
    [
        {"cron": "0 0 * * *"},
        {"cron": "30 * * * *"},
        {"cron": "@daily"},
        {"cron": "cron(0 3 * * ? *)"},
        {"rate": "6 hours"},
        {"rate": "rate(1 day)"},
        {"rate": "60 minutes"},
    ],
)
def test_schedule_gets_a_default_start_window(given: dict[str, str]) -> None:
    assert ScheduleSpec.model_validate(given).flexible_minutes == WINDOW_MINUTES


@pytest.mark.parametrize(
    "given", [{"cron": "*/5 * * * *"}, {"cron": "0,30 0 * * *"}, {"cron": "0-10 3 * * *"}, {"rate": "30 Minutes"}]
)
def test_schedule_that_fires_more_than_hourly_has_no_window(given: dict[str, str]) -> None:
    assert ScheduleSpec.model_validate(given).flexible_minutes == 0


@pytest.mark.parametrize("minutes", [0, 5, 120])
def test_explicit_window_is_kept(minutes: int) -> None:
    assert ScheduleSpec(cron="0 0 * * *", flexible_minutes=minutes).flexible_minutes == minutes


def test_spec_stored_by_the_first_release_is_unchanged() -> None:
    """That release stored every field, with 0 if the file set no window."""
    spec = cluster_spec(schedule={"cron": "0 0 * * *", "flexible_minutes": 0})
    stored = spec.model_dump_json()
    assert '"flexible_minutes":0' in stored
    assert ClusterSpec.model_validate_json(stored) == spec


def test_invalid_schedule_yields_one_error() -> None:
    with pytest.raises(ValueError, match="1 validation error"):
        ScheduleSpec.model_validate({"cron": 5})


def test_window_delays_when_a_backup_is_late() -> None:
    spec = cluster_spec(schedule={"cron": "0 0 * * *"})
    due = MIDNIGHT + GRACE + timedelta(minutes=WINDOW_MINUTES)
    yesterday = MIDNIGHT - timedelta(days=1)
    assert expectation(spec, yesterday, due - timedelta(seconds=1)).missed == 0
    assert expectation(spec, yesterday, due).missed == 1


def test_version_watch_has_its_own_window() -> None:
    nodes = {"kind": "ssm", "nodes": [{"name": "n1", "instance": "i-0123456789abcdef0"}]}
    spec = cluster_spec(driver="openshift", transport=nodes, schedule={"cron": "0 0 * * *", "flexible_minutes": 90})
    backup, watch = schedule_request(spec), watch_request(spec)
    assert backup is not None
    assert watch is not None
    assert (backup.flexible_minutes, watch.flexible_minutes) == (90, 10)
