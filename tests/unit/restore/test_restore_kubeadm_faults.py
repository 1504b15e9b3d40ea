"""Every step of a three-member restore fails once on every in-memory node, in every way (builders/broken_steps.py).

tests/scenario/test_restore_faults.py also breaks each step on real nodes.
"""

from datetime import timedelta

import pytest

from builders import restore_shapes as shapes
from builders.broken_steps import FAILURE_MODES, FailureMode, FaultInjector, _break_once, plan_restore, run_all_phases
from builders.moves import Move, backup_of, blank
from builders.phases import ready
from holdfast.restore.plan.rules.hosts.node_objects import KnownNodes, with_nodes

SHAPE = shapes.Shape()
RESTORE = FaultInjector(
    plan_restore(shapes.spec(SHAPE), shapes.observed_cluster(SHAPE), shapes.backup(SHAPE), shapes.request()),
    shapes.spec(SHAPE),
    {
        "stop_pods": {"stopped": ["etcd"]},
        "start_pods": {"started": ["etcd"]},
        "put_pods_back": {"back": ["etcd"], "down": []},
        "start_api": {"ready": True},
        "restart_kubelet": {"active": True},
        "write_watch": {"wrote": True, "seen": True},
    },
)


def test_the_plan_completes_if_nothing_fails() -> None:
    scene = RESTORE.scene()
    run_all_phases(scene)
    assert RESTORE.finished_cases(scene) == set(RESTORE.cases)


@pytest.mark.parametrize("way", FAILURE_MODES)
@pytest.mark.parametrize(("at", "node"), RESTORE.cases)
def test_a_failed_step_is_rolled_back_or_resumed(at: str, node: str, way: FailureMode) -> None:
    RESTORE.assert_recovers(at, node, way)


MOVE = Move.onto(backup_of(SHAPE), blank("m4"), blank("w5", node_name="w5"))
MOVE_SCRIPTS = ("adapt_files", "check_alone", "update_nodes", "publish_address", "point_to_api")


def move_injector() -> FaultInjector:
    plan = with_nodes(plan_restore(MOVE.spec, MOVE.observed, MOVE.backup, shapes.request("new-hosts")), KnownNodes())[0]
    done = {"ready": True, "files": 1, "active": True}
    reports = {**RESTORE.reports, **dict.fromkeys((*MOVE_SCRIPTS, "fetch_bundle", "swap_files", "start_kubelet"), done)}
    reports["rebuild"] = {"members": ["a1"], "tool": "etcdutl", "owner": "0:0", "mode": "700"}
    reports["etcd_ready"] = ready() | {"voters": 1}
    return FaultInjector(plan, MOVE.spec, reports)


@pytest.mark.parametrize("way", FAILURE_MODES)
@pytest.mark.parametrize("script", MOVE_SCRIPTS[:-1])
def test_a_failed_step_of_a_move_is_rolled_back_or_resumed(script: str, way: FailureMode) -> None:
    injector = move_injector()
    step = injector.plan.step(script.replace("_", "-"))
    injector.assert_recovers(step.name, step.commands[0].node, way)


@pytest.mark.parametrize("way", FAILURE_MODES)
def test_a_worker_that_cannot_be_reconnected_does_not_keep_the_controllers_down(way: FailureMode) -> None:
    injector = move_injector()
    scene, step = injector.scene(), injector.plan.step("point-to-api")
    _break_once(scene, step, "w5", way)
    began = scene.services.clock()
    run_all_phases(scene)
    (record,) = (each for each in scene.journal.records() if (each.step, each.status) == (step.name, "done"))
    assert ("the test says so" in str(record.report)) == (way != "is gone for a moment")
    assert injector.finished_cases(scene) == set(injector.cases)
    assert scene.services.clock() - began < timedelta(minutes=1)
