"""The data for the fleet page: history, runs and their phases, restores and their steps, and errors."""

from datetime import timedelta

import pytest

from builders import changes
from builders.backup_store import backup_store
from builders.command_line import holdfast
from builders.fake_nodes import nodes_spec
from builders.fleet_history import DAYS, NIGHTLY, NOW, fleet
from builders.messages import mentions
from builders.runs import run_record
from builders.services import MemoryServices
from builders.specs import cluster_spec
from doubles.storage_faults import Fault, FaultyBucket, access_denied
from holdfast.common.naming import SIGNATURE, backup_key
from holdfast.errors import InvalidInputError
from holdfast.fleet.pages.fleet import fleet_page
from holdfast.fleet.status import report as module
from holdfast.fleet.status.report import fleet_report
from holdfast.fleet.status.rules.status_text import obstacle, restorable_summary
from holdfast.models.object_restore import ObjectPlan, ObjectRequest
from holdfast.models.report import ClusterReport
from holdfast.restore.records.run_state import PLAN, put_with_hash, run_of


@pytest.fixture(scope="module")
def services() -> MemoryServices:
    return fleet(2)


def report_of(services: MemoryServices, cluster: str) -> ClusterReport:
    (found,) = fleet_report(services, [cluster]).clusters
    return found


def test_the_worst_cluster_comes_first_and_the_headline_counts_todays_backups(services: MemoryServices) -> None:
    found = fleet_report(services)
    names = [each.status.cluster_id for each in found.clusters]
    assert names == ["new-1", "late-1", "damaged-1", "prod-1", "prod-2"]
    assert restorable_summary(found).startswith("2 of 5 clusters can be restored")


def test_a_cluster_counts_only_if_a_restore_would_accept_it() -> None:
    """The page and `restore plan` report the same code."""
    site = backup_store(
        nodes_spec("by-ssh", schedule=NIGHTLY),
        cluster_spec("by-etcd", schedule=NIGHTLY),
        nodes_spec("unsigned", schedule=NIGHTLY),
    )
    backups = {name: site.put(name, NOW.replace(hour=3)) for name in ("by-ssh", "by-etcd", "unsigned")}
    site.services.bucket.remove([backup_key("unsigned", backups["unsigned"], SIGNATURE)])
    site.services.clock.now = NOW
    found = fleet_report(site.services)
    assert (found.restorable, found.database_only) == (("by-ssh",), ("by-etcd",))
    refusals = {each.status.cluster_id: each.refusal.code for each in found.clusters if each.refusal}
    assert refusals == {"by-etcd": "restore_needs_nodes", "unsigned": "manifest_unsigned"}
    planned = holdfast("restore", "plan", "by-etcd", "latest", "-o", "json", services=site.services)
    assert planned.error["code"] == refusals["by-etcd"]


def test_every_cluster_that_is_not_counted_has_a_reason() -> None:
    site = backup_store(
        cluster_spec("by-etcd", schedule=NIGHTLY),
        nodes_spec("paused", schedule=NIGHTLY | {"paused": True}),
        nodes_spec("manual", schedule=None),
        nodes_spec("new", schedule=NIGHTLY),
        nodes_spec("late", schedule=NIGHTLY),
        nodes_spec("good", schedule=NIGHTLY),
    )
    for name, days in (("by-etcd", 0), ("paused", 9), ("late", 3), ("good", 0)):
        site.put(name, NOW.replace(hour=3) - timedelta(days=days))
    site.services.clock.now = NOW
    reasons = {each.status.cluster_id: obstacle(each) for each in fleet_report(site.services).clusters}
    assert {name: reason.label for name, reason in reasons.items() if reason} == {
        "by-etcd": "database only",
        "paused": "backup too old",
        "manual": "no backup",
        "new": "no backup",
        "late": "backup too old",
    }
    paused = reasons["paused"]
    assert paused
    assert "the schedule is paused" in paused.text
    assert all("holdfast " in reason.hint for reason in reasons.values() if reason)


def test_a_cluster_shows_its_description_group_and_last_restore() -> None:
    site = backup_store(nodes_spec(schedule=NIGHTLY, description="Payments, Frankfurt", group="edge"))
    changes.begin(site.services)
    changes.end(site.services)
    found = report_of(site.services, "prod-1")
    assert (found.description, found.group) == ("Payments, Frankfurt", "edge")
    assert found.last_restore
    assert (found.last_restore.status, found.last_restore.backup_id) == ("succeeded", changes.BACKUP)


def test_a_newly_registered_cluster_has_missed_no_backups() -> None:
    site = backup_store(nodes_spec(schedule=NIGHTLY))
    site.services.clock.now = NOW
    assert {day.state for day in report_of(site.services, "prod-1").days} <= {"unknown", "not expected"}


def test_a_cluster_has_figures_for_each_night(services: MemoryServices) -> None:
    found = report_of(services, "prod-2")
    assert {day.state for day in found.days} == {"verified"}
    assert len(found.backups) == DAYS
    assert found.backups[0].taken_at < found.backups[-1].taken_at
    assert all(each.took_s and each.raw_size > 300e6 for each in found.backups)


def test_a_run_shows_the_state_of_each_phase(services: MemoryServices) -> None:
    failed, *_, good = report_of(services, "late-1").runs
    assert [phase.state for phase in failed.phases] == ["done", "failed", "open", "open", "open", "open"]
    assert failed.error
    assert failed.error.code == "etcd_unreachable"
    assert {phase.state for phase in good.phases} == {"done"}
    assert [phase.name for phase in good.phases if phase.took_s] == ["Snapshot", "Verify"]


def test_a_running_restore_shows_its_steps_on_each_node(services: MemoryServices) -> None:
    restore, *_ = report_of(services, "prod-1").runs
    assert (restore.run_id, restore.status, restore.phase) == (changes.RUN, "running", "Restore")
    assert [(step.name, step.state) for step in restore.steps] == [
        ("stop-api", "done"),
        ("fetch", "at work"),
        ("swap", "open"),
        ("start-api", "open"),
    ]
    assert restore.steps[1].nodes == {"n1": "done", "n2": "done", "n3": "at work"}
    assert restore.steps[2].no_return


def test_a_backup_is_running_until_its_execution_is_gone_and_then_lost() -> None:
    site = fleet(0)
    run = "late-1-20261121T115900Z-m-1a2b3c"
    record = run_record(run, cluster_id="late-1", backup_id=None, started_at=NOW - timedelta(minutes=1))
    site.runs.open(record)
    site.executions.start(run, "{}")
    running = report_of(site, "late-1").runs[0]
    assert (running.status, running.phases[0].state) == ("running", "at work")
    site.executions.stop(run, "stopped in the console")
    assert report_of(site, "late-1").runs[0].status == "lost"


def test_denied_bucket_access_hides_no_cluster() -> None:
    site = fleet(0)
    site.store = FaultyBucket(site.bucket, [Fault("list", access_denied, times=99)])
    found = fleet_report(site)
    assert len(found.clusters) == 3
    assert {each.history_error.code for each in found.clusters if each.history_error} == {"storage_access_denied"}
    assert found.restorable == ()


def test_an_unreadable_plan_hides_nothing_else() -> None:
    site = fleet(1)
    run = run_of(site.runs.get("prod-1", changes.RUN))
    put_with_hash(site, run, PLAN, b'{"of": "a later release"}')
    found = report_of(site, "prod-1")
    assert found.runs[0].steps == ()
    assert found.runs[0].steps_error
    assert (found.history_error, len(found.days)) == (None, DAYS)


def test_too_many_clusters_for_one_page_are_refused_up_front(monkeypatch: pytest.MonkeyPatch) -> None:
    site = MemoryServices()
    for number in range(3):
        site.clusters.put(cluster_spec(f"c-{number}", schedule=NIGHTLY), replace=True)
    monkeypatch.setattr(module, "MAX_CLUSTERS", 2)
    with pytest.raises(InvalidInputError) as caught:
        fleet_report(site)
    assert caught.value.code == "report_too_large"
    assert "at most 2 clusters, not 3" in caught.value.message


def test_the_page_shows_the_last_object_restore_with_its_selection() -> None:
    services = backup_store(nodes_spec(schedule=NIGHTLY)).services
    assert "No restore is on record" in fleet_page(fleet_report(services))
    objects = ObjectPlan(request=ObjectRequest(namespace="shop"), route="direct", contents_sha256="0" * 64, items=())
    changes.begin(services, plan=changes.restore_plan(job="restore-objects", objects=objects))
    changes.end(services)
    page = fleet_page(fleet_report(services))
    assert "No restore is on record" not in page
    assert mentions(page, "Last object restore: succeeded", "-n shop")
