"""What reads the end of the log on AWS, where only the scheduled function captures."""

import pytest

from builders.command_line import holdfast
from builders.continuous_log import CLUSTER
from builders.logged_objects import logged_objects
from holdfast.continuous.catching_up import catch_up
from holdfast.models.continuous import RecoveryTarget


def test_the_timeline_says_from_when_on_incidents_are_unknown() -> None:
    objects = logged_objects()
    objects.cluster.capture()
    objects.wait(20)
    shown = " ".join(holdfast("timeline", CLUSTER, services=objects.cluster.services).stdout.split())
    assert "are unknown until the next capture" in shown


def test_the_history_says_so_too_although_it_finds_no_object() -> None:
    objects = logged_objects()
    objects.cluster.capture()
    objects.wait(20)
    objects.put("configmaps/shop/new", "ConfigMap")
    result = holdfast("object", "history", CLUSTER, "configmap/new", services=objects.cluster.services)
    assert "are unknown until the next capture" in " ".join(result.stderr.split())


@pytest.mark.parametrize(
    ("target", "error", "waits"),
    [
        (RecoveryTarget(newest=True), "", True),
        (RecoveryTarget(newest=True), "etcd_unreachable", False),
        (RecoveryTarget(before_deletion="namespace/shop"), "etcd_unreachable", True),  # or an older one is chosen
    ],
)
def test_the_newest_point_does_not_wait_while_captures_fail(target: RecoveryTarget, error: str, waits: bool) -> None:
    objects = logged_objects()
    objects.cluster.capture()
    services = objects.cluster.services
    state = services.captures.get(CLUSTER)
    assert state
    assert services.captures.advance(state.model_copy(update={"serial": state.serial + 1, "error_code": error}))
    objects.wait(20)
    assert catch_up(services, CLUSTER, target, objects.now) is not waits
