"""A real operator, API server and garbage collector judge what a restore keeps of an operator's work, and undoes."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest

from builders.control_plane import ControlPlane, control_plane, running_controllers
from builders.real_etcd import restore
from builders.undoes import Object, UndoScene, obj, pod_template, undo_scene
from holdfast.backup.unpacking import decompress
from holdfast.models.restore import RestorePlan
from holdfast.restore.approvals.brief import plan_brief

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(900)]
CONTROLLERS = ("garbagecollector", "deployment", "replicaset", "namespace", "serviceaccount")
OPERATOR = Path(__file__).parents[1] / "lab" / "queue_operator.py"
# Each queue has a namespace of its own, which is named after what happens to it.
QUEUES = ("grown", "edited", "deleted", "wiped")
KINDS = "deployments,replicasets,pods,services,secrets,configmaps"


@dataclass
class Restored:
    """`before` and `after` are the `objects` of each queue in the backup, and just before the restore."""

    plane: ControlPlane
    plan: RestorePlan
    before: dict[str, dict[str, str]]
    after: dict[str, dict[str, str]]
    services: list[Object]  # the Service `front` at those two times


def definition(kind: str, *versions: str) -> Object:
    """The last version is stored."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    served = [{"name": each, "served": True, "storage": each == versions[-1], "schema": schema} for each in versions]
    names = {"kind": kind, "plural": f"{kind.lower()}s"}
    spec = {"group": "queue.example", "scope": "Namespaced", "names": names, "versions": served}
    path = f"{names['plural']}.queue.example"
    return obj("CustomResourceDefinition", path, apiVersion="apiextensions.k8s.io/v1", spec=spec)


@contextmanager
def running_operator(plane: ControlPlane) -> Iterator[None]:
    command = [sys.executable, "-m", "kopf", "run", "--standalone", "--all-namespaces", str(OPERATOR)]
    environment = os.environ | {"KUBECONFIG": str(plane.folder / "kubeconfig")}
    with (
        (plane.folder / "operator.log").open("ab") as log,
        subprocess.Popen(command, env=environment, stdout=log, stderr=log) as process,
    ):
        try:
            yield
        finally:
            process.kill()


def get(plane: ControlPlane, what: str, namespace: str = "default") -> Object:
    return dict(json.loads(plane.kubectl("get", what, "-n", namespace, "-o=json")))


def objects(plane: ControlPlane, namespace: str) -> dict[str, str]:
    """Return the UID of each object."""
    items = get(plane, KINDS, namespace)["items"]
    return {f"{each['kind']}/{each['metadata']['name']}": each["metadata"]["uid"] for each in items}


def wait_for_members(plane: ControlPlane, queue: str, *numbers: int) -> None:
    """Wait until exactly these members have a pod, and kopf has noted the size."""
    names, size = [f"{queue}-{each}" for each in numbers], f'"size":{len(numbers)}'

    def is_done() -> bool:
        pods = plane.get(f"/api/v1/namespaces/{queue}/pods")["items"]
        data = plane.get(f"/api/v1/namespaces/{queue}/configmaps/{queue}").get("data", {})
        noted = plane.get(f"/apis/queue.example/v1/namespaces/{queue}/queues/{queue}")["metadata"].get(
            "annotations", {}
        )
        has_pods = sorted(each["metadata"]["labels"]["member"] for each in pods) == names
        return has_pods and data.get("members") == " ".join(names) and size in "".join(noted.values())

    plane.wait_until(is_done, f"the members of {queue}")


def add_front(plane: ControlPlane) -> Object:
    ports = [{"name": "a", "port": 80, "targetPort": "http"}, {"name": "b", "port": 81, "targetPort": 8081}]
    plane.create(obj("Service", "default/front", spec={"type": "NodePort", "selector": {"app": "a"}, "ports": ports}))
    return get(plane, "service/front")


def set_up(plane: ControlPlane) -> None:
    web = obj("Deployment", "default/web", spec={"selector": {"matchLabels": {"app": "a"}}, "template": pod_template()})
    plane.create(web, *(obj("Namespace", each) for each in QUEUES))
    plane.create(*(obj("Queue", f"{each}/{each}", apiVersion="queue.example/v1", spec={"size": 2}) for each in QUEUES))
    for each in QUEUES:
        wait_for_members(plane, each, 0, 1)


def change(plane: ControlPlane) -> None:
    plane.kubectl("delete", "deploy/grown-0", "-n=grown")
    wait_for_members(plane, "grown", 1, 2)
    plane.kubectl("patch", "queue/grown", "-n=grown", "--type=merge", '-p={"spec":{"size":4}}')
    wait_for_members(plane, "grown", 1, 2, 3, 4)
    plane.kubectl("set", "image", "deploy/web", "app=registry.example/app:bad")
    plane.kubectl("set", "image", "deploy/edited-0", "-n=edited", "app=registry.example/queue:bad")
    plane.kubectl("patch", "secret/edited-1", "-n=edited", '-p={"stringData":{"password":"wrong"}}')
    plane.kubectl("delete", "queue/deleted", "-n=deleted")
    plane.kubectl("delete", "namespace/wiped", "service/front")
    plane.wait_until(lambda: not objects(plane, "deleted"), "the garbage collector")
    # An upgrade of the operator, which stores a new version, and makes an object of it.
    plane.kubectl("apply", "-f-", stdin=json.dumps(definition("Shard", "v1", "v2")))
    plane.wait_until(lambda: plane.get("/apis/queue.example/v2/shards"), "the new version")
    owner = {"apiVersion": "queue.example/v1", "kind": "Queue", "name": "grown"}
    owner["uid"] = get(plane, "queue/grown", "grown")["metadata"]["uid"]
    shard = obj("Shard", "grown/first", {"ownerReferences": [owner]}, apiVersion="queue.example/v2")
    plane.kubectl("create", "-f-", "--field-manager=queue-operator", stdin=json.dumps(shard))


def hold(scene: UndoScene, plane: ControlPlane) -> dict[str, dict[str, str]]:
    scene.hold(plane.snapshot(), plane.etcd.hash_kv().revision)
    return {each: objects(plane, each) for each in QUEUES}


@pytest.fixture(scope="module")
def restored(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Restored]:
    """The garbage collector has done its work, but the operator is not running."""
    folder, scene = tmp_path_factory.mktemp("operators"), undo_scene()
    scene.services.clock.now = datetime.now(UTC)
    with control_plane(folder / "original") as plane:
        plane.create(definition("Queue", "v1"), definition("Shard", "v1"))
        plane.kubectl("wait", "--for=condition=Established", "crd", "--all")
        with running_controllers(plane, CONTROLLERS), running_operator(plane):
            set_up(plane)
            services, before = [add_front(plane)], hold(scene, plane)
            scene.back_up()
            change(plane)
            services.append(add_front(plane))
            after = hold(scene, plane)
    plan = scene.plan()
    assert plan.merged_snapshot, plan.applications
    (folder / "mixture.db").write_bytes(
        b"".join(decompress([scene.services.reader.read(plan.merged_snapshot.snapshot.key)]))
    )
    (folder / "restored").mkdir()
    assert restore(folder / "mixture.db", folder / "restored" / "etcd").returncode == 0
    with control_plane(folder / "restored", controllers=CONTROLLERS) as plane:
        gone = {"apiVersion": "queue.example/v1", "kind": "Queue", "name": "gone", "uid": "gone"}
        plane.create(obj("ConfigMap", "default/garbage", {"ownerReferences": [gone]}))
        plane.wait_until(
            lambda: not plane.get("/api/v1/namespaces/default/configmaps/garbage"), "the garbage collector"
        )
        yield Restored(plane, plan, before, after, services)


def test_the_operator_loses_no_object_and_then_shrinks_the_queue_in_its_own_order(restored: Restored) -> None:
    plane, deleted_secret = restored.plane, {"Secret/grown-0": restored.before["grown"]["Secret/grown-0"]}
    assert objects(plane, "grown") == restored.after["grown"] | deleted_secret
    assert get(plane, "queue/grown", "grown")["spec"] == {"size": 2}

    with running_operator(plane):
        wait_for_members(plane, "grown", 1, 2)

    assert get(plane, "configmap/grown", "grown")["data"]["drained"] == "grown-4 grown-3"
    assert objects(plane, "grown").items() <= (restored.after["grown"] | deleted_secret).items()


def test_the_plan_says_who_decides_and_lists_what_stays(restored: Restored) -> None:
    plan = dict(plan_brief(restored.plan, verbose=True))
    assert "their operators decide what stops: Queue grown/grown\n" in plan["undoes"]
    assert {"deployments grown/grown-4 (new)", "services grown/grown-0 (removed)"} <= set(plan["stays"].splitlines())
    assert "in grown" not in plan["undoes"]


@pytest.mark.parametrize("queue", ["deleted", "wiped"])
def test_a_deleted_resource_or_namespace_comes_back_with_all_that_it_had(restored: Restored, queue: str) -> None:
    assert restored.after[queue] == {}
    assert objects(restored.plane, queue) == restored.before[queue]


def test_a_bad_release_a_manual_edit_and_an_overwritten_secret_are_undone(restored: Restored) -> None:
    plane = restored.plane
    for name, namespace in (("web", "default"), ("edited-0", "edited")):
        assert get(plane, f"deploy/{name}", namespace)["spec"]["template"]["spec"]["containers"][0]["image"].endswith(
            ":1"
        )
    assert get(plane, "secret/edited-1", "edited")["data"] == {"password": "Z2VuZXJhdGVk"}


def test_an_upgrade_is_undone_and_its_kind_can_be_listed(restored: Restored) -> None:
    assert [each["name"] for each in get(restored.plane, "crd/shards.queue.example")["spec"]["versions"]] == ["v1"]
    assert get(restored.plane, "shards", "grown")["items"] == []


def test_the_api_server_guards_the_address_and_ports_that_a_recreated_service_keeps(restored: Restored) -> None:
    def claim(**spec: object) -> str:
        service = obj("Service", "default/rival", spec={"type": "NodePort", "ports": [{"port": 80}]} | spec)
        return restored.plane.run("kubectl", "create", "-f-", stdin=json.dumps(service)).stderr

    (old, new), front = restored.services, get(restored.plane, "service/front")
    assert (front["metadata"]["uid"], front["spec"]) == (old["metadata"]["uid"], new["spec"])
    assert "already allocated" in claim(clusterIP=new["spec"]["clusterIP"])
    assert "already allocated" in claim(ports=new["spec"]["ports"])
