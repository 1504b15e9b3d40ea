"""Comparing EventBridge schedules with the cluster files, and simultaneous starts with the account's quota."""

from datetime import timedelta
from typing import Any

import pytest

from builders.installations import NOW, installation, schedule
from builders.specs import cluster_spec
from holdfast.fleet.status.rules.schedule_findings import schedule_findings
from holdfast.models.cluster import ClusterSpec
from holdfast.models.installation import ScheduleState
from holdfast.models.plan import Finding


def many(count: int, **settings: Any) -> list[ClusterSpec]:
    return [cluster_spec(f"c-{number:04}", schedule={"flexible_minutes": 0, **settings}) for number in range(count)]


def findings_for(
    specs: list[ClusterSpec] | None, existing: list[ScheduleState] | None = None, **changes: Any
) -> list[Finding]:
    """Return the findings. Every cluster's schedule exists unless `existing` is given."""
    if existing is None:
        existing = [schedule(spec.id) for spec in specs or ()]
    return list(schedule_findings(installation(schedules=tuple(existing), **changes), specs, (), now=NOW))


def codes(*arguments: Any, **changes: Any) -> list[str]:
    return [each.code for each in findings_for(*arguments, **changes)]


def test_schedule_absent_from_eventbridge_is_reported_as_missing() -> None:
    (finding,) = findings_for(many(12, cron="0 3 * * *"), [])
    assert (finding.level, finding.code) == ("refuse", "schedule_missing")
    assert "c-0007 and 4 more" in finding.text


@pytest.mark.parametrize(
    ("change", "code"),
    [
        ({"enabled": False}, "schedule_disabled"),
        ({"target": "arn:aws:lambda:eu-central-1:123456789012:function:old-start-backup"}, "schedule_target_differs"),
    ],
)
def test_disabled_or_misdirected_schedule_is_reported(change: dict[str, Any], code: str) -> None:
    assert codes(many(1, cron="0 3 * * *"), [schedule("c-0000", **change)]) == [code]


def test_a_paused_schedule_is_disabled_on_purpose() -> None:
    assert codes(many(1, cron="0 3 * * *", paused=True), [schedule("c-0000", enabled=False)]) == []


def test_orphaned_schedule_is_reported_with_the_command_to_remove_it() -> None:
    (finding,) = findings_for([], [schedule("gone"), schedule("gone.version-watch")])
    assert (finding.level, finding.code) == ("warn", "schedule_without_cluster")
    assert "--group-name holdfast --name gone" in finding.hint


def test_the_version_watch_of_a_cluster_is_a_schedule_too() -> None:
    transport = {"kind": "ssm", "nodes": [{"name": "a", "instance": "i-0123456789abcdef0"}]}
    spec = cluster_spec("prod-1", driver="openshift", transport=transport)
    (finding,) = findings_for([spec], [])
    assert "prod-1.version-watch" in finding.text
    assert findings_for([spec], [schedule(), schedule("prod-1.version-watch")]) == []


def test_schedules_are_not_compared_if_clusters_cannot_be_listed() -> None:
    assert codes(None, [schedule("prod-1")]) == []


def test_more_starts_per_minute_than_the_concurrency_quota_cause_a_warning() -> None:
    (finding,) = findings_for(many(11, cron="0 0 * * *"), concurrency=10)
    assert (finding.level, finding.code) == ("warn", "concurrency_small")
    assert "11 backups begin in one minute (Fri 00:00 UTC)" in finding.text
    assert "L-B99A9384" in finding.hint
    assert codes(many(10, cron="0 0 * * *"), concurrency=10) == ["concurrency_reduced"]
    # A window of 15 minutes spreads the starts.
    assert codes(many(140, cron="0 0 * * *", flexible_minutes=15), concurrency=10) == ["concurrency_reduced"]


def test_many_simultaneous_starts_cause_a_warning_even_within_the_quota() -> None:
    assert codes(many(100, cron="0 0 * * *")) == ["schedules_at_once"]
    assert codes(many(99, cron="0 0 * * *")) == []
    assert codes(many(200, cron="0 0 * * *", flexible_minutes=15)) == []


def test_weekdays_and_time_zones_determine_which_starts_coincide() -> None:
    spread = [
        cluster_spec(f"d{day}-{each}", schedule={"cron": f"0 0 * * {day}", "flexible_minutes": 0})
        for day in range(7)
        for each in range(20)
    ]
    assert codes(spread) == []
    berlin = {"cron": "0 1 * * *", "timezone": "Europe/Berlin", "flexible_minutes": 0}
    assert codes(
        [*many(60, cron="0 0 * * *"), *(cluster_spec(f"b-{each}", schedule=berlin) for each in range(60))]
    ) == ["schedules_at_once"]


def test_rates_count_from_the_creation_of_their_schedules() -> None:
    specs = many(100, rate="6 hours")
    at_once = [schedule(spec.id, changed_at=NOW) for spec in specs]
    one_by_one = [schedule(spec.id, changed_at=NOW - timedelta(minutes=at)) for at, spec in enumerate(specs)]
    assert codes(specs, at_once) == ["schedules_at_once"]
    assert codes(specs, one_by_one) == []


def capturing(count: int, **settings: Any) -> list[ClusterSpec]:
    return [cluster_spec(f"edge-{number}", continuous=settings) for number in range(count)]


def concurrency_warnings(specs: list[ClusterSpec], concurrency: int) -> list[Finding]:
    return [each for each in findings_for(specs, concurrency=concurrency) if each.code == "concurrency_small"]


def test_captures_cause_a_warning_well_before_they_fill_the_concurrency_quota() -> None:
    (finding,) = concurrency_warnings(capturing(5, every="10s"), 10)
    assert "keeps about 5 functions running" in finding.text
    assert concurrency_warnings(capturing(4, every="10s"), 10) == []
    assert concurrency_warnings(capturing(12, every="10s", paused=True), 10) == []
    assert concurrency_warnings(capturing(100, every="1m"), 10) == []


def test_the_suggested_quota_is_enough_for_the_captures() -> None:
    specs = capturing(500, every="30s")
    (finding,) = concurrency_warnings(specs, 1000)
    assert concurrency_warnings(specs, int(finding.hint.split()[-1])) == []


def test_backups_get_only_the_concurrency_that_captures_leave() -> None:
    (finding,) = concurrency_warnings([*many(8, cron="0 0 * * *"), *capturing(3, every="10s")], 10)
    assert "captures hold 3 of them" in finding.text
