"""How outdated pods are replaced, and which Services that interrupts."""

from typing import Any

import pytest

from builders.running import Mixed, changed, named, node, pod, records, revision, service, workload
from builders.undoes import Object
from holdfast.restore.workloads.rules.selection import effects_of_exact

W1 = node("w1")
SETTINGS: Object = {"containers": [{"name": "app", "envFrom": [{"secretRef": {"name": "login"}}]}]}


def state(owner: Object, first: int, login: str = "b2xk", count: int | None = None) -> list[Object]:
    """The pods come first. `first` is the number of the first one."""
    count = owner["spec"].get("replicas", 2) if count is None else count
    start = 0 if owner["kind"] == "StatefulSet" else first
    pods = [pod(f"web-{start + n}", owner, number=first + n, **SETTINGS) for n in range(count)]
    return [*pods, owner, revision(owner), *service(*pods), W1, named("Secret", "shop/login", data={"key": login})]


def autoscaler(lowest: int = 1, highest: int = 5) -> Object:
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": target, "minReplicas": lowest, "maxReplicas": highest}
    return named("HorizontalPodAutoscaler", "shop/web", apiVersion="autoscaling/v2", spec=spec)


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
def test_pods_with_an_overwritten_secret_are_marked_for_a_rolling_update(kind: str) -> None:
    spec: Object = {} if kind == "DaemonSet" else {"replicas": 2}
    owner = workload(kind, **spec)
    now = state(owner, 11, "bmV3")
    result = Mixed(state(owner, 1), now)
    assert (result.counts, result.selection.effects, result[owner]) == ({"roll_back": 2}, (), owner)
    if kind == "Deployment":
        assert result[revision(owner)]["spec"]["template"] != owner["spec"]["template"]
    else:
        assert result[now[0]]["metadata"]["labels"]["controller-revision-hash"] == "outdated"


@pytest.mark.parametrize(
    "owner",
    [
        workload(strategy={"type": "Recreate"}),
        workload(paused=True),
        workload("StatefulSet"),
        workload("StatefulSet", replicas=2, updateStrategy={"type": "OnDelete"}),
    ],
)
def test_pods_that_cannot_be_replaced_without_a_gap_stay_and_are_named_with_a_command(owner: Object) -> None:
    now = state(owner, 11, "bmV3")
    result = Mixed(state(owner, 1), now)
    (effect,) = result.selection.effects
    assert (result[now[0]], result[revision(owner)]) == (now[0], revision(owner))
    assert effect.to_do.endswith(f"kubectl delete pod {now[0]['metadata']['name']} -n shop")


@pytest.mark.parametrize(("restarts", "fate"), [(0, "keep_running"), (1, "roll_back")])
def test_an_older_pod_has_read_the_overwritten_secret_only_if_it_has_restarted(restarts: int, fate: str) -> None:
    first, *rest = state(workload(), 1, "bmV3")
    restarted = changed(first, "status containerStatuses", [{"restartCount": restarts}])
    assert Mixed(state(workload(), 1), [restarted, *rest]).counts == {fate: 1}


@pytest.mark.parametrize(
    ("before", "now", "scaled_to", "expected"),
    [
        ([autoscaler()], [autoscaler()], 3, 3),
        ([autoscaler()], [autoscaler()], 1, 1),
        ([autoscaler(highest=3)], [autoscaler()], 4, 3),
        ([autoscaler(lowest=2)], [autoscaler(highest=1)], 1, 2),
        ([autoscaler()], [autoscaler()], 0, 2),
        ([autoscaler()], [], 3, 2),
        ([], [autoscaler()], 3, 2),
    ],
)
def test_an_autoscalers_count_is_kept_within_the_backups_limits(
    before: list[Object], now: list[Object], scaled_to: int, expected: int
) -> None:
    old, new = workload(replicas=2), workload(replicas=scaled_to)
    assert Mixed([*state(old, 1), *before], [*state(new, 1), *now])[old]["spec"]["replicas"] == expected


def test_an_autoscaled_replica_set_keeps_its_pods_and_can_still_roll() -> None:
    old, new, desired = workload(), workload(replicas=3), "deployment.kubernetes.io/desired-replicas"
    replica_set = changed(revision(old), "metadata annotations", {desired: "1"})
    result = Mixed([*state(old, 1), replica_set, autoscaler()], [*state(new, 1), autoscaler()])
    after = result[replica_set]
    assert (after["spec"]["replicas"], after["metadata"]["annotations"]) == (3, {desired: "3"})
    assert result.counts == {"keep_running": 3}


@pytest.mark.parametrize(
    ("kind", "spec", "is_interrupted"),
    [
        ("Deployment", {}, False),
        ("Deployment", {"strategy": {"rollingUpdate": {"maxUnavailable": "25%", "maxSurge": "25%"}}}, False),
        ("Deployment", {"strategy": {"rollingUpdate": {"maxUnavailable": 1}}}, True),
        ("Deployment", {"strategy": {"type": "Recreate"}, "replicas": 2}, True),
        ("StatefulSet", {}, True),
        ("StatefulSet", {"replicas": 2}, False),
        ("StatefulSet", {"replicas": 2, "updateStrategy": {"type": "Recreate"}}, True),
        ("DaemonSet", {}, False),
    ],
)
def test_a_service_is_named_if_a_rollback_leaves_it_no_pod(kind: str, spec: Any, is_interrupted: bool) -> None:
    result = Mixed(state(workload(kind, 1, **spec), 1), state(workload(kind, 2, **spec), 11))
    assert result.named("service_interrupted") == ["shop/web"] * is_interrupted


def test_a_service_that_is_down_already_loses_nothing() -> None:
    assert Mixed(state(workload(), 1), state(workload(version=2), 1, count=0)).selection.effects == ()


@pytest.mark.parametrize(("first", "names"), [(1, []), (11, ["shop/web"])])
def test_an_exact_restore_names_the_services_whose_pods_are_all_newer(first: int, names: list[str]) -> None:
    effects = effects_of_exact(records(state(workload(), 1)), records(state(workload(), first)), is_current=True)
    assert [each.subject for each in effects] == names
