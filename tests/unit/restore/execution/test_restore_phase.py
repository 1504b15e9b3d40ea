"""Polling the phases of a restore: what is retried, what is waited for, and when no more steps may start."""

from datetime import timedelta

import pytest

from builders.changes import NODES, RUN, end, restore_plan, wait_for_approval
from builders.fake_nodes import nodes_spec
from builders.messages import mentions
from builders.phases import CLUSTER, ETCD_READY, STEPS, PhaseScene, approval_of, failing, phase_scene, ready
from builders.services import services_with
from doubles.memory_state import MemoryRuns
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.transports.base import Running
from holdfast.errors import HoldfastError, PermanentError, RefusedError, TransientError
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore import ChangePhase, PhaseState, StepRecord
from holdfast.models.run import RunRecord
from holdfast.restore.execution.steps import POLL_WAIT_S
from holdfast.restore.records.run_state import find_approval
from holdfast.restore.records.step_states import past_no_return
from holdfast.runs.rules.waiting import PROGRESS_POLL_S

PLAN = restore_plan(steps=STEPS)
OTHER = f"{RUN}-2"


@pytest.fixture
def scene() -> PhaseScene:
    return phase_scene(PLAN)


def refused(scene: PhaseScene, phase: ChangePhase, before: PhaseState | None = None) -> HoldfastError:
    with pytest.raises(HoldfastError) as caught:
        scene.poll(phase, before)
    return caught.value


def nodes_that_ran(scene: PhaseScene, script: str) -> list[str]:
    return [node_name for name, node_name in scene.nodes.ran if name == script]


def done(scene: PhaseScene, step: str) -> list[tuple[str, int]]:
    marks = sorted(mark for mark in scene.journal.marks if (mark.step, mark.status) == (step, "done"))
    return [(mark.node, mark.attempt) for mark in marks]


def test_a_resumed_run_repeats_a_step_on_which_the_nodes_disagreed(scene: PhaseScene) -> None:
    """The nodes report different leaders during an election."""
    scene.nodes.reports["etcd_ready"] = lambda node_name: ready("a1" if node_name == "n1" else "b2")
    assert refused(scene, "RestartCluster").code == "leaders_differ"
    assert nodes_that_ran(scene, "etcd_ready") == [*NODES]
    scene.nodes.reports["etcd_ready"] = lambda _where: ready("b2")
    scene.run_phase("RestartCluster")
    assert nodes_that_ran(scene, "etcd_ready") == [*NODES, *NODES]
    assert nodes_that_ran(scene, "start_api") == [*NODES]
    assert {report["leader"] for report in scene.journal.reports(ETCD_READY).values()} == {"b2"}


def test_every_resume_repeats_the_step_while_the_nodes_disagree(scene: PhaseScene) -> None:
    scene.nodes.reports["etcd_ready"] = lambda node_name: ready("a1" if node_name == "n1" else "b2")
    for _ in range(3):
        assert refused(scene, "RestartCluster").code == "leaders_differ"
    assert nodes_that_ran(scene, "etcd_ready") == [*NODES] * 3
    assert nodes_that_ran(scene, "start_api") == []


def test_every_node_repeats_the_step_even_if_it_needed_more_attempts_than_the_others(scene: PhaseScene) -> None:
    results = [failing(), failing()]
    scene.nodes.reports["etcd_ready"] = lambda node_name: (
        results.pop() if node_name == "n2" and results else ready(node_name[1])
    )
    assert refused(scene, "RestartCluster").code == "restore_tool_failed"
    assert refused(scene, "RestartCluster").code == "restore_tool_failed"
    assert refused(scene, "RestartCluster").code == "leaders_differ"
    assert done(scene, "etcd-ready") == [("n1", 1), ("n2", 3), ("n3", 1)]
    scene.nodes.reports["etcd_ready"] = lambda _where: ready()
    scene.run_phase("RestartCluster")
    assert done(scene, "etcd-ready")[-3:] == [("n2", 4), ("n3", 1), ("n3", 4)]
    assert len(nodes_that_ran(scene, "etcd_ready")) == 8


def test_a_step_is_not_repeated_if_the_nodes_agreed(scene: PhaseScene) -> None:
    for _ in range(2):
        scene.run_phase("RestartCluster")
    assert nodes_that_ran(scene, "etcd_ready") == [*NODES]


def test_a_record_written_by_a_concurrent_poll_is_not_overwritten(scene: PhaseScene) -> None:
    first, second = scene.journal, scene.journal
    now = scene.services.clock()
    record = StepRecord(step="stop-api", node="n1", attempt=1, status="started", at=now, started_at=now)
    first.append(record)
    second.append(record.model_copy(update={"at": now + timedelta(seconds=9)}))
    assert scene.journal.records() == (record,)
    assert second.marks == first.marks


@pytest.mark.parametrize("by", ["another execution", "its end"])
def test_a_poll_starts_no_more_steps_once_its_run_is_taken_over(scene: PhaseScene, by: str) -> None:
    """One poll runs through all steps that finish immediately, which can take minutes, and may be aborted."""

    def take_over(_script: str, node_name: str) -> None:
        if node_name != "n3":
            return
        if by == "another execution":
            scene.take_over(OTHER)
        else:
            end(scene.services, code="run_aborted", phase="Shutdown")

    scene.nodes.on_start = take_over
    assert refused(scene, "Shutdown").code == "lease_lost"
    assert scene.nodes.ran == [("stop_pods", node_name) for node_name in NODES]
    assert {mark.step for mark in scene.journal.marks} == {"stop-api"}


class CountingRuns(MemoryRuns):
    """Counts how often a record is read."""

    reads = 0

    def get(self, cluster_id: str, run_id: str) -> RunRecord:
        self.reads += 1
        return super().get(cluster_id, run_id)


def test_a_poll_reads_the_runs_record_once_and_again_whenever_a_step_starts() -> None:
    services = services_with(nodes_spec())
    services.runs = runs = CountingRuns()
    scene = phase_scene(PLAN, services, polls=1)
    phases: tuple[tuple[ChangePhase, int], ...] = (("Shutdown", 1), ("Restore", 2))  # Restore has a no_return step
    for phase, reads_per_start in phases:
        work = PhaseState(run=scene.run, phase=phase, approval=approval_of(PLAN))
        while work.poll_count == 0 or work.pending:
            ran_before, runs.reads = len(scene.nodes.ran), 0
            work = scene.poll(phase, work)
            assert runs.reads == 1 + reads_per_start * (len(scene.nodes.ran) - ran_before)
    assert len(scene.nodes.ran) == 3 * len(NODES)


class TakeoverBucket(MemoryBucket):
    """A bucket that lets another execution take over the run just as a step is recorded as started."""

    scene: PhaseScene
    trigger = "none"

    def put_if_absent(self, key: str, body: bytes, *, content_type: str = "application/json") -> str | None:
        if self.trigger in key:
            self.scene.take_over(OTHER)
        return super().put_if_absent(key, body, content_type=content_type)


def test_a_poll_that_loses_its_run_while_recording_the_point_of_no_return_runs_no_script() -> None:
    services = services_with(nodes_spec())
    services.bucket = bucket = TakeoverBucket()
    scene = bucket.scene = phase_scene(PLAN, services)
    scene.run_phase("Shutdown")
    scene.nodes.ran.clear()
    bucket.trigger = "swap.n3.1.do.started"  # the last record before the first script
    assert refused(scene, "Restore").code == "lease_lost"
    assert scene.nodes.ran == []
    assert past_no_return(PLAN, scene.journal)


def test_nothing_is_rolled_back_if_the_point_of_no_return_may_have_been_passed(scene: PhaseScene) -> None:
    """The rollback was chosen before that point, but a poll that was still in flight has since started the step."""
    scene.run_phase("Shutdown")
    scene.run_phase("Restore")
    scene.nodes.ran.clear()
    error = refused(scene, "Rollback")
    assert (error.code, isinstance(error, RefusedError)) == ("past_no_return", True)
    assert f"holdfast restore resume {RUN}" in error.hint
    assert scene.nodes.ran == []


def test_a_partial_rollback_completes_despite_a_record_from_a_superseded_poll(scene: PhaseScene) -> None:
    """That poll recorded the step as started, but was refused before it ran the script."""
    scene.run_phase("Shutdown")
    scene.nodes.reports["put_pods_back"] = lambda node_name: failing() if node_name == "n3" else {"back": ["etcd"]}
    assert refused(scene, "Rollback").code == "restore_tool_failed"
    now = scene.services.clock()
    lost = StepRecord(step="swap", node="n1", attempt=1, status="started", at=now, started_at=now)
    scene.journal.append(lost)
    del scene.nodes.reports["put_pods_back"]
    scene.run_phase("Rollback")
    undone = {(mark.step, mark.node) for mark in scene.journal.marks if mark.undo and mark.status == "done"}
    assert undone == {(step, node_name) for step in ("stop-api", "stop-etcd") for node_name in NODES}


def test_a_rollback_waits_for_running_nodes_after_one_has_failed() -> None:
    scene = phase_scene(PLAN, polls=3)
    scene.run_phase("Shutdown")
    scene.transport.polls = 5
    scene.nodes.reports["put_pods_back"] = lambda node_name: failing() if node_name == "n1" else {"back": ["etcd"]}
    work = scene.poll("Rollback")
    scene.transport.finish_steps("n1")
    work = scene.poll("Rollback", work)
    assert work.pending is not None
    assert (work.pending.step, {each.node for each in work.pending.steps}) == ("stop-etcd", {"n2", "n3"})
    assert [(each.step, each.node) for each in work.given_up] == [("stop-etcd", "n1")]
    assert nodes_that_ran(scene, "put_pods_back") == [*NODES]

    with pytest.raises(PermanentError, match="rolling back the step stop-etcd"):
        scene.run_phase("Rollback", work)
    undone = {(mark.step, mark.node) for mark in scene.journal.marks if mark.undo and mark.status == "done"}
    assert undone == {(step, node_name) for step in ("stop-api", "stop-etcd") for node_name in ("n2", "n3")}


def test_components_that_are_still_down_are_reported_and_do_not_block_the_rollback(scene: PhaseScene) -> None:
    scene.run_phase("Shutdown")
    assert scene.journal.still_down_warnings() == ()
    scene.nodes.reports["put_pods_back"] = lambda node_name: {
        "back": ["etcd"],
        "down": ["etcd"] if node_name == "n2" else [],
    }
    scene.run_phase("Rollback")
    warnings = scene.journal.still_down_warnings()
    assert len(warnings) == 2, "one for each step: the same script stands for both here"
    assert all(mentions(each, "etcd", "n2", "back", "not running") for each in warnings)


def test_a_superseded_execution_does_not_touch_its_successors_approval_request(scene: PhaseScene) -> None:
    """It was approved and stopped before its first poll. Then the run was resumed, and the old execution redriven."""
    work = PhaseState(run=scene.run, phase="Shutdown", approval=approval_of(PLAN))
    scene.take_over(OTHER)
    wait_for_approval(scene.services)
    assert refused(scene, "Shutdown", work).code == "lease_lost"
    record = scene.services.runs.get(CLUSTER, RUN)
    assert (record.question is not None, record.progress.phase) == (True, "Approval")
    assert find_approval(scene.services, scene.run) is None
    assert scene.nodes.ran == []


def test_progress_lines_stay_in_the_runs_record_until_the_step_ends() -> None:
    scene = phase_scene(PLAN, polls=3)
    scene.transport.last_lines = {"n1": "waiting for kube-apiserver"}
    work = scene.poll("Shutdown")
    while work.pending and not work.pending.progress_lines:
        work = scene.poll("Shutdown", work)
    progress = scene.services.runs.get(CLUSTER, RUN).progress
    assert (progress.step, progress.progress_lines) == ("stop-api", {"n1": "waiting for kube-apiserver"})
    assert work.pending
    assert work.pending.wait_s <= PROGRESS_POLL_S
    scene.transport.last_lines.clear()
    scene.run_phase("Shutdown", work)
    assert scene.services.runs.get(CLUSTER, RUN).progress.progress_lines == {}


def test_an_unreachable_node_appears_in_the_runs_record_within_30_seconds() -> None:
    """The record has the time since which it has been unreachable, and the time at which Holdfast will give up."""
    scene = phase_scene(PLAN, polls=1_000_000)
    work = scene.poll("Shutdown")
    for _ in range(30):
        work = scene.poll("Shutdown", work)
    scene.transport.unreachable = frozenset(("n3",))
    lost_at = scene.services.clock()
    while not (away := scene.services.runs.get(CLUSTER, RUN).progress.away):
        work = scene.poll("Shutdown", work)
    assert scene.services.clock() - lost_at <= timedelta(seconds=30)
    assert list(away) == ["n3"]
    assert away["n3"].until - away["n3"].since == timedelta(minutes=10)
    since = away["n3"].since
    for _ in range(3):
        work = scene.poll("Shutdown", work)
    assert scene.services.runs.get(CLUSTER, RUN).progress.away["n3"].since == since
    scene.transport.unreachable = frozenset()
    scene.poll("Shutdown", work)
    assert scene.services.runs.get(CLUSTER, RUN).progress.away == {}


def test_a_failed_progress_update_fails_no_step() -> None:
    scene = phase_scene(PLAN, polls=3)
    scene.transport.last_lines = {"n1": "waiting"}
    failures = [TransientError("state_unavailable", "the test says so")]

    def once(_script: str, _node: str) -> None:
        scene.services.runs.fail("progress", *failures)
        failures.clear()

    scene.nodes.on_start = once
    work = scene.poll("Shutdown")
    assert work.pending
    assert work.pending.progress_lines == {"n1": "waiting"}
    assert scene.services.runs.get(CLUSTER, RUN).progress.progress_lines == {}
    scene.run_phase("Shutdown", work)
    assert done(scene, "stop-etcd") == [(node, 1) for node in NODES]


@pytest.mark.parametrize("handles", [True, False], ids=["through a service", "over SSH"])
def test_the_state_machine_waits_for_a_long_step_instead_of_the_function(handles: bool) -> None:
    scene = phase_scene(PLAN, polls=1_000_000)
    scene.transport.returns_handles = handles
    before = scene.services.clock()
    work = scene.poll("Shutdown")
    assert work.pending
    assert work.pending.step == "stop-api"
    assert scene.services.clock() - before < timedelta(seconds=10)


@pytest.mark.parametrize(("poll_s", "stays"), [(0, POLL_WAIT_S), (21, 0)], ids=["at once", "after its first minute"])
def test_a_poll_blocks_on_running_steps_only_during_its_first_minute(
    monkeypatch: pytest.MonkeyPatch, poll_s: int, stays: int
) -> None:
    scene = phase_scene(PLAN, polls=1_000_000)
    scene.transport.returns_handles = False
    calls: list[tuple[str, int]] = []
    run = scene.transport.run

    def record_call(node_name: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:
        calls.append((node_name, command.poll_wait_s))
        scene.services.clock.advance(timedelta(seconds=poll_s))
        return run(node_name, key, command, handle)

    monkeypatch.setattr(scene.transport, "run", record_call)
    scene.poll("Shutdown")
    assert calls[:3] == [(node_name, 0) for node_name in NODES]
    assert calls[3:] == [(node_name, stays) for node_name in NODES[: len(calls) - 3]]
    assert len(calls) > 3


def test_shutdown_runs_ahead_until_the_api_servers_are_back(scene: PhaseScene) -> None:
    assert scene.poll("Shutdown", run_ahead=True).pending is None
    assert nodes_that_ran(scene, "start_api") == [*NODES]
    ran = list(scene.nodes.ran)
    for phase in ("Restore", "RestartCluster"):
        assert scene.poll(phase, run_ahead=True).pending is None
        assert scene.services.runs.get(CLUSTER, RUN).progress.phase == "RestartCluster"
    assert scene.nodes.ran == ran


def test_failure_while_running_ahead_belongs_to_the_phase_of_its_step(scene: PhaseScene) -> None:
    scene.nodes.reports["swap"] = lambda _node: failing()
    with pytest.raises(PermanentError, match="the step swap"):
        scene.poll("Shutdown", run_ahead=True)
    assert scene.services.runs.get(CLUSTER, RUN).progress.phase == "Restore"
    assert nodes_that_ran(scene, "etcd_ready") == []


def test_slow_step_that_was_begun_ahead_is_finished_by_its_own_phase_and_runs_once() -> None:
    scene = phase_scene(PLAN, polls=12)
    state = scene.poll("Shutdown", run_ahead=True)
    while state.pending:
        state = scene.poll("Shutdown", state, run_ahead=True)
    assert (past_no_return(PLAN, scene.journal), done(scene, "swap")) == (True, [])
    scene.run_phase("Restore")
    assert done(scene, "swap") == [(each, 1) for each in NODES]
    assert nodes_that_ran(scene, "swap") == [*NODES]


def test_run_that_ends_during_shutdown_does_not_run_ahead(scene: PhaseScene) -> None:
    last = len(NODES) * 2
    scene.nodes.on_start = lambda *_: end(scene.services, code="run_aborted") if len(scene.nodes.ran) == last else None
    with pytest.raises(RefusedError, match="lease_lost"):
        scene.poll("Shutdown", run_ahead=True)
    assert not past_no_return(PLAN, scene.journal)
