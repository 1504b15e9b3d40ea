"""`--before-deletion` goes to the start of the command that deleted the object, and needs little memory."""

import tracemalloc
from collections.abc import Callable
from datetime import timedelta

import pytest

from builders.continuous_log import CLUSTER
from builders.logged_objects import ENCRYPTED, TERMINATING, LoggedObjects, logged_objects
from builders.messages import mentions
from holdfast.continuous.cluster_log import ClusterLog
from holdfast.continuous.history import object_history
from holdfast.continuous.past_objects import PastObjects
from holdfast.continuous.rollup import roll_up

RECORD = "secrets/shop/sh.helm.release.v1.store.v1"
OF_RELEASE = {"annotations": {"meta.helm.sh/release-name": "store", "meta.helm.sh/release-namespace": "shop"}}


def run_for(objects: LoggedObjects, seconds: int, work: Callable[[int], object] = lambda _: None) -> None:
    """Every two seconds, renew a Lease and do the work. Capture every minute."""
    for _ in range(seconds // 2):
        objects.wait(2)
        objects.renew("kube-scheduler", objects.now)
        work(objects.cluster.revision)
        state = objects.cluster.services.captures.get(CLUSTER)
        if state and objects.now - state.until >= timedelta(minutes=1):
            objects.cluster.capture(timedelta())


@pytest.fixture
def objects() -> LoggedObjects:
    objects = logged_objects()
    objects.put(RECORD, "Secret")
    objects.put("deployments/shop/web", "Deployment", OF_RELEASE)
    objects.put("ingress/shop/door", "Ingress")
    objects.put("services/specs/shop/front", "Service")
    objects.put("configmaps/other/old", "ConfigMap")
    run_for(objects, 60)
    return objects


def delete_files(objects: LoggedObjects, work: Callable[[int], object] = lambda _: None) -> int:
    """Delete four objects as `kubectl delete -f` does, over two captures, and return the first revision."""
    first = objects.put("ingress/shop/door", "Ingress", TERMINATING)  # it has a finalizer
    objects.delete("services/specs/shop/front")
    objects.cluster.capture(timedelta())
    run_for(objects, 4, work)
    objects.delete("deployments/shop/web")
    objects.delete("secrets/shop/login")
    run_for(objects, 120, work)
    return first


def test_the_point_precedes_the_whole_burst_and_names_what_else_it_deleted(objects: LoggedObjects) -> None:
    objects.delete("configmaps/other/old")
    run_for(objects, 20)
    first = delete_files(objects)

    point = objects.point(before_deletion="deploy/web")

    assert point.revision == first - 1
    assert mentions(point.notes[0], "3 other objects", "ingress/door", "service/front", "secret/login")
    just_before = objects.point(revision=int(point.notes[1].rpartition("--revision ")[2]))
    assert just_before.next_changes[0].subject == "deployment/web in shop"


@pytest.mark.parametrize(
    "path", ["pods/shop/p{}", "jobs/shop/j{}", "configmaps/ci/c{}", "secrets/ci-{}/token", "configmaps/shop/c{}"]
)
def test_routine_deletions_do_not_stretch_a_burst(objects: LoggedObjects, path: str) -> None:
    def churn(number: int) -> None:
        objects.put(path.format(number), "Routine")
        objects.delete(path.format(number))

    run_for(objects, 900, churn)
    first = delete_files(objects, churn)

    point = objects.point(before_deletion="deploy/web")

    assert point.revision == first - 1
    assert mentions(point.notes[0], "3 other objects")


def test_a_burst_whose_start_is_out_of_reach_is_reported(objects: LoggedObjects) -> None:
    paths = [f"configmaps/shop/c{number}" for number in range(300)]
    for path in paths:
        objects.put(path, "ConfigMap")
    run_for(objects, 600, lambda _: objects.delete(paths.pop()))
    objects.cluster.capture()

    point = objects.point(before_deletion="cm/shop/c0")

    assert point.revision == objects.cluster.revision - 1
    assert mentions(point.notes[0], "for minutes", "--at")


@pytest.mark.parametrize(("is_encrypted", "hook_s"), [(False, 90), (True, 2)])
def test_an_uninstall_starts_when_helm_marks_its_release(
    objects: LoggedObjects, is_encrypted: bool, hook_s: int
) -> None:
    if is_encrypted:
        marked = objects.cluster.put(f"/registry/{RECORD}", ENCRYPTED)
    else:
        marked = objects.put(RECORD, "Secret", {"labels": {"name": "store", "status": "uninstalling"}})
    run_for(objects, hook_s)
    delete_files(objects)

    assert objects.point(before_deletion="deploy/web").revision == marked - 1


def test_the_point_is_never_before_the_object_was_created(objects: LoggedObjects) -> None:
    objects.delete("services/specs/shop/front")
    created = objects.put("configmaps/shop/brief", "ConfigMap")
    objects.delete("configmaps/shop/brief")
    objects.cluster.capture()

    assert objects.point(before_deletion="cm/brief").revision == created


def test_a_search_holds_neither_the_versions_nor_the_files_that_it_passes() -> None:
    def peak(hours: int, versions: int) -> int:
        objects = logged_objects()
        for _ in range(hours):
            for number in range(versions):
                objects.put("configmaps/shop/status", "ConfigMap", data={"a": f"{number} " + "ready " * 50_000})
            objects.cluster.capture(timedelta(hours=1))
            roll_up(objects.cluster.services, CLUSTER)
            del objects.cluster.history[:-1]
        objects.delete("configmaps/shop/status")
        objects.cluster.capture()
        tracemalloc.start()
        try:
            assert objects.point(before_deletion="cm/status").revision == objects.cluster.revision - 1
            with PastObjects(ClusterLog(objects.cluster.services, CLUSTER)) as past:
                assert len(object_history(past, "cm", "status", "shop", limit=3)[0].versions) == 3
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    assert peak(3, 80) < 1.3 * peak(1, 30)


def test_nodes_that_were_deleted_together_are_one_burst(objects: LoggedObjects) -> None:
    for name in ("n1", "n2"):
        objects.put(f"minions/{name}", "Node")
    run_for(objects, 20)
    before = objects.cluster.revision
    for name in ("n1", "n2"):
        objects.delete(f"minions/{name}")
    run_for(objects, 120)
    assert objects.point(before_deletion="node/n2").revision == before
