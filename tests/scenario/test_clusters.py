"""The cluster registry and the schedules stay consistent, whatever fails in between."""

import json
from datetime import timedelta
from typing import Any

import pytest

from builders.services import START, MemoryServices, client_secret, services_with
from builders.specs import cluster_spec
from holdfast.backup.start_backup import start_manual, start_scheduled
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError, RefusedError, TransientError
from holdfast.fleet.registry.clusters import apply_cluster, remove_cluster
from holdfast.models.cluster import ClusterSpec
from holdfast.models.run import ScheduleEvent

OTHER_TRANSPORT = {
    "kind": "etcd",
    "endpoints": ["https://192.168.7.1:2379"],
    "credentials": "holdfast/prod-1/etcd",
}


def new_services() -> MemoryServices:
    """Return services that have the cluster's secret but not the cluster."""
    services = services_with()
    services.clusters.remove("prod-1")
    return services


def test_apply_stores_the_spec_and_creates_the_schedule() -> None:
    services = new_services()
    applied = apply_cluster(services, cluster_spec())
    assert applied.change == "created"
    assert services.clusters.get("prod-1") == cluster_spec()
    assert services.schedules.get("prod-1") == applied.schedule


def test_applying_the_same_spec_again_changes_nothing() -> None:
    services = new_services()
    apply_cluster(services, cluster_spec())
    services.schedules.fail("apply", PermanentError("schedule_refused", "nobody should ask"))
    assert apply_cluster(services, cluster_spec()).change == "unchanged"
    assert apply_cluster(services, cluster_spec(description="x")).change == "updated"


def test_a_file_without_flexible_minutes_never_widens_a_registered_window() -> None:
    """The first release stored 0 for such a file."""
    services = new_services()
    apply_cluster(services, cluster_spec(schedule={"cron": "15 2 * * *", "flexible_minutes": 0}))

    again = apply_cluster(services, cluster_spec(schedule={"cron": "15 2 * * *"}))
    assert again.change == "unchanged"
    assert again.schedule is not None
    assert again.schedule.flexible_minutes == 0

    explicit = apply_cluster(services, cluster_spec(schedule={"cron": "15 2 * * *", "flexible_minutes": 30}))
    assert explicit.schedule is not None
    assert explicit.schedule.flexible_minutes == 30
    frequent = apply_cluster(services, cluster_spec(schedule={"cron": "*/10 * * * *"}))
    assert frequent.schedule is not None
    assert frequent.schedule.flexible_minutes == 0


def test_schedule_removed_from_the_file_is_deleted() -> None:
    services = new_services()
    apply_cluster(services, cluster_spec())
    assert apply_cluster(services, cluster_spec(schedule=None)).schedule is None
    assert services.schedules.get("prod-1") is None


def stored_in(cluster_id: str, **storage: Any) -> ClusterSpec:
    return cluster_spec(cluster_id, storage=storage or None)


def refusal_code(services: MemoryServices, spec: ClusterSpec, replace: bool = False) -> str:
    services.credentials.put(str(spec.transport.etcd_secret), client_secret())
    with pytest.raises(RefusedError) as raised:
        apply_cluster(services, spec, replace=replace)
    assert spec.id not in {each.id for each in services.clusters.list()} or services.clusters.get(spec.id) != spec
    return raised.value.code


@pytest.mark.parametrize("folder", ["prod-1", "prod-1/runs", "prod-1/20261120T154300Z-r-1a2b3c"])
def test_folders_of_clusters_never_overlap(folder: str) -> None:
    services = new_services()
    apply_cluster(services, cluster_spec())
    assert refusal_code(services, stored_in("other", folder=folder)) == "storage_shared"
    assert refusal_code(services, stored_in("other", folder=folder), replace=True) == "storage_shared"


def test_cluster_id_cannot_overlap_the_folder_of_another_cluster() -> None:
    services = services_with(stored_in("other", folder="prod-1/etcd"))
    services.credentials.put("holdfast/prod-1/etcd", client_secret())
    assert refusal_code(services, cluster_spec()) == "storage_shared"


def test_unreadable_spec_does_not_disable_the_overlap_check() -> None:
    services = new_services()
    apply_cluster(services, cluster_spec())
    unreadable = PermanentError("cluster_unreadable", "written by a newer version")
    services.clusters.unreadable = {"ghost": unreadable}
    services.clusters.fail("list", unreadable)
    services.credentials.put("holdfast/other/etcd", client_secret())
    with pytest.raises(RefusedError, match="storage_shared"):
        apply_cluster(services, stored_in("other", folder="prod-1"))


@pytest.mark.parametrize("endpoint", ["https://S3.Lab.example.com", "https://s3.lab.example.com:443/"])
def test_differently_spelled_endpoints_are_the_same_store(endpoint: str) -> None:
    own = {"bucket": "snapshots-1", "secrets_bucket": "secrets-1"}
    keys = {"credentials": "holdfast-store/lab", "secrets_credentials": "holdfast-store-secrets/lab"}
    services = services_with(stored_in("prod-1", endpoint="https://s3.lab.example.com", **own, **keys))
    for name in keys.values():
        services.credentials.put(name, '{"access_key": "a", "secret_key": "b"}')
    other = stored_in("other", endpoint=endpoint, folder="prod-1", **own, **keys)
    assert refusal_code(services, other) == "storage_shared"


def test_the_same_folder_may_hold_many_clusters() -> None:
    services = services_with(stored_in("other", folder="team/etcd"))
    services.credentials.put("holdfast/prod-1/etcd", client_secret())
    assert apply_cluster(services, stored_in("prod-1", folder="team/etcd")).change == "created"


def test_a_storage_change_never_silently_abandons_backups() -> None:
    services = new_services()
    apply_cluster(services, cluster_spec())
    assert refusal_code(services, stored_in("prod-1", folder="team")) == "storage_moved"
    assert services.clusters.get("prod-1") == cluster_spec()
    assert apply_cluster(services, stored_in("prod-1", folder="team"), replace=True).change == "updated"
    assert apply_cluster(services, stored_in("prod-1", folder="team", attempts=3)).change == "updated"


def test_missing_store_credentials_fail_the_apply() -> None:
    services = new_services()
    keys = {"credentials": "holdfast-store/lab", "secrets_credentials": "holdfast-store-secrets/lab"}
    spec = stored_in("prod-1", bucket="one", secrets_bucket="two", **keys)
    with pytest.raises(PermanentError, match="holdfast-store/lab"):
        apply_cluster(services, spec)
    assert services.clusters.list() == []
    for name in keys.values():
        services.credentials.put(name, '{"access_key": "a", "secret_key": "b"}')
    assert apply_cluster(services, spec).change == "created"


@pytest.mark.parametrize("change", [{"driver": "rke2"}, {"transport": OTHER_TRANSPORT}])
def test_two_clusters_cannot_share_an_id(change: dict[str, Any]) -> None:
    services = new_services()
    apply_cluster(services, cluster_spec())
    with pytest.raises(RefusedError) as raised:
        apply_cluster(services, cluster_spec(**change))
    assert raised.value.code == "cluster_exists"
    assert services.clusters.get("prod-1") == cluster_spec()
    assert apply_cluster(services, cluster_spec(**change), replace=True).change == "updated"


def test_first_of_two_concurrent_registrations_wins() -> None:
    services = services_with()
    # The second caller checked before the first had stored anything.
    services.clusters.fail("get", PermanentError("cluster_unknown", "not yet"))
    with pytest.raises(RefusedError, match="cluster_exists"):
        apply_cluster(services, cluster_spec(transport=OTHER_TRANSPORT))
    assert services.clusters.get("prod-1") == cluster_spec()
    assert services.schedules.get("prod-1") is None


def test_adding_an_endpoint_updates_the_same_cluster() -> None:
    services = new_services()
    apply_cluster(services, cluster_spec())
    transport = cluster_spec().model_dump(mode="json")["transport"]
    transport["endpoints"] = [*transport["endpoints"], "https://10.0.0.3:2379"]
    assert apply_cluster(services, cluster_spec(transport=transport)).change == "updated"


def test_missing_secret_is_detected_before_anything_is_stored() -> None:
    services = MemoryServices()
    with pytest.raises(PermanentError) as raised:
        apply_cluster(services, cluster_spec())
    assert raised.value.code == "secret_not_found"
    assert services.clusters.list() == []


def test_an_unconvertible_cron_is_not_stored() -> None:
    services = new_services()
    with pytest.raises(InvalidInputError) as raised:
        apply_cluster(services, cluster_spec(schedule={"cron": "0 3 1 * 1"}))
    assert raised.value.code == "cron_not_convertible"
    assert services.clusters.list() == []


@pytest.mark.parametrize("known", [True, False])
def test_schedule_failure_leaves_the_registry_unchanged(known: bool) -> None:
    services = new_services()
    if known:
        apply_cluster(services, cluster_spec())
    before = services.clusters.list()
    services.schedules.fail("apply", TransientError("scheduler_unavailable", "try later"))
    with pytest.raises(HoldfastError):
        apply_cluster(services, cluster_spec(schedule={"rate": "1 hour"}))
    assert services.clusters.list() == before


def test_remove_deletes_the_schedule_and_spec_but_keeps_backups() -> None:
    services = new_services()
    apply_cluster(services, cluster_spec())
    services.bucket.put("prod-1/20261120T154300Z-r-1a2b3c/manifest.json", b"{}")
    remove_cluster(services, "prod-1")
    assert services.schedules.get("prod-1") is None
    assert services.clusters.list() == []
    assert len(services.bucket.objects) == 1


def test_the_same_schedule_event_three_times_starts_one_run() -> None:
    services = new_services()
    event = ScheduleEvent(cluster="prod-1", scheduled_time=START)
    started = [start_scheduled(services, event) for _ in range(3)]
    assert [each.new for each in started] == [True, False, False]
    assert len({each.run_id for each in started}) == 1
    next_event = ScheduleEvent(cluster="prod-1", scheduled_time=START + timedelta(hours=1))
    assert start_scheduled(services, next_event).new


def test_manual_start_needs_a_registered_cluster() -> None:
    services = services_with()
    assert start_manual(services, "prod-1", "a").new
    with pytest.raises(PermanentError) as raised:
        start_manual(services, "ghost", "a")
    assert raised.value.code == "cluster_unknown"


def test_unreadable_stored_spec_can_be_replaced() -> None:
    services = new_services()
    services.clusters.fail("get", PermanentError("cluster_unreadable", "written by a newer version"))
    with pytest.raises(PermanentError):
        apply_cluster(services, cluster_spec())
    services.clusters.fail("get", PermanentError("cluster_unreadable", "written by a newer version"))
    assert apply_cluster(services, cluster_spec(), replace=True).change == "created"


def test_removing_an_unregistered_cluster_fails() -> None:
    with pytest.raises(PermanentError) as raised:
        remove_cluster(MemoryServices(), "ghost")
    assert raised.value.code == "cluster_unknown"


def openshift(**changes: Any) -> ClusterSpec:
    """Return an OpenShift spec whose transport needs no credentials."""
    nodes = {"kind": "ssm", "nodes": [{"name": "n1", "instance": "i-0123456789abcdef0"}]}
    defaults: dict[str, Any] = {"driver": "openshift", "transport": nodes}
    return cluster_spec(**defaults | changes)


def openshift_services() -> MemoryServices:
    services = services_with(openshift())
    services.clusters.remove("prod-1")
    return services


def test_openshift_gets_a_configurable_version_watch_by_default() -> None:
    services = openshift_services()
    applied = apply_cluster(services, openshift())
    watch = services.schedules.get("prod-1", "version-watch")
    assert watch is not None
    assert watch == applied.watch
    assert (watch.expression, watch.enabled) == ("rate(1 hour)", True)
    apply_cluster(services, openshift(version_watch={"every": "6 hours", "paused": True}))
    watch = services.schedules.get("prod-1", "version-watch")
    assert watch is not None
    assert (watch.expression, watch.enabled) == ("rate(6 hours)", False)
    assert services.schedules.get("prod-1") == applied.schedule
    remove_cluster(services, "prod-1")
    assert services.schedules.get("prod-1", "version-watch") is None


def test_other_distributions_get_no_version_watch() -> None:
    services = new_services()
    assert apply_cluster(services, cluster_spec()).watch is None
    assert services.schedules.get("prod-1", "version-watch") is None


def test_changing_the_driver_from_openshift_removes_the_version_watch() -> None:
    services = openshift_services()
    apply_cluster(services, openshift())
    apply_cluster(services, openshift(driver="kubeadm"), replace=True)
    assert services.schedules.get("prod-1", "version-watch") is None


def test_failure_to_create_the_version_watch_stores_nothing() -> None:
    services = openshift_services()
    services.schedules.fail("apply", TransientError("scheduler_unavailable", "try later"))
    with pytest.raises(TransientError):
        apply_cluster(services, openshift())
    assert services.clusters.list() == []
    assert services.schedules.get("prod-1") is None


def test_failure_to_update_the_backup_schedule_restores_the_version_watch() -> None:
    services = openshift_services()
    before = apply_cluster(services, openshift())
    services.schedules.fail("apply", TransientError("scheduler_unavailable", "try later"))
    with pytest.raises(TransientError):  # removes the watch, then fails to update the backup schedule
        apply_cluster(services, openshift(driver="kubeadm", schedule={"rate": "2 hours"}), replace=True)
    assert before.watch is not None
    assert services.schedules.get("prod-1", "version-watch") == before.watch


def test_simultaneous_watch_and_schedule_events_start_two_runs() -> None:
    services = openshift_services()
    event = ScheduleEvent(cluster="prod-1", scheduled_time=START)
    watch = event.model_copy(update={"when": "version-changed"})
    started = [start_scheduled(services, each) for each in (event, watch, watch)]
    assert [each.new for each in started] == [True, True, False]
    assert json.loads(services.executions.payloads[started[1].run_id])["when"] == "version-changed"
    assert "when" not in json.loads(services.executions.payloads[started[0].run_id])
