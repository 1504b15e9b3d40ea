"""Which drills the scheduler starts, over simulated days."""

import json
from collections import Counter
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from builders.backup_store import backup_store
from builders.drills import drill_record
from builders.history import entry
from builders.services import MemoryServices
from builders.single_backup import rewrite_manifest
from builders.specs import cluster_spec
from holdfast.catalogue.catalog import list_backups, load_manifest
from holdfast.catalogue.drill_records import write_record
from holdfast.catalogue.rules.catalog_key import catalog_key
from holdfast.errors import TransientError
from holdfast.fleet.drills.rules.schedule import TICK_MINUTES, slot_minute
from holdfast.fleet.drills.scheduler import schedule_drills
from holdfast.models.drill import DrillRecord
from holdfast.version import __version__, release

CLUSTER = "prod-1"
NOON = datetime(2026, 11, 21, 12, tzinfo=UTC)
HOUR, DAY = timedelta(hours=1), timedelta(days=1)


def installation(backups: int = 1, start: datetime = NOON, **fields: Any) -> MemoryServices:
    site = backup_store(cluster_spec(CLUSTER, **{"schedule": {"cron": "0 1 * * *"}} | fields))
    for number in range(backups):
        site.put(CLUSTER, start - DAY * number - HOUR)
    site.services.clock.now = start.replace(minute=slot_minute(CLUSTER))
    return site.services


def run_for(services: MemoryServices, hours: int, **outcome: Any) -> list[DrillRecord]:
    """Run the cluster's hourly checks, and finish each drill that they start."""
    records = []
    for _ in range(hours):
        now = services.clock.now
        if drill_id := schedule_drills(services, now).started.get(CLUSTER):
            request = json.loads(services.drills.payloads[f"{CLUSTER}-{drill_id}"])
            source = load_manifest(services.reader, CLUSTER, request["backup"])[0].source
            fields = source.model_dump(include={"etcd_version", "platform_version"})
            fields |= {"holdfast_version": release(), "reason": request["reason"]} | outcome
            records.append(drill_record(CLUSTER, request["backup"], now, **fields))
            write_record(services.writer, records[-1])
        services.clock.advance(HOUR)
    return records


def fleet_of(count: int) -> MemoryServices:
    services = MemoryServices()
    for name in (f"c-{number}" for number in range(count)):
        services.clusters.put(cluster_spec(name), replace=True)
        services.bucket.put(catalog_key(entry(NOON - HOUR, cluster=name)), b"")
    return services


def test_the_first_drill_starts_at_once_and_later_ones_at_night() -> None:
    drills = run_for(installation(), 48)
    assert [(each.requested_at.day, each.requested_at.hour) for each in drills] == [(21, 12), (22, 3), (23, 3)]


def test_one_older_backup_is_drilled_every_week_untested_ones_first() -> None:
    services = installation(4, NOON.replace(hour=3))
    newest, *older = (each.backup_id for each in list_backups(services.reader, CLUSTER))
    drills = run_for(services, 21 * 24)
    assert Counter(each.backup_id for each in drills) == {newest: 21, **dict.fromkeys(older, 1)}


@pytest.mark.parametrize(
    ("fields", "result", "expected"),
    [
        ({"drill": False}, "passed", 0),
        ({"backups": 0}, "passed", 0),
        ({"schedule": {"rate": "1 day", "paused": True}}, "passed", 2),
        ({"schedule": None}, "passed", 8),
        ({"backups": 3, "drill": {"older": False}}, "passed", 8),
        ({"backups": 3}, "inconclusive", 8),
        ({}, "failed", 8),
    ],
)
def test_the_number_of_drills_in_eight_days(fields: dict[str, Any], result: str, expected: int) -> None:
    services = installation(start=NOON.replace(hour=3), **fields)
    assert len(run_for(services, 8 * 24, result=result)) == expected


@pytest.mark.parametrize(("eve", "hours"), [((3, 27), [1, 1, 0]), ((10, 23), [0, 0, 1])])
def test_a_clock_change_neither_skips_nor_repeats_a_night(eve: tuple[int, int], hours: list[int]) -> None:
    schedule = {"cron": "0 1 * * *", "timezone": "Europe/Berlin"}
    services = installation(start=datetime(2026, *eve, 12, tzinfo=UTC), schedule=schedule, drill={"hour": 2})
    assert [each.requested_at.hour for each in run_for(services, 72)[1:]] == hours


@pytest.mark.parametrize(
    ("field", "before"),
    [("etcd_version", "0.0.1"), ("platform_version", "0.0.1"), ("holdfast_version", f"{__version__}+another.build")],
)
def test_a_new_version_causes_exactly_one_extra_drill(field: str, before: str) -> None:
    services = installation()
    (first,) = run_for(services, 1, **{field: before})
    assert first.backup_id
    source = load_manifest(services.reader, CLUSTER, first.backup_id)[0].source
    rewrite_manifest(services, first.backup_id, source=source.model_dump() | {"platform_version": "4.18.2"})
    assert [each.reason for each in run_for(services, 6)] == ["version-change"]


def test_a_repeated_event_starts_nothing_twice() -> None:
    services = installation()
    assert schedule_drills(services, services.clock.now) == schedule_drills(services, services.clock.now)
    assert len(services.drills.payloads) == 1


def test_a_thousand_clusters_are_spread_over_an_hour() -> None:
    services = fleet_of(1000)
    ticks = [schedule_drills(services, NOON.replace(minute=minute)) for minute in range(0, 60, TICK_MINUTES)]
    assert len(services.drills.payloads) == len({name for tick in ticks for name in tick.started}) == 1000
    assert max(tick.checked for tick in ticks) < 110


def test_one_failure_is_reported_after_the_other_drills_have_started() -> None:
    services = fleet_of(60)
    services.drills.fail("start", TransientError("executions_unavailable", "throttled"))
    with pytest.raises(TransientError, match="drills_not_scheduled"):
        schedule_drills(services, NOON)
    assert len(services.drills.payloads) == schedule_drills(services, NOON).checked - 1 > 0
