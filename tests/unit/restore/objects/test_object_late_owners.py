"""An owner that arrives late takes no volume with it, and a later pass respects what a user has done in between."""

from datetime import timedelta
from typing import Any

import pytest

from builders.live_cluster import Object, failure
from builders.object_restores import ObjectScene, scene_with, stored_object
from builders.single_backup import CLUSTER
from holdfast.adapters.transports.cluster_api import ApiResponse, Body, Method
from holdfast.models.restore import ChangeRequest

CLAIM = "PersistentVolumeClaim"
DATABASE = stored_object("shop.example/v1", "Database", "main", spec={"size": 1})
SUCCESSOR = stored_object("shop.example/v1", "Database", "main", metadata={"uid": "new"})
JOB = stored_object("batch/v1", "Job", "load", spec={"ttlSecondsAfterFinished": 0})
SERVICE = stored_object("v1", "Service", "web")


def owned(api_version: str, kind: str, name: str, owner: Object, **fields: object) -> Object:
    reference = {each: owner["metadata"][each] for each in ("name", "uid")} | {"controller": True}
    metadata = {"ownerReferences": [reference | {each: owner[each] for each in ("apiVersion", "kind")}]}
    return stored_object(api_version, kind, name, metadata=metadata) | fields


def owners(scene: ObjectScene, kind: str, name: str, namespace: str = "shop") -> list[str]:
    return [each["kind"] for each in scene.api.objects[kind, namespace, name]["metadata"].get("ownerReferences", ())]


def provision(scene: ObjectScene, policy: str = "Delete") -> None:
    scene.api.objects[CLAIM, "shop", "data"]["spec"] = {"volumeName": "disk"}
    scene.api.kinds["v1", "PersistentVolume"] = False
    volume = stored_object(
        "v1", "PersistentVolume", "disk", namespace="", spec={"persistentVolumeReclaimPolicy": policy}
    )
    scene.api.objects["PersistentVolume", "", "disk"] = volume


def failed_run(scene: ObjectScene, kind: str = "") -> ChangeRequest:
    """Run a restore that fails on the Service, and return the request that resumes it."""
    scene.api.admit = lambda found: failure(403, "denied") if found["kind"] == "Service" else None
    outcome = scene.restore(namespace="shop", kind=kind, ready_timeout_s=0)
    scene.api.admit = lambda _: None
    return ChangeRequest(cluster=CLUSTER, resume=outcome.run_id)


@pytest.mark.parametrize("kind", [CLAIM, "Secret"])
def test_a_resumed_run_leaves_free_what_a_user_has_freed(kind: str) -> None:
    scene = scene_with(DATABASE, owned("v1", kind, "data", DATABASE), SERVICE)
    resume = failed_run(scene)
    del scene.api.objects[kind, "shop", "data"]["metadata"]["ownerReferences"]
    assert (scene.execute(resume).status, owners(scene, kind, "data")) == ("succeeded", [])


@pytest.mark.parametrize(("is_resumed", "policy"), [(True, "Delete"), (False, "Delete"), (False, "Retain")])
def test_the_owner_of_a_disk_is_not_handed_to_a_successor(is_resumed: bool, policy: str) -> None:
    workload = owned("apps/v1", "StatefulSet", "db", DATABASE, spec={})
    scene = scene_with(DATABASE, workload, owned("v1", CLAIM, "data", workload), SERVICE)
    resume = failed_run(scene, "sts,pvc,svc")
    provision(scene, policy)
    scene.api.objects["Database", "shop", "main"] = SUCCESSOR
    outcome = scene.execute(resume) if is_resumed else scene.restore(namespace="shop", ready_timeout_s=0)
    assert owners(scene, "StatefulSet", "db") == (["Database"] if policy == "Retain" else [])
    assert ("pv/disk to Retain" in str(outcome.warnings)) is (policy == "Delete")


@pytest.mark.parametrize("stages", [("pvc",), ("pvc,cm",), ("pvc", "cm,job")])
def test_a_disk_does_not_come_to_depend_on_a_job_through_its_owner(stages: tuple[str, ...]) -> None:
    anchor = owned("v1", "ConfigMap", "anchor", JOB)
    scene = scene_with(JOB, anchor, owned("v1", CLAIM, "data", anchor))
    for kind in stages:
        scene.restore(namespace="shop", kind=kind, ready_timeout_s=0)
    provision(scene)
    scene.restore(namespace="shop", ready_timeout_s=0)
    assert len(owners(scene, CLAIM, "data") + owners(scene, "ConfigMap", "anchor")) == 1


@pytest.mark.parametrize("kind", [CLAIM, "ConfigMap"])
def test_a_disk_does_not_come_to_depend_on_a_distant_job(kind: str) -> None:
    top = owned("v1", "ConfigMap", "top", JOB)
    middle = owned("v1", "ConfigMap", "middle", top)
    anchor = owned("v1", "ConfigMap", "anchor", middle)
    scene = scene_with(JOB, top, middle, anchor, owned("v1", CLAIM, "data", anchor))
    first, second = ["pvc/data"], ["job/load", "cm/top", "cm/middle"]
    (second if kind == CLAIM else first).append("cm/anchor")
    for names in (first, second):
        scene.restore(namespace="shop", names=names, ready_timeout_s=0)
    provision(scene)
    scene.restore(namespace="shop", ready_timeout_s=0)
    assert owners(scene, "ConfigMap", "middle") + owners(scene, "ConfigMap", "top") == ["ConfigMap", "Job"]
    assert owners(scene, kind, "data" if kind == CLAIM else "anchor") == []


def test_the_data_of_a_copy_does_not_go_with_the_owner_of_the_original() -> None:
    namespace = stored_object("v1", "Namespace", "shop", namespace="")
    scene = scene_with(owned("v1", CLAIM, "data", namespace))
    outcome = scene.restore(into_namespace={"shop": "copy"})
    assert "Namespace/shop, which could delete it" in str(outcome.warnings)
    assert owners(scene, CLAIM, "data", "copy") == []


def test_a_copy_holds_external_dns_back_if_its_controller_is_left_out() -> None:
    spec = {"template": {"spec": {"containers": [{"image": "registry.example/external-dns:v1"}]}}}
    scene = scene_with(DATABASE, owned("apps/v1", "Deployment", "dns", DATABASE, spec=spec))
    plans = (scene.plan(into_namespace={"shop": "copy"}, exclude_kind=each) for each in ("", "database"))
    assert [each["Deployment/dns"].code for each in plans] == ["left_to_owner", "held_back"]


def test_an_edited_object_that_the_plan_could_not_read_is_not_reported_as_created() -> None:
    scene = scene_with(DATABASE)
    scene.restore(namespace="shop")
    scene.api.objects["Database", "shop", "main"]["spec"]["size"] = 2
    request, outages = scene.api.request, [failure(500, "conversion webhook for shop.example/v1, Kind=Database failed")]

    def convert(method: Method, path: str, body: Body | None = None) -> ApiResponse:
        return outages[0] if outages and "/databases" in path else request(method, path, body)

    scene.api.request = convert  # type: ignore[method-assign]
    outcome = scene.restore(namespace="shop", before_approval=outages.clear)
    assert scene.results(outcome)["Database/main"].result == "kept"


def test_a_run_advances_if_checking_one_kind_takes_longer_than_a_batch() -> None:
    spaces = [f"team-{number}" for number in range(15)]
    scene = scene_with(
        *(stored_object("v1", "Namespace", each, namespace="") for each in spaces),
        *(stored_object("v1", "Pod", "web", namespace=each, spec={"containers": []}) for each in spaces),
        stored_object("v1", "ServiceAccount", "web"),
    )
    request, reads = scene.api.request, iter(range(100))

    def slowly(method: Method, path: str, body: Body | None = None) -> ApiResponse:
        if "/serviceaccounts/default" in path:
            assert next(reads, None) is not None, "the run repeats its checks forever"
            scene.services.clock.advance(timedelta(seconds=5))
        return request(method, path, body)

    vars(scene.api).update(request=slowly, concurrency=8)
    assert scene.restore(all_namespaces=True, ready_timeout_s=0).status == "succeeded"


@pytest.mark.parametrize("kind", [CLAIM, "Secret"])
def test_an_object_with_several_owners_gets_none_until_it_can_have_all(kind: str) -> None:
    shared = owned("v1", kind, "data", DATABASE)
    (second,) = owned("v1", kind, "data", SERVICE)["metadata"]["ownerReferences"]
    shared["metadata"]["ownerReferences"].append(second | {"controller": False})
    scene = scene_with(DATABASE, SERVICE, shared)
    first_stage: dict[str, Any] = {"namespace": "shop", "exclude_kind": "database"}
    assert "Database/main" in str(scene.restore(**first_stage).warnings)
    assert (owners(scene, kind, "data"), scene.plan(**first_stage)[f"{kind}/data"].action) == ([], "keep")
    scene.restore(namespace="shop")
    assert owners(scene, kind, "data") == ["Database", "Service"]


def test_an_owner_that_is_replaced_during_the_run_leaves_no_stale_reference() -> None:
    scene = scene_with(DATABASE, *(owned("v1", CLAIM, name, DATABASE) for name in ("a", "b")))

    def replace_owner() -> None:
        if scene.api.writes[-1] == ("PATCH", CLAIM, "a"):
            scene.api.objects["Database", "shop", "main"] = SUCCESSOR

    scene.api.after_write = replace_owner
    scene.restore(namespace="shop", ready_timeout_s=0)
    assert [owners(scene, CLAIM, name) for name in ("a", "b")] == [["Database"], []]


@pytest.mark.parametrize(("policy", "action"), [("Delete", "blocked"), ("Retain", "create")])
@pytest.mark.parametrize("is_direct", [True, False])
def test_a_definition_does_not_let_the_garbage_collector_take_a_disk(policy: str, action: str, is_direct: bool) -> None:
    spec = {"group": "shop.example", "names": {"kind": "Database", "plural": "databases"}}
    name, workload = "databases.shop.example", owned("apps/v1", "StatefulSet", "db", DATABASE, spec={})
    claim = owned("v1", CLAIM, "data", DATABASE if is_direct else workload)
    definition = stored_object("apiextensions.k8s.io/v1", "CustomResourceDefinition", name, namespace="", spec=spec)
    scene = scene_with(definition, workload, claim)
    scene.api.objects |= {("StatefulSet", "shop", "db"): workload, (CLAIM, "shop", "data"): claim}
    provision(scene, policy)
    item = scene.plan(names=(f"crd/{name}",))[f"CustomResourceDefinition/{name}"]
    assert (item.action, "remove the owner Database/main" in item.reason) == (action, policy == "Delete")


@pytest.mark.parametrize(("policy", "action"), [("Delete", "blocked"), ("Retain", "overwrite")])
def test_the_claims_in_a_namespace_depend_on_its_owner(policy: str, action: str) -> None:
    org = stored_object("shop.example/v1", "Org", "acme", namespace="")
    tenant = owned("shop.example/v1", "Tenant", "team", org, spec={"size": 1})
    del tenant["metadata"]["namespace"]
    scene = scene_with(org, tenant, stored_object("v1", CLAIM, "data"))
    scene.restore(names=("tenant/team", "pvc/data"), namespace="shop", ready_timeout_s=0)
    provision(scene, policy)
    live = scene.api.objects["Tenant", "", "team"]
    references = owned("v1", "Namespace", "shop", live)["metadata"]["ownerReferences"]
    scene.api.objects["Namespace", "", "shop"]["metadata"]["ownerReferences"] = references
    scene.api.objects["Org", "", "acme"] = org | {"metadata": org["metadata"] | {"uid": "new"}}
    scene.restore(names=("tenant/team",))
    assert owners(scene, "Tenant", "team", "") == (["Org"] if policy == "Retain" else [])
    scene.api.objects["Tenant", "", "team"]["spec"] = {"size": 2}
    assert scene.plan(names=("tenant/team",), overwrite=True)["Tenant/team"].action == action


def test_a_claim_that_its_controller_has_adopted_can_still_be_freed() -> None:
    scene = scene_with(DATABASE, owned("v1", CLAIM, "data", DATABASE))
    for kind in ("pvc", "database"):
        scene.restore(namespace="shop", kind=kind, ready_timeout_s=0)
    adopted = owned("v1", CLAIM, "data", scene.api.objects["Database", "shop", "main"])
    scene.api.objects[CLAIM, "shop", "data"]["metadata"]["ownerReferences"] = adopted["metadata"]["ownerReferences"]
    assert scene.restore(namespace="shop", ready_timeout_s=0).status == "succeeded"
    del scene.api.objects[CLAIM, "shop", "data"]["metadata"]["ownerReferences"]
    assert scene.plan(namespace="shop")[f"{CLAIM}/data"].action == "keep"


@pytest.mark.parametrize(("phase", "action"), [("Running", "create"), ("Succeeded", "skip")])
def test_a_bare_pod_comes_back_with_the_data_that_it_owns(phase: str, action: str) -> None:
    spec = {"volumes": [{"name": "scratch", "ephemeral": {}}]}
    pod = stored_object("v1", "Pod", "driver", spec=spec, status={"phase": phase})
    names = (("ConfigMap", "settings"), (CLAIM, "data"), (CLAIM, "driver-scratch"))
    plan = scene_with(pod, *(owned("v1", kind, name, pod) for kind, name in names)).plan(namespace="shop")
    assert [plan[f"{kind}/{name}"].action for kind, name in names] == [action, action, "skip"]
