"""The gate, through whole runs: what may happen between a plan and its first destructive step."""

import json
from collections.abc import Callable, Iterable
from datetime import timedelta
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.fake_node_backups import CLUSTER, with_advancing_clock
from builders.fake_nodes import failure
from builders.gated_cluster import ALL_NODES, GatedCluster, gated_cluster
from builders.machine import BackupMachine
from builders.messages import mentions
from builders.object_restores import scene_with, stored_object
from builders.restore_machine import ChangeMachine, Stopped
from doubles.memory_state import MemoryLeases, MemoryRuns
from holdfast.adapters.storage.base import ObjectInfo
from holdfast.catalogue.catalog import load_manifest
from holdfast.catalogue.rules.restore_history import history_prefix
from holdfast.common.naming import backup_prefix, run_key
from holdfast.errors import RefusedError, TransientError
from holdfast.models.restore import (
    ChangeEndedEvent,
    ChangeState,
    EndedState,
    ExecutionContext,
    Failure,
    FailureDecision,
)
from holdfast.models.run import Outcome
from holdfast.restore.approvals.rules.gate import restored_revision
from holdfast.restore.commands import abort_change, resume_change
from holdfast.restore.inspection.observe import load_chosen_backup
from holdfast.restore.outcomes.outcome import end
from holdfast.restore.records.plan_format import require_safe_update
from holdfast.restore.records.plan_signature import sign_plan
from holdfast.restore.records.run_state import APPROVAL, PLAN, find_approval, load_plan, put_with_hash, run_of


@pytest.fixture
def cluster() -> GatedCluster:
    return gated_cluster()


def change(cluster: GatedCluster, *, hours: float = 1, **state: object) -> Callable[[], None]:
    """Return a function that lets time pass, with writes, and then changes the nodes."""

    def apply() -> None:
        cluster.wait(hours=hours, writes=50)
        for name, value in state.items():
            setattr(cluster.nodes, name, value)

    return apply


def stop_at(cluster: GatedCluster, script: str, *, after: int = 0) -> None:
    """Stop the execution once, when the script is about to start and has already started `after` times."""

    def stop(name: str) -> None:
        if name == script and cluster.nodes.ran.count(script) == after:
            cluster.nodes.on_script = lambda _name: None
            raise Stopped

    cluster.nodes.on_script = stop


def assert_refused(cluster: GatedCluster, outcome: Outcome, *words: str, code: str = "plan_outdated") -> None:
    assert outcome.error
    assert (outcome.error.code, mentions(outcome.error.message, *words)) == (code, True), outcome.error
    assert rerun(cluster, outcome) in outcome.error.hint
    assert not {"stop_pods", "swap", "remove_member"} & set(cluster.nodes.ran)
    assert cluster.services.leases.holder(CLUSTER) is None


def rerun(cluster: GatedCluster, outcome: Outcome) -> str:
    is_replacement = outcome.job == "replace-member"
    return f"holdfast member replace {CLUSTER} n3" if is_replacement else f"restore run {CLUSTER} {cluster.backup}"


@pytest.mark.parametrize(("minutes", "writes"), [(0.2, 500), (600, 0)], ids=["prompt", "idle"])
def test_an_approval_that_loses_few_writes_costs_no_second_backup(
    cluster: GatedCluster, minutes: float, writes: int
) -> None:
    cluster.execute(lambda: cluster.wait(minutes=minutes, writes=writes))
    assert ("swap" in cluster.nodes.ran, len(cluster.emergency_backups)) == (True, 1)


def test_writes_of_more_than_30_seconds_are_backed_up(cluster: GatedCluster) -> None:
    cluster.execute(lambda: cluster.wait(seconds=31, writes=1))
    assert ("swap" in cluster.nodes.ran, len(cluster.emergency_backups)) == (True, 2)


def test_a_late_approval_backs_up_after_the_download_and_before_anything_stops(cluster: GatedCluster) -> None:
    backups: dict[str, int] = {}
    cluster.nodes.on_script = lambda name: backups.update({name: len(cluster.emergency_backups)})
    cluster.execute(change(cluster))
    assert backups == {"fetch": 1, "rebuild": 1, "stop_pods": 2, "swap": 2}
    later = load_chosen_backup(cluster.services, CLUSTER, cluster.emergency_backups[-1])
    assert (later.signature, later.survey_of("n1") is not None) == ("valid", True)


def test_the_nodes_are_not_queried_again_once_the_cluster_is_down(cluster: GatedCluster) -> None:
    cluster.execute()
    keys = [key for _, key in cluster.services.transport.started]  # type: ignore[union-attr]
    first_stop = next(number for number, key in enumerate(keys) if "stop-api" in key)
    assert {key.split(".")[-2] for key in keys[first_stop:]} == {"stop-api", "stop-etcd", "swap"}


def test_a_clock_that_went_back_does_not_make_a_backup_recent(cluster: GatedCluster) -> None:
    cluster.execute(change(cluster, hours=-1))
    assert len(cluster.emergency_backups) == 2


def test_an_emergency_backup_that_is_gone_is_taken_again(cluster: GatedCluster) -> None:
    def remove() -> None:
        bucket = cluster.services.bucket
        bucket.remove([each.key for each in bucket.list(backup_prefix(CLUSTER, cluster.emergency_backups[0]))])

    cluster.execute(remove)
    assert ("swap" in cluster.nodes.ran, len(cluster.emergency_backups)) == (True, 1)


def test_a_restore_is_refused_if_the_later_backup_fails(cluster: GatedCluster) -> None:
    outcome = cluster.execute(change(cluster, snapshot_results=[failure("node_snapshot_failed")] * 3))
    assert_refused(cluster, outcome, "in no backup", code="no_emergency_snapshot")
    assert not any(body.size for body in cluster.services.reader.list(f"{CLUSTER}/runs/") if "upload.txt" in body.key)


def test_the_override_that_this_refusal_names_covers_the_later_backup(cluster: GatedCluster) -> None:
    failing = change(cluster, snapshot_results=[failure("node_snapshot_failed")] * 3)
    outcome = cluster.execute(failing, allow=["cluster_healthy", "no_emergency_snapshot"])
    assert mentions(" ".join(outcome.warnings), "later emergency backup failed", "in no backup")
    assert "swap" in cluster.nodes.ran
    assert len(cluster.emergency_backups) == 1


@pytest.mark.parametrize(
    ("state", "words"),
    [
        ({"cluster_id": 0xC2}, ("c2", "c1")),
        ({"revision": 20_000}, ("gone back", "50000", "20000")),
        ({"revision": 10**15}, ("revision bump",)),
        ({"members": 4}, ("other members",)),
        ({"etcd_down": ALL_NODES}, ("no longer responds",)),
        ({"unreachable": ALL_NODES}, ("no report", "n1")),
    ],
)
def test_any_other_change_needs_a_new_plan(
    cluster: GatedCluster, state: dict[str, object], words: tuple[str, ...]
) -> None:
    assert_refused(cluster, cluster.execute(change(cluster, hours=1, **state)), *words)


def test_a_history_that_cannot_be_read_lets_nothing_pass(
    cluster: GatedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    bucket = cluster.services.bucket
    working_list = bucket.list

    def failing_list(prefix: str) -> Iterable[ObjectInfo]:
        if prefix == history_prefix(CLUSTER):
            raise TransientError("storage_unavailable", "the test says so")
        return working_list(prefix)

    outcome = cluster.execute(lambda: monkeypatch.setattr(bucket, "list", failing_list))
    assert (outcome.error and outcome.error.code, cluster.nodes.ran) == ("storage_unavailable", [])


def test_a_cluster_that_dies_just_after_its_emergency_backup_is_restored(cluster: GatedCluster) -> None:
    cluster.execute(change(cluster, hours=0.002, etcd_down=ALL_NODES))
    assert "swap" in cluster.nodes.ran


@pytest.mark.parametrize(
    ("broken", "fixed"),
    [({"etcd_down": ALL_NODES}, {"etcd_down": frozenset()}), ({"has_leader": False}, {"has_leader": True})],
)
def test_a_cluster_that_has_recovered_is_not_restored(
    cluster: GatedCluster, broken: dict[str, object], fixed: dict[str, object]
) -> None:
    change(cluster, hours=1, **broken)()
    assert_refused(cluster, cluster.execute(change(cluster, hours=0, **fixed), allow=[]), "when the plan was made")


@pytest.mark.parametrize("at_planning", [{"etcd_down": ALL_NODES}, {"revision": 3, "cluster_id": 0xC2}])
def test_a_wiped_cluster_that_keeps_restarting_empty_is_restored(
    cluster: GatedCluster, at_planning: dict[str, object]
) -> None:
    assert load_manifest(cluster.services.reader, CLUSTER, cluster.backup)[0].database.revision > 3
    change(cluster, hours=1, **at_planning)()
    cluster.execute(change(cluster, etcd_down=frozenset(), revision=2, cluster_id=0xC3))
    assert "swap" in cluster.nodes.ran


def test_a_wiped_cluster_whose_disk_is_back_is_not_restored(cluster: GatedCluster) -> None:
    change(cluster, revision=3)()
    assert_refused(cluster, cluster.execute(change(cluster, hours=0, revision=50_000)), "data again", "50000")


def test_a_recent_backup_of_a_wiped_cluster_does_not_cover_data_that_came_back(cluster: GatedCluster) -> None:
    change(cluster, revision=3)()
    cluster.execute(change(cluster, hours=0, revision=900))
    assert ("swap" in cluster.nodes.ran, len(cluster.emergency_backups)) == (True, 2)


def test_a_plan_is_refused_before_its_download_if_another_restore_began_to_swap(cluster: GatedCluster) -> None:
    def other_restore() -> None:
        cluster.execute()
        cluster.nodes.ran.clear()

    outcome = cluster.execute(other_restore)
    assert_refused(cluster, outcome, "restored by run-2")
    assert (outcome.status, cluster.nodes.ran) == ("refused", [])


def test_every_restore_raises_the_revision_despite_a_lost_table_and_a_wrong_clock(cluster: GatedCluster) -> None:
    cluster.nodes.etcd_down, revisions = ALL_NODES, []
    for days in (0, 0, -30):
        cluster.wait(days=days)
        revisions.append(restored_revision(cluster.plan_of(cluster.execute(allow=[]))))
        cluster.services.runs, cluster.services.leases = MemoryRuns(), MemoryLeases()
    assert revisions[0] < revisions[1] < revisions[2]


def test_a_replacement_is_refused_if_its_member_is_back(cluster: GatedCluster) -> None:
    cluster.nodes.etcd_down = frozenset({"n3"})
    assert_refused(cluster, cluster.execute(change(cluster, etcd_down=frozenset()), replace="n3"), "healthy", "n3")


def test_a_late_replacement_is_backed_up_again(cluster: GatedCluster) -> None:
    cluster.nodes.etcd_down = frozenset({"n3"})
    cluster.execute(change(cluster), replace="n3")
    assert ("remove_member" in cluster.nodes.ran, len(cluster.emergency_backups)) == (True, 2)


def test_a_run_that_was_stopped_in_its_download_is_resumed_with_a_new_backup(cluster: GatedCluster) -> None:
    stop_at(cluster, "rebuild")
    stopped = cluster.execute()
    change(cluster)()
    assert (
        with_advancing_clock(BackupMachine(cluster.services)).execute(CLUSTER, cluster.services.clock()).status
        == "succeeded"
    )
    cluster.execute(resume=stopped.run_id)
    assert ("swap" in cluster.nodes.ran, len(cluster.emergency_backups)) == (True, 2)


@pytest.mark.parametrize("record_lost", [False, True])
def test_a_resumed_run_passes_the_gate_again(cluster: GatedCluster, *, record_lost: bool) -> None:
    stop_at(cluster, "stop_pods")
    stopped = cluster.execute()
    if record_lost:
        cluster.services.runs = MemoryRuns()
    change(cluster, cluster_id=0xC2)()
    assert_refused(cluster, cluster.execute(resume=stopped.run_id), "c2")


@pytest.mark.parametrize(("state", "backups"), [({"etcd_down": ALL_NODES}, 1), ({}, 2)], ids=["still down", "running"])
def test_a_resume_past_the_point_of_no_return_saves_what_a_restarted_cluster_was_sent(
    cluster: GatedCluster, state: dict[str, object], backups: int
) -> None:
    stopped = cluster.execute()
    change(cluster, hours=0.01, **state)()
    cluster.execute(resume=stopped.run_id)
    assert (cluster.nodes.ran.count("swap"), len(cluster.emergency_backups)) == (2, backups)


def test_a_run_past_the_point_of_no_return_is_not_resumed_over_a_later_restore(cluster: GatedCluster) -> None:
    stopped = cluster.execute()
    cluster.execute()
    with pytest.raises(RefusedError, match="restored by run-2") as refused:
        resume_change(cluster.services, CLUSTER, stopped.run_id, sleep=lambda _: None)
    assert "abort" not in refused.value.hint


def rewrite_plan(cluster: GatedCluster, run_id: str, *, without: Iterable[str] = (), **changes: object) -> None:
    """Store the run's plan as another release would have."""
    services = cluster.services
    fields = json.loads(services.reader.read(run_key(CLUSTER, run_id, PLAN))) | changes
    body = json.dumps({name: value for name, value in fields.items() if name not in without}).encode()
    run = run_of(services.runs.get(CLUSTER, run_id))
    put_with_hash(services, run, PLAN, body)
    sign_plan(services, CLUSTER, run_id, body)
    if approval := find_approval(services, run):
        approval = approval.model_copy(update={"digest": load_plan(services, run).digest})
        put_with_hash(services, run, APPROVAL, approval.model_dump_json().encode())


@pytest.mark.parametrize(
    "edit", [{"plan_format": 2, "later": 1}, {"without": ("plan_format", "assumes")}], ids=["newer", "older"]
)
def test_a_plan_of_another_format_is_shown_and_rolled_back_but_not_run(
    cluster: GatedCluster, edit: dict[str, Any]
) -> None:
    stop_at(cluster, "rebuild")
    stopped = cluster.execute()
    rewrite_plan(cluster, stopped.run_id, **edit)
    assert holdfast("restore", "status", stopped.run_id, "--cluster", CLUSTER, services=cluster.services).stdout

    with pytest.raises(RefusedError, match="plan_changed") as refused:
        resume_change(cluster.services, CLUSTER, stopped.run_id, sleep=lambda _: None)
    assert f"holdfast restore run {CLUSTER} {cluster.backup}" in refused.value.hint

    outcome = cluster.execute(resume=stopped.run_id)
    assert (outcome.error and outcome.error.code, "stop_pods" in cluster.nodes.ran) == ("plan_changed", False)
    assert cluster.nodes.ran[-1] == "forget_new"
    require_safe_update(cluster.services)


def test_a_plan_of_another_format_cannot_be_approved(cluster: GatedCluster) -> None:
    with pytest.raises(RefusedError, match="in a format that this one does not run"):
        cluster.execute(lambda: rewrite_plan(cluster, "run-1", plan_format=2))
    assert cluster.nodes.ran == []


def test_a_plan_from_before_the_format_numbers_runs_if_the_gate_can_check_it(cluster: GatedCluster) -> None:
    stop_at(cluster, "fetch")
    stopped = cluster.execute()
    rewrite_plan(cluster, stopped.run_id, without=["plan_format"])
    cluster.execute(resume=stopped.run_id)
    assert "swap" in cluster.nodes.ran


def test_no_update_strands_a_run_that_has_passed_the_gate(cluster: GatedCluster) -> None:
    stopped = cluster.execute()
    require_safe_update(cluster.services)
    rewrite_plan(cluster, stopped.run_id, plan_format=2)

    with pytest.raises(RefusedError, match="cluster_at_work") as refused:
        require_safe_update(cluster.services)
    assert f"holdfast restore resume {stopped.run_id}" in refused.value.hint
    with pytest.raises(RefusedError, match="plan_changed") as refused:
        resume_change(cluster.services, CLUSTER, stopped.run_id, sleep=lambda _: None)
    assert cluster.services.reader.read(refused.value.hint.split()[-1]).startswith(b"# ")

    cluster.wait(hours=1)
    with_advancing_clock(BackupMachine(cluster.services)).execute(CLUSTER, cluster.services.clock())
    require_safe_update(cluster.services)


def abort_without_stopping(cluster: GatedCluster) -> None:
    """Abort run-1 as a command that dies once it has marked the record."""
    executions = cluster.services.restore_executions
    executions.start("run-1", "{}")
    executions.fail("stop", TransientError("executions_unavailable", "the test says so"))
    with pytest.raises(TransientError):
        abort_change(cluster.services, CLUSTER, "run-1", aborted_by="ops", sleep=lambda _: None)


@pytest.mark.parametrize(("script", "count"), [("fetch", 1), ("rebuild", 3), ("stop_pods", 1), ("stop_pods", 6)])
def test_no_step_starts_after_an_abort_even_in_the_last_second(cluster: GatedCluster, script: str, count: int) -> None:
    def abort(name: str) -> None:
        if name == script and cluster.nodes.ran.count(name) == count - 1:
            abort_without_stopping(cluster)

    cluster.nodes.on_script = abort
    outcome = cluster.execute()
    assert outcome.error
    assert (outcome.error.code, "rolled back" in outcome.error.hint) == ("run_aborted", True)
    forward = [each for each in cluster.nodes.ran if each not in ("forget_new", "put_pods_back")]
    assert (forward[-1], forward.count(script) < count + len(ALL_NODES)) == (script, True)
    assert list(cluster.services.reader.list(history_prefix(CLUSTER))) == []


def test_an_aborted_run_cannot_be_resumed_with_its_old_approval(cluster: GatedCluster) -> None:
    stop_at(cluster, "rebuild")
    stopped = cluster.execute()
    abort_change(cluster.services, CLUSTER, stopped.run_id, aborted_by="ops", sleep=lambda _: None)
    cluster.services.clock.advance(timedelta(seconds=1))
    resumed = cluster.execute(resume=stopped.run_id)
    assert (resumed.error and resumed.error.code, "stop_pods" in cluster.nodes.ran) == ("nothing_to_resume", False)


def test_an_object_restore_that_is_aborted_while_it_checks_its_backup_writes_nothing(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    scene = scene_with(stored_object("v1", "ConfigMap", "settings"))
    services, before = scene.services, dict(scene.api.objects)
    working_put = services.bucket.put_if_absent

    def put_and_abort(key: str, body: bytes) -> str | None:
        if "/steps/" in key:
            services.runs.settle(key.partition("/")[0], "objects-1", "abort")
        return working_put(key, body)

    monkeypatch.setattr(services.bucket, "put_if_absent", put_and_abort)
    outcome = scene.restore(namespace="shop")
    assert outcome.error
    assert (outcome.error.code, outcome.error.hint, scene.api.objects) == (
        "run_aborted",
        "Nothing was changed.",
        before,
    )


def test_a_redriven_execution_passes_the_gate_again(cluster: GatedCluster) -> None:
    stop_at(cluster, "stop_pods")
    stopped = cluster.execute()
    change(cluster, cluster_id=0xC2)()
    services, request = cluster.services, {"cluster": CLUSTER, "backup": cluster.backup}
    execution = ExecutionContext.model_validate(
        {"Name": stopped.run_id, "StartTime": stopped.started_at, "Input": request, "RedriveCount": 1}
    )
    assert stopped.error
    failure = FailureDecision(failure=Failure(error=stopped.error, phase="Shutdown", goes_back=False))
    state = end(services, ChangeEndedEvent(execution=execution, state=EndedState(decided=failure)))
    assert isinstance(state, ChangeState)
    machine = ChangeMachine(services, on_wait=lambda seconds: cluster.wait(seconds=seconds))
    assert_refused(cluster, machine.resume(execution, state), "c2")
