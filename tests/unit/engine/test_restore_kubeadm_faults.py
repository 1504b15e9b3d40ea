"""Every step of a three-member restore fails once on every in-memory node, in every way (builders/broken_steps.py).

tests/scenario/test_restore_faults.py also breaks each step on real nodes.
"""

import pytest

from builders import restore_shapes as shapes
from builders.broken_steps import FAILURE_MODES, FailureMode, FaultInjector, plan_restore, run_all_phases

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
