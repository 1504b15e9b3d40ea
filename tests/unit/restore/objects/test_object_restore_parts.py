"""Object restores that are too large for one function: planned and written in parts, killed and resumed."""

import json
from collections import Counter
from collections.abc import Iterator
from datetime import timedelta
from functools import partial
from itertools import islice

import pytest

from builders.listed_cluster import back_up, listed_services, listing_server
from builders.live_cluster import MemoryApiServer, Object
from builders.object_restores import ObjectScene, scene_with, stored_object
from builders.restore_machine import Killed, Stopped
from builders.single_backup import CLUSTER
from holdfast.adapters.transports.cluster_api import ApiResponse, Body, Method
from holdfast.errors import RefusedError
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.models.object_restore import ObjectPart, ObjectRequest
from holdfast.models.restore import ChangeRequest
from holdfast.objects.encryption_keys import keyring_from_bundles
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.generated import GeneratedObjects
from holdfast.objects.stored_backup import open_backup
from holdfast.restore.objects.parts import PartedSelection
from holdfast.restore.objects.results import abridged, results_of
from holdfast.restore.objects.selection import MAX_OBJECTS, select
from holdfast.restore.records.run_state import change_status
from holdfast.restore.started import preview

FUNCTION_TIMEOUT = timedelta(seconds=300)
RBAC = "rbac.authorization.k8s.io/v1"


def owned_by(kind: str, name: str) -> Object:
    reference = {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": f"old-{name}", "controller": True}
    return {"ownerReferences": [reference]}


def application(namespace: str, settings: int) -> Iterator[Object]:
    """Yield a namespace with `settings` + 6 objects, of which a restore leaves the Pod to its controller."""
    template = {"template": {"spec": {"containers": [{"name": "web", "image": "web"}], "priorityClassName": "high"}}}
    yield stored_object("v1", "Namespace", namespace, namespace="")
    yield stored_object("v1", "ServiceAccount", "web", namespace=namespace)
    yield stored_object("apps/v1", "Deployment", "web", namespace=namespace, spec=template)
    for version, kind, name, owner in (
        ("apps/v1", "ReplicaSet", "web-1", owned_by("Deployment", "web")),
        ("v1", "Pod", "web-1-a", owned_by("ReplicaSet", "web-1")),
    ):
        yield stored_object(version, kind, name, namespace=namespace, metadata=owner, spec=template)
    yield stored_object("v1", "Service", "web", namespace=namespace, spec={"selector": {"app": "web"}})
    for number in range(settings):
        yield stored_object("v1", "ConfigMap", f"c{number}", namespace=namespace, data={"n": f"{namespace}/{number}"})


class TimedApi(MemoryApiServer):
    """Takes time for each request, and fails if a function works for longer than its timeout."""

    def __init__(self, scene: ObjectScene, request_time: timedelta) -> None:
        super().__init__(scene.api.objects.values())
        self.kinds, self.clock = scene.api.kinds, scene.services.clock
        self.request_time, self.busy = request_time, timedelta()
        self._names: dict[tuple[str, str], list[str]] = {}
        self._indexed = 0

    def request(self, method: Method, path: str, body: Body | None = None) -> ApiResponse:
        # Only a sample of the objects gets a dry run, so these are slow enough to spread the plan over invocations.
        took = timedelta(seconds=0.5) if "dryRun" in path else self.request_time
        self.clock.advance(took)
        self.busy += took
        assert self.busy < FUNCTION_TIMEOUT
        return super().request(method, path, body)

    def close(self) -> None:
        self.busy = timedelta()

    def _page(self, kind: str, namespace: str, query: dict[str, str]) -> Object:
        if self._indexed < len(self.objects):
            for key in islice(self.objects, self._indexed, None):
                self._names.setdefault(key[:2], []).append(key[2])
            self._indexed = len(self.objects)
        names, start = self._names.get((kind, namespace), []), int(query.get("continue", 0))
        end = start + int(query["limit"])
        items = [self.objects[kind, namespace, name] for name in names[start:end]]
        return {"items": items, "metadata": {"continue": str(end)} if end < len(names) else {}}


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("total", [MAX_OBJECTS + 100, pytest.param(100_000, marks=pytest.mark.exhaustive)])
def test_a_large_restore_survives_kills_and_writes_each_object_once(total: int) -> None:
    objects = [each for number in range(total // 100) for each in application(f"team-{number}", 94)]
    priority = stored_object("scheduling.k8s.io/v1", "PriorityClass", "high", namespace="", value=5)
    scene = scene_with(*objects, priority)
    scene.services.api_server = scene.api = api = TimedApi(scene, timedelta(seconds=100) / total)
    api.objects = {key: each for key, each in api.objects.items() if not key[2].startswith("team-")}
    faults: dict[int, BaseException] = {total // 5: Killed(), total // 2: Stopped(), total * 4 // 5: Killed()}

    def fail() -> None:
        if fault := faults.pop(len(api.writes), None):
            raise fault

    spec, request = scene.services.clusters.get(CLUSTER), scene.request(all_namespaces=True)
    with pytest.raises(RefusedError, match="too_many_objects"):
        preview(scene.services, spec, request, "over-http", wait=lambda _: None, allow_parts=False)
    api.after_write = fail
    stopped = scene.restore(all_namespaces=True, ready_timeout_s=0)
    assert (stopped.status, len(api.writes)) == ("failed", total // 2)
    outcome = scene.execute(ChangeRequest(cluster=CLUSTER, resume=stopped.run_id), name="resumed")

    assert (outcome.status, faults) == ("succeeded", {}), outcome.error
    created = Counter(kind for method, kind, _ in api.writes if method == "POST")
    assert created == Counter(each["kind"] for each in (*objects, priority) if each["kind"] != "Pod")
    for each in objects:
        live = api.objects.get((each["kind"], each["metadata"].get("namespace", ""), each["metadata"]["name"]), {})
        assert live.get("data") == each.get("data")
    kinds = list(dict.fromkeys(kind for _, kind, _ in api.writes if kind != "PriorityClass"))
    assert kinds == ["Namespace", "ServiceAccount", "ConfigMap", "Service", "ReplicaSet", "Deployment"]
    [owner] = api.objects["ReplicaSet", "team-0", "web-1"]["metadata"]["ownerReferences"]
    assert owner["uid"] == api.objects["Deployment", "team-0", "web"]["metadata"]["uid"]

    status = change_status(scene.services, CLUSTER, outcome.run_id)
    assert "planned/0.json" in status.record.bound
    assert Counter(each.result for each in results_of(status.records).values())["created"] == created.total()
    plan, records, omitted = abridged(status.plan, status.records)
    assert plan
    assert plan.objects
    assert len(plan.objects.items) + omitted == total + 4
    assert all(plan.objects.items[position].name == each.name for position, each in results_of(records).items())
    assert len(plan.model_dump_json()) + sum(len(each.model_dump_json()) for each in records) < 3_000_000


def test_an_object_is_treated_the_same_wherever_the_parts_are_cut() -> None:
    subjects = [{"kind": "ServiceAccount", "namespace": each, "name": "web"} for each in ("a", "b", "unselected")]
    role = {"kind": "ClusterRole", "name": "view"}
    manual = stored_object("v1", "Service", "db", namespace="a", spec={})
    target = {"scaleTargetRef": {"kind": "StatefulSet", "name": "db"}}
    addresses = stored_object("v1", "Endpoints", "db", namespace="a")
    scene = scene_with(
        *application("a", 1),
        *application("b", 1),
        manual,
        stored_object(RBAC, "ClusterRoleBinding", "web", namespace="", subjects=subjects, roleRef=role),
        stored_object("apps/v1", "StatefulSet", "db", namespace="a", spec={}),
        stored_object("autoscaling/v2", "HorizontalPodAutoscaler", "db", namespace="a", spec=target),
        values={"/registry/services/endpoints/a/db": json.dumps(addresses).encode()},
    )
    request = ObjectRequest(namespace="a,b", from_cluster="another")

    def treatment(own: tuple[Candidate, ...], context: tuple[Candidate, ...]) -> dict[ParsedKey, object]:
        generated = GeneratedObjects((*own, *context))
        return {each.key: (each.manifest, each.is_dependency, generated.skip_reason(each)) for each in own}

    with open_backup(scene.services, CLUSTER, scene.backup) as snapshot:
        whole, parted = treatment(select(snapshot, request).candidates, ()), PartedSelection(snapshot, request)
        parts = [parted.read(range(position, position + 1)) for position in range(len(parted))]
    pieces = [each for part in parts for each in treatment(part.candidates, part.context).items()]
    assert dict(pieces) == whole
    assert all(whole[key] == value for key, value in pieces)
    # The safeguard for a StatefulSet's claims depends on the autoscalers that are about to be restored.
    [with_set] = [each for each in parts if each.candidates[-1].kind == "StatefulSet"]
    assert "HorizontalPodAutoscaler" in {each.kind for each in with_set.context}


def test_an_encrypted_object_is_left_to_its_owner_in_another_part() -> None:
    server = listing_server()
    owner = {"apiVersion": "shop.example/v1", "kind": "Cart", "name": "first", "uid": "uid-first", "controller": True}
    embedded = {"apiVersion": "v1", "kind": "Secret", "stringData": {"pin": "sesame"}}
    server.put("carts", "derived", spec=embedded)["metadata"]["ownerReferences"] = [owner]
    services = listed_services(server)
    backup, request = str(back_up(services).backup_id), ObjectRequest(namespace="shop", kind="carts.shop.example")
    selections = []
    for keys in (None, partial(keyring_from_bundles, services.secrets_reader)):
        with open_backup(services, CLUSTER, backup, load_keys=keys) as snapshot:
            selections.append(PartedSelection(snapshot, request).read(range(1)))
    planned, written = selections
    generated = GeneratedObjects((*written.candidates, *written.context))
    assert generated.skip_reason(written.candidates[-1]) == "managed by Cart/first"
    assert (written.sha256, len(written.candidates)) == (planned.sha256, len(planned.candidates))


def test_an_abridged_plan_lists_every_overwrite() -> None:
    scene = scene_with(stored_object("v1", "ConfigMap", "prices"))
    spec = scene.services.clusters.get(CLUSTER)
    plan = preview(scene.services, spec, scene.request(namespace="shop"), "preview", wait=lambda _: None)
    assert plan.objects
    item = plan.objects.items[-1]
    items = (item,) * 1_000 + (item.model_copy(update={"action": "overwrite"}),) * MAX_OBJECTS
    part = ObjectPart(start=0, end=len(items), count=len(items), sha256=plan.objects.contents_sha256)
    objects = plan.objects.model_copy(update={"items": items, "parts": (part,)})
    assert abridged(plan.model_copy(update={"objects": objects}), ())[2] == 1_000
