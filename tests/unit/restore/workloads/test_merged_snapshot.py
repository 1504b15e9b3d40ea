"""Whole runs that keep the running pods: what the nodes load, and what the plan and the catalogue say about it."""

import json
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from tempfile import gettempdir
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.fake_node_backups import CLUSTER
from builders.gated_cluster import ALL_NODES, GatedCluster
from builders.http_api import HttpApi
from builders.restore_machine import Stopped
from builders.running import changed, named, node, owned_by, pod, revision, using, workload
from builders.undoes import UndoScene, obj, undo_scene
from doubles.memory_state import MemoryRuns
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.api.chat.rules.chat_command import parse_command
from holdfast.backup.readback import open_database
from holdfast.catalogue.catalog import load_manifest, newest_verified
from holdfast.common.naming import backup_prefix, merged_snapshots_prefix, run_key
from holdfast.distributions import distribution_of
from holdfast.errors import TransientError
from holdfast.formats.snapshot.head import read_head
from holdfast.formats.snapshot.live import live_keys
from holdfast.models.advice import Task, Urgency
from holdfast.models.restore import RestorePlan
from holdfast.models.run import Outcome
from holdfast.restore.approvals.brief import plan_brief
from holdfast.restore.approvals.impact import estimate_impact
from holdfast.restore.approvals.rules.gate import restored_revision
from holdfast.restore.impact.rules.section import to_do_list
from holdfast.restore.impact.undoes import Moment
from holdfast.restore.outcomes.rules.restore_advice import rerun_command
from holdfast.restore.outcomes.rules.tasks import rank_sentences
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.run_state import run_of
from holdfast.restore.runbooks.rules.runbook import runbook
from holdfast.restore.workloads.later_merged_snapshot import plan_in_effect
from holdfast.restore.workloads.merged_snapshot import TIME_LIMIT, merge_snapshot, with_raised_snapshot
from holdfast.restore.workloads.rules.selection import select_running
from holdfast.restore.workloads.stored_records import StoredRecords

OLD, NEW = workload(), workload(version=2)
SETTINGS = obj("ConfigMap", "shop/settings")
POOL = named("NodePool", "default", apiVersion="karpenter.sh/v1")
SECOND = pod("second", NEW, "w2", number=2, hostname="swordfish")


@pytest.fixture
def scene() -> UndoScene:
    """After the backup, w2 has replaced w1, version 2 was rolled out, and a ConfigMap was deleted."""
    scene = undo_scene()
    scene.put(node("w1"), OLD, revision(OLD), pod("first", OLD), SETTINGS, POOL)
    scene.back_up()
    scene.delete(node("w1"), pod("first", OLD), SETTINGS)
    scene.put(node("w2"), NEW, revision(NEW), SECOND)
    return scene


@pytest.fixture
def cluster(scene: UndoScene) -> GatedCluster:
    return GatedCluster(scene.services, scene.nodes, scene.backup)


def contents(scene: UndoScene, plan: RestorePlan) -> dict[str, bytes]:
    assert plan.merged_snapshot, plan.applications
    with open_database(scene.services.reader, plan.merged_snapshot.snapshot, Path(gettempdir())) as source:
        assert read_head(source).revision > scene.nodes.revision
        return {each.key.decode().removeprefix("/registry/"): each.value for each in live_keys(source)}


def loaded_pods(scene: UndoScene, cluster: GatedCluster, outcome: Outcome) -> list[str]:
    """Return the pods in the snapshot from which every node has last built its data."""
    journal = Journal(scene.services, run_of(scene.services.runs.get(CLUSTER, outcome.run_id)))
    plan = plan_in_effect(cluster.plan_of(outcome), journal)
    assert plan.merged_snapshot
    assert scene.nodes.rebuilt_from == dict.fromkeys(ALL_NODES, plan.merged_snapshot.snapshot.sha256)
    return [key.rpartition("/")[2] for key in contents(scene, plan) if key.startswith("pods/")]


def line_of(plan: RestorePlan) -> str:
    return dict(estimate_impact(plan))["pods"]


def replace_pod_an_hour_later(scene: UndoScene) -> Callable[[], None]:
    def change() -> None:
        scene.services.clock.advance(timedelta(hours=1))
        scene.delete(SECOND)
        scene.put(pod("third", NEW, "w2", number=3))

    return change


def stop_at_script(scene: UndoScene, number: int) -> None:
    def stop(_name: str) -> None:
        if len(scene.nodes.ran) == number:
            scene.nodes.on_script = lambda _name: None
            raise Stopped

    scene.nodes.on_script = stop


def test_the_nodes_load_the_backups_wishes_with_the_newest_pods(scene: UndoScene, cluster: GatedCluster) -> None:
    outcome = cluster.execute()
    plan = cluster.plan_of(outcome)
    stored = contents(scene, plan)
    assert loaded_pods(scene, cluster, outcome) == ["second"]
    assert [json.loads(stored[key]) for key in ("deployments/shop/web", "configmaps/shop/settings")] == [OLD, SETTINGS]
    assert json.loads(stored["nodes/w2"]) == node("w2")
    assert "0 keep running, 1 roll back, 0 restart, 0 stop" in line_of(plan)
    assert restored_revision(plan) > scene.nodes.revision


def test_the_backup_stays_untouched_and_latest(scene: UndoScene) -> None:
    reader, prefix = scene.services.reader, backup_prefix(CLUSTER, scene.backup)
    before = list(reader.list(prefix))
    assert scene.plan().merged_snapshot
    assert list(reader.list(prefix)) == before
    assert newest_verified(reader, CLUSTER) == scene.backup


def test_no_file_of_the_run_has_a_pods_contents(scene: UndoScene) -> None:
    reader = scene.services.reader
    files = [reader.read(each.key) for each in reader.list(run_key(CLUSTER, scene.plan().run_id, ""))]
    assert files
    assert b"swordfish" not in b"".join(files)


def test_any_number_of_later_workers_is_kept_without_a_write_to_the_api(scene: UndoScene) -> None:
    scene.put(*(node(f"later-{number}") for number in range(400)))
    plan = scene.plan()
    assert sum(key.startswith("nodes/later-") for key in contents(scene, plan)) == 400
    assert "later-" not in plan.model_dump_json()


def test_exact_restores_the_backups_own_file(scene: UndoScene) -> None:
    plan = scene.plan(exact=True)
    assert plan.snapshot_key.startswith(backup_prefix(CLUSTER, scene.backup))
    assert not list(scene.services.reader.list(merged_snapshots_prefix(CLUSTER)))
    assert "--exact" in rerun_command(plan)


def test_exact_reaches_the_plan_from_every_interface(scene: UndoScene) -> None:
    waits = [lambda: None] * 50
    words = "restore", "plan", CLUSTER, scene.backup, "--allow", "cluster_healthy", "--exact"
    assert "because of --exact" in holdfast(*words, services=scene.services, while_waiting=waits).stdout
    assert parse_command("restore prod-1 latest --exact").exact
    response = HttpApi(scene.services).post(f"/clusters/{CLUSTER}/restore-plans", {"backup": "latest", "exact": True})
    assert response.value["plan"]["applications"]["exact_requested"]


def test_without_a_newer_state_the_plan_says_that_newer_pods_stop(scene: UndoScene) -> None:
    scene.nodes.etcd_down = ALL_NODES
    assert (
        line_of(scene.plan()) == "pods that are newer than the restored data will stop, because no newer state is known"
    )


def _scene_with_a_lock() -> UndoScene:
    scene, members = undo_scene(), workload("StatefulSet", name="pg", replicas=2)
    pods = (pod(f"pg-{n}", members, number=n + 1, **using(f"data-pg-{n}")) for n in range(2))
    scene.put(node("w1"), members, *pods, named("ConfigMap", "shop/pg", {"annotations": {"leader": "pg-0"}}))
    scene.back_up()
    scene.nodes.etcd_down = ALL_NODES
    return scene


def test_if_the_backup_is_the_newest_state_its_lock_comes_back_without_a_holder() -> None:
    scene = _scene_with_a_lock()
    plan = scene.plan()
    assert json.loads(contents(scene, plan)["configmaps/shop/pg"])["metadata"]["annotations"] == {}
    assert plan.merged_snapshot
    assert plan.merged_snapshot.changed == {"configmaps": 1}
    assert plan.undoes
    assert (plan.undoes.dangers, list(to_do_list(plan.undoes, {}))) == ((), [])
    assert "configmaps shop/pg (was pg-0)" in dict(estimate_impact(plan))["undoes"]


def test_an_exact_restore_keeps_the_holder_and_puts_its_task_before_all_others() -> None:
    plan = _scene_with_a_lock().plan(exact=True)
    assert plan.undoes
    assert plan.merged_snapshot is None
    reconnect = Task("restart kubelet", "each worker", Urgency.RECONNECT)
    tasks, _ = rank_sentences([reconnect, *to_do_list(plan.undoes, {})])
    assert "leave kubelet on w1 stopped" in tasks[0]


def test_a_later_backup_is_the_newest_state_of_a_cluster_that_is_down(scene: UndoScene) -> None:
    scene.back_up()
    scene.nodes.etcd_down = ALL_NODES
    assert "pods/shop/second" in contents(scene, scene.plan())


def test_a_newer_state_that_differs_from_its_manifest_is_not_used(scene: UndoScene) -> None:
    reader, later = scene.services.reader, scene.back_up()
    key = load_manifest(reader, CLUSTER, later)[0].snapshot.key
    scene.services.writer.put(key, reader.read(key) + b"x")
    scene.nodes.etcd_down = ALL_NODES
    plan = scene.plan()
    assert (plan.merged_snapshot, "will stop, because" in line_of(plan)) == (None, True)


def test_a_brief_fault_of_the_store_stops_no_pod(scene: UndoScene) -> None:
    plan, clock = scene.plan(exact=True), scene.services.clock
    states = Moment.of_backup(scene.backup), Moment.of_backup(str(plan.emergency), is_emergency=True)
    faults = [TransientError("storage_unavailable", "slow down")]

    class BusyBucket(MemoryBucket):
        def read(self, *arguments: Any, **options: Any) -> bytes:
            if faults:
                raise faults.pop()
            return super().read(*arguments, **options)

    scene.services.store = busy = BusyBucket()
    busy.objects = scene.services.bucket.objects
    assert merge_snapshot(scene.services, plan, *states, clock() + TIME_LIMIT, stores=True).applications.merged_snapshot
    assert not faults


def test_a_comparison_that_runs_out_of_time_stops_no_pod(scene: UndoScene) -> None:
    class SlowBucket(MemoryBucket):
        def read(self, key: str, **options: Any) -> bytes:
            if key.endswith("objects.index"):  # only the comparison reads it
                scene.services.clock.advance(timedelta(seconds=70))
            return super().read(key, **options)

    objects, scene.services.store = scene.services.bucket.objects, (slow := SlowBucket())
    slow.objects = objects
    plan = scene.plan()
    assert "pods/shop/second" in contents(scene, plan)
    assert plan.undoes
    assert not plan.undoes.complete


def test_a_kind_that_no_rule_reads_is_restored_but_not_indexed(scene: UndoScene) -> None:
    scene.put(*(named("Report", f"shop/r{number}", apiVersion="policy.example/v1") for number in range(300)))
    snapshot = load_manifest(scene.services.reader, CLUSTER, scene.back_up())[0].snapshot
    checks: list[None] = []
    with open_database(scene.services.reader, snapshot, Path(gettempdir())) as source:
        records = StoredRecords(source, lambda: checks.append(None))
        select_running(records, records)
        before = len(checks)
        assert len(records.keys_of("reports.policy.example")) == 300
    assert len(checks) > before, "indexing checks the time, so the selection had indexed this kind already"


def lead(scene: UndoScene, leader: str) -> None:
    members = workload("StatefulSet", name="pg", replicas=2)
    pods = (pod(f"pg-{number}", members, "w2", number=5 + number) for number in range(2))
    scene.put(members, *pods, named("ConfigMap", "shop/pg-leader", {"annotations": {"leader": leader}}))


def test_a_failover_while_the_plan_waits_is_not_undone(scene: UndoScene) -> None:
    lead(scene, "pg-0")
    cluster = GatedCluster(scene.services, scene.nodes, scene.back_up())

    def fail_over() -> None:
        scene.services.clock.advance(timedelta(minutes=1))
        lead(scene, "pg-1")

    outcome = cluster.execute(fail_over)
    journal = Journal(scene.services, run_of(scene.services.runs.get(CLUSTER, outcome.run_id)))
    lock = contents(scene, plan_in_effect(cluster.plan_of(outcome), journal))["configmaps/shop/pg-leader"]
    assert json.loads(lock)["metadata"]["annotations"] == {"leader": "pg-1"}


@pytest.mark.parametrize("case", ["default", "exact", "down", "down with a later backup"])
def test_the_plan_and_the_outcome_name_a_lock_that_may_be_stale(scene: UndoScene, case: str) -> None:
    lead(scene, "pg-0")
    scene.backup = scene.back_up()
    lead(scene, "pg-1")
    if case.endswith("backup"):
        scene.back_up()
    scene.nodes.etcd_down = ALL_NODES if case.startswith("down") else scene.nodes.etcd_down
    plan = scene.plan(exact=case == "exact")
    assert plan.undoes
    danger, tasks = dict(estimate_impact(plan)).get("danger", ""), "\n".join(to_do_list(plan.undoes, {}))
    assert ("Before you approve" in danger, "start kubelet again" in tasks) == (case == "exact",) * 2
    assert ("without a holder" in dict(estimate_impact(plan))["undoes"]) == case.startswith("down")


def test_the_outcome_repeats_the_command_for_a_secret_that_goes_back(scene: UndoScene) -> None:
    scene.put(obj("Secret", "shop/login", data={"key": "b2xk"}))
    cluster = GatedCluster(scene.services, scene.nodes, scene.back_up())
    scene.put(obj("Secret", "shop/login", data={"key": "bmV3"}))
    undoes = cluster.plan_of(cluster.execute()).undoes
    assert undoes
    assert any(each.endswith("secrets/login -n shop --overwrite") for each in to_do_list(undoes, {}))


def test_a_damaged_pod_makes_the_restore_exact(scene: UndoScene) -> None:
    scene.put(SECOND, value=b"k8s\0\xff")
    plan = scene.plan()
    assert (plan.merged_snapshot, line_of(plan).endswith("pods/shop/second cannot be decoded")) == (None, True)


@pytest.mark.parametrize("exact", [False, True])
def test_a_later_machine_is_in_danger_unless_its_record_is_kept(scene: UndoScene, exact: bool) -> None:
    claim = named("NodeClaim", "later", owned_by(POOL), apiVersion="karpenter.sh/v1")
    scene.put(claim, node("w2", owned_by(claim)))
    undoes = scene.plan(exact=exact).undoes
    assert undoes
    assert [each.code for each in undoes.dangers] == ["machine_forgotten"] * exact


def test_the_plan_counts_and_lists_what_operators_made_and_does_not_claim_to_undo_it() -> None:
    scene, queue = undo_scene(), named("Queue", "shop/orders", apiVersion="queue.example/v1")
    job = named("Job", "shop/setup", owned_by(queue), spec={"suspend": False})
    member = changed(workload(name="member"), "metadata ownerReferences", owned_by(queue)["ownerReferences"])
    scene.put(named("Namespace", "shop"), queue, job)
    scene.back_up()
    scene.delete(job)
    scene.put(member)

    plan = scene.plan()

    assert {"deployments/shop/member", "jobs/shop/setup"} & contents(scene, plan).keys() == {"deployments/shop/member"}
    assert plan.undoes
    assert plan.undoes.consequences == ()
    assert dict(plan_brief(plan))["stays"].startswith("2 objects that operators have made")
    listed = dict(plan_brief(plan, verbose=True))["stays"].splitlines()[1:]
    assert listed == ["deployments shop/member (new)", "jobs shop/setup (removed)"]


def test_a_late_approval_keeps_the_pods_of_the_gates_backup(scene: UndoScene, cluster: GatedCluster) -> None:
    outcome = cluster.execute(replace_pod_an_hour_later(scene))
    assert loaded_pods(scene, cluster, outcome) == ["third"]
    assert "rebuild" not in scene.nodes.ran[scene.nodes.ran.index("stop_pods") :]


def test_a_late_approval_of_an_exact_plan_stays_exact(scene: UndoScene, cluster: GatedCluster) -> None:
    cluster.execute(replace_pod_an_hour_later(scene), exact=True, allow=["cluster_healthy"])
    assert "swap" in scene.nodes.ran
    assert not list(scene.services.reader.list(merged_snapshots_prefix(CLUSTER)))


@pytest.mark.parametrize("scripts", [1, 4, 6, 7, 10, 12, 14])
def test_a_late_run_resumes_with_one_snapshot_on_all_nodes(
    scene: UndoScene, cluster: GatedCluster, scripts: int
) -> None:
    stop_at_script(scene, scripts)
    stopped = cluster.execute(replace_pod_an_hour_later(scene))
    assert "swap" not in scene.nodes.ran
    resumed = cluster.execute(resume=stopped.run_id)
    assert "swap" in scene.nodes.ran, resumed.error
    assert loaded_pods(scene, cluster, resumed) == ["third"]


@pytest.mark.parametrize("scripts", [7, 10, 14])
def test_a_late_run_is_rolled_back_on_all_nodes(scene: UndoScene, cluster: GatedCluster, scripts: int) -> None:
    stop_at_script(scene, scripts)
    cluster.execute(abort=cluster.execute(replace_pod_an_hour_later(scene)).run_id)
    assert scene.nodes.ran[-3:] == ["forget_new"] * 3
    assert scene.services.leases.holder(CLUSTER) is None


def test_a_later_snapshot_is_not_loaded_on_the_word_of_the_bucket_alone(
    scene: UndoScene, cluster: GatedCluster
) -> None:
    stop_at_script(scene, 7)
    stopped = cluster.execute(replace_pod_an_hour_later(scene))
    scene.services.runs = MemoryRuns()
    error = cluster.execute(resume=stopped.run_id).error
    assert (error and error.code, "stop_pods" in scene.nodes.ran) == ("plan_outdated", False)


def test_retention_removes_the_snapshot_after_three_days(scene: UndoScene) -> None:
    key, stored = scene.plan().snapshot_key, []
    objects = scene.services.bucket.objects
    objects[key] = replace(objects[key], modified=scene.services.clock())
    for _ in range(2):
        scene.services.clock.advance(timedelta(days=2))
        scene.back_up()
        stored.append([each.key for each in scene.services.reader.list(merged_snapshots_prefix(CLUSTER))])
    assert stored == [[key], []]


def test_the_runbook_of_an_exact_restore_with_a_raised_revision_promises_no_pods(scene: UndoScene) -> None:
    plan, services = scene.plan(exact=True), scene.services
    plan = with_raised_snapshot(services, plan, Moment.of_backup(scene.backup), services.clock() + TIME_LIMIT)
    text = runbook(plan, distribution_of(plan.driver).runbook, services.buckets(CLUSTER)).page
    assert "pods that were running" not in text
    assert "the backup, with a raised revision" in text
