"""Backing up many clusters: which backups start, and how each one's outcome is determined."""

import json
from collections.abc import Callable

import pytest

from builders.runs import failed, run_record, succeeded
from builders.services import START, MemoryServices, services_with
from builders.specs import cluster_spec
from holdfast.backup.fleet_backup import follow_fleet, poll_fleet, start_fleet
from holdfast.backup.start_backup import start_scheduled
from holdfast.errors import InvalidInputError, PermanentError, TransientError
from holdfast.models.fleet import DEFAULT_CONCURRENCY, MAX_CLUSTERS, Fleet, FleetRequest
from holdfast.models.run import ScheduleEvent


def registered(*names: str) -> MemoryServices:
    services = services_with(cluster_spec(names[0]))
    for name in names[1:]:
        services.clusters.put(cluster_spec(name), replace=True)
    return services


def end_backup(services: MemoryServices, fleet: Fleet, cluster: str, code: str = "") -> None:
    run = f"{cluster}-{fleet.backup_id}"
    services.runs.close(failed(code, run_id=run, cluster_id=cluster) if code else succeeded(run, cluster_id=cluster))


def end_fleet(services: MemoryServices, fleet: Fleet, **outcomes: str) -> None:
    output = [{"cluster": name, "run_id": "r", "outcome": outcome} for name, outcome in outcomes.items()]
    services.fleets.finish(fleet.fleet_id, output=json.dumps(output))


def test_every_registered_cluster_is_backed_up_when_none_is_named() -> None:
    services = registered("a", "b", "c", "d", "e", "f")
    fleet = start_fleet(services, (), "seed")
    request = FleetRequest.model_validate_json(services.fleets.payloads[fleet.fleet_id])
    assert (request.clusters, request.at_once) == (("a", "b", "c", "d", "e", "f"), DEFAULT_CONCURRENCY)
    assert {each.run_id for each in fleet.backups} == {f"{name}-{request.suffix}" for name in "abcdef"}


def test_named_clusters_keep_their_order_and_duplicates_are_dropped() -> None:
    fleet = start_fleet(registered("a", "b", "c"), ("c", "a", "c"), "seed", concurrency=7)
    assert [each.cluster_id for each in fleet.backups] == ["c", "a"]
    assert fleet.at_once == 2


def test_an_unregistered_cluster_prevents_all_backups_from_starting() -> None:
    services = registered("a")
    with pytest.raises(PermanentError, match="not registered: b, c;") as refused:
        start_fleet(services, ("a", "b", "c"), "seed")
    assert (refused.value.code, services.fleets.payloads) == ("cluster_unknown", {})
    with pytest.raises(PermanentError, match="no cluster is registered"):
        start_fleet(MemoryServices(), (), "seed")


def test_too_many_clusters_for_one_execution_are_refused() -> None:
    services = registered(*(f"c{number}" for number in range(MAX_CLUSTERS + 1)))
    with pytest.raises(InvalidInputError, match=f"at most {MAX_CLUSTERS}") as refused:
        start_fleet(services, (), "seed")
    assert (refused.value.code, services.fleets.payloads) == ("fleet_too_large", {})


def test_each_backup_is_reported_as_waiting_running_or_ended() -> None:
    services = registered("a", "b", "c")
    fleet = start_fleet(services, (), "seed")
    services.runs.open(run_record(f"b-{fleet.backup_id}", cluster_id="b"))
    end_backup(services, fleet, "c")
    progress = poll_fleet(services, fleet.fleet_id)
    assert [each.status for each in progress.backups] == ["waiting", "running", "succeeded"]
    assert not progress.ended


def test_failed_and_unstarted_backups_each_report_their_own_error() -> None:
    services = registered("a", "b", "c", "d")
    fleet = start_fleet(services, (), "seed")
    end_backup(services, fleet, "a", "etcd_unreachable")
    end_backup(services, fleet, "b")
    services.runs.open(run_record(f"d-{fleet.backup_id}", cluster_id="d"))
    end_fleet(
        services, fleet, a="etcd_unreachable", b="succeeded", c="StepFunctions.SdkClientException", d="run_aborted"
    )
    progress = poll_fleet(services, fleet.fleet_id)
    codes = [each.error.code if each.error else "" for each in progress.backups]
    assert codes == ["etcd_unreachable", "", "backup_not_started", "run_aborted"]
    assert progress.backups[2].error is not None
    assert "SdkClientException" in progress.backups[2].error.message


def test_stopping_the_fleet_reports_the_waiting_backups_as_not_started() -> None:
    services = registered("a", "b")
    fleet = start_fleet(services, (), "seed")
    services.fleets.stop(fleet.fleet_id, "ops")
    progress = poll_fleet(services, fleet.fleet_id)
    assert {each.error.code for each in progress.backups if each.error} == {"backup_not_started"}
    assert (progress.ended, progress.count("failed")) == (True, 2)


def test_following_ends_with_the_last_backup_and_tolerates_a_failed_poll() -> None:
    services = registered("a", "b")
    fleet = start_fleet(services, (), "seed")

    def end_all() -> None:
        end_backup(services, fleet, "b")
        end_fleet(services, fleet, a="succeeded", b="succeeded")

    events: list[Callable[[], None]] = [
        lambda: services.fleets.fail("view", TransientError("executions_unavailable", "busy")),
        lambda: end_backup(services, fleet, "a"),
        end_all,
    ]
    steps = iter(events)
    progress = list(follow_fleet(services, fleet.fleet_id, sleep=lambda _: next(steps)()))
    assert [each.count("succeeded") for each in progress] == [0, 1, 2]
    assert progress[-1].ended


def test_an_execution_that_never_appears_is_reported_as_unknown() -> None:
    with pytest.raises(PermanentError) as unknown:
        list(follow_fleet(registered("a"), "fleet.20261120T120000Z-m-1a2b3c", sleep=lambda _: None))
    assert unknown.value.code == "run_unknown"


def test_a_group_schedule_starts_one_execution_for_the_whole_group() -> None:
    services = services_with(cluster_spec("site-admin", group="site", schedule={"cron": "0 1 * * *", "group": True}))
    for name in ("b-user", "a-user"):
        services.clusters.put(cluster_spec(name, group="site", schedule=None), replace=True)
    event = ScheduleEvent.model_validate({"cluster": "site-admin", "scheduled_time": START, "group": True})
    first, second = start_scheduled(services, event), start_scheduled(services, event)
    assert (first.run_id, first.new, second.new) == (second.run_id, True, False)
    request = FleetRequest.model_validate_json(services.fleets.payloads[first.execution])
    assert (request.clusters, request.at_once) == (("site-admin", "a-user", "b-user"), 1)
    assert request.kind == "recurring"
    assert [each.status for each in poll_fleet(services, first.execution).backups] == ["waiting"] * 3
