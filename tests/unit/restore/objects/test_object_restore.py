"""Object restores, from the request to the final comparison, against an in-memory API server."""

import hashlib
import io
import json
import tarfile
from copy import deepcopy
from typing import Any

import pytest

from builders.bolt_writer import varint
from builders.live_cluster import Object, failure
from builders.object_restores import ObjectScene, outcomes, sample_scene, scene_with, stored_object
from builders.restore_machine import Killed
from builders.single_backup import CLUSTER, rewrite_manifest
from builders.stored_objects import DATA
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.transports.cluster_api import ApiResponse
from holdfast.common.naming import bundle_key
from holdfast.errors import HoldfastError, RefusedError, TransientError
from holdfast.fleet.registry.unfinished import refuse_unfinished
from holdfast.models.restore import ChangeRequest, ChangeRun
from holdfast.models.run import Outcome
from holdfast.restore.approvals.approval import approve, decline
from holdfast.restore.objects.selection import MAX_OBJECTS
from holdfast.restore.objects.steps import MAX_BATCH_TIME
from holdfast.restore.records.run_state import load_plan
from holdfast.restore.started import preview
from holdfast.runs.services import Services

PASSWORD = "c3dvcmRmaXNo"
SECRET = stored_object("v1", "Secret", "login", data={"password": PASSWORD})
COUPON = stored_object("shop.example/v1", "Coupon", "spring", spec={"percent": 10})
DEFINITION = stored_object("apiextensions.k8s.io/v1", "CustomResourceDefinition", "coupons.shop.example", namespace="")


def config_map(name: str, **fields: Any) -> Object:
    defaults: dict[str, Any] = {"data": {"color": "red"}}
    return stored_object("v1", "ConfigMap", name, **(defaults | fields))


def code(outcome: Outcome) -> str:
    return outcome.error.code if outcome.error else ""


def add(scene: ObjectScene, found: Object) -> Object:
    key = found["kind"], found["metadata"].get("namespace", ""), found["metadata"]["name"]
    scene.api.objects[key] = deepcopy(found)
    return scene.api.objects[key]


def everything_recorded(scene: ObjectScene) -> str:
    bucket = scene.services.bucket
    files = [bucket.read(each.key).decode() for each in bucket.list(f"{CLUSTER}/runs/")]
    return "".join((*files, repr(vars(scene.services.notifier)), repr(scene.services.runs.list(CLUSTER, 10))))


def test_a_deleted_namespace_is_restored_in_order_and_nothing_else_changes() -> None:
    scene = sample_scene()
    assert not any(each.writes or each.fields for each in scene.plan(namespace="harbour").values())
    scene.api.delete_namespace("ferry")
    outcome = scene.restore(namespace="ferry")
    assert (outcome.job, outcome.status, outcome.warnings) == ("restore-objects", "succeeded", ())
    kinds = ["Namespace", "Secret", "ConfigMap", "Service", "ReplicaSet", "Deployment", "Mooring"]
    assert [kind for method, kind, _ in scene.api.writes if method == "POST"] == kinds
    assert {name for _, _, name in scene.api.writes} <= {key[2] for key in scene.api.objects if "ferry" in key}
    assert code(scene.restore(namespace="ferry")) == "nothing_to_restore"


def test_nothing_is_written_before_another_person_approves() -> None:
    scene = scene_with(SECRET)
    scene.services.four_eyes = True
    anna, ben = (f"arn:aws:sts::123456789012:assumed-role/platform/{name}" for name in ("anna", "ben"))
    request = scene.request(namespace="shop").model_copy(update={"requested_by": anna})
    declined = scene.execute(request, lambda services, run: decline(services, CLUSTER, run.run_id, declined_by=ben))
    assert code(declined) == "approval_declined"

    def approve_as_both(services: Services, run: ChangeRun) -> None:
        digest = load_plan(services, run).digest
        with pytest.raises(RefusedError, match="approval_own_request"):
            approve(services, CLUSTER, run.run_id, approved_by=anna, confirmation=CLUSTER, digest=digest)
        assert scene.api.writes == []
        approve(services, CLUSTER, run.run_id, approved_by=ben, confirmation=CLUSTER, digest=digest)

    assert scene.execute(request, approve_as_both).status == "succeeded"
    assert scene.api.writes == [("POST", "Secret", "login")]


def test_existing_objects_change_only_with_overwrite() -> None:
    scene = scene_with(*map(config_map, ("missing", "unchanged", "different", "newer")))
    add(scene, config_map("unchanged"))
    add(scene, config_map("different", data={"size": "L"}, metadata={"finalizers": ["shop.example/keep"]}))
    add(scene, config_map("newer", data={"color": "blue"}, metadata={"uid": "another"}))
    plan = scene.plan(namespace="shop", kind="cm")
    assert all(each.state == each.name for each in plan.values() if each.kind == "ConfigMap")
    assert plan["ConfigMap/different"].fields == ("data.size", "data.color")
    assert "ConfigMap/newer" in scene.restore(namespace="shop").warnings[0]
    assert scene.api.writes == [("POST", "ConfigMap", "missing")]
    assert scene.restore(namespace="shop", overwrite=True).status == "succeeded"
    assert [name for _, _, name in scene.api.writes] == ["missing", "different", "newer"]
    reverted = scene.api.objects["ConfigMap", "shop", "different"]
    assert (reverted["data"], reverted["metadata"]["finalizers"]) == ({"color": "red"}, ["shop.example/keep"])


@pytest.mark.parametrize("existed", [True, False])
def test_what_was_written_after_the_plan_is_not_overwritten(existed: bool) -> None:
    scene = scene_with(config_map("a"))
    if existed:
        add(scene, config_map("a", data={}))
    edited = config_map("a", data={"color": "green"}, metadata={"resourceVersion": "2"})
    outcome = scene.restore(namespace="shop", overwrite=True, before_approval=lambda: add(scene, edited))
    assert (scene.results(outcome)["ConfigMap/a"].code, scene.api.writes) == ("object_changed", [])


def test_a_backup_that_is_replaced_after_the_plan_is_not_restored() -> None:
    scene, other = scene_with(config_map("a")), scene_with(config_map("a", data={"color": "tan"}))
    scene.services.signing = Signing(None)  # as in the function that writes the objects

    def replace_backup() -> None:
        for each in other.services.bucket.list(f"{CLUSTER}/{other.backup}/"):
            scene.services.bucket.put(each.key, other.services.bucket.read(each.key))

    assert code(scene.restore(namespace="shop", before_approval=replace_backup)) == "plan_changed"
    assert scene.api.writes == []


def test_owner_references_get_new_uids_and_controllers_recreate_objects_without_data() -> None:
    def owned_by(name: str) -> Object:
        owner = {"apiVersion": "shop.example/v1", "kind": "Coupon", "name": name, "uid": "old", "controller": True}
        return {"ownerReferences": [owner], "finalizers": ["shop.example/keep", "foregroundDeletion"]}

    scene = scene_with(
        COUPON,
        config_map("code", metadata=owned_by("spring")),
        stored_object("apps/v1", "Deployment", "managed", metadata=owned_by("spring")),
        stored_object("apps/v1", "Deployment", "orphan", metadata=owned_by("winter")),
    )
    outcome = scene.restore(namespace="shop")
    live = {name: each["metadata"] for (_, _, name), each in scene.api.objects.items()}
    assert [each["uid"] for each in live["code"]["ownerReferences"]] == [live["spring"]["uid"]]
    assert live["code"]["finalizers"] == ["shop.example/keep"]
    assert "managed" not in live
    assert "ownerReferences" not in live["orphan"]
    assert all(word in str(outcome.warnings) for word in ("Coupon/winter", "shop.example/keep"))


@pytest.mark.parametrize(
    ("policy", "claimed_by", "result"),
    [
        ("Retain", "orders", "rebound"),
        ("Retain", None, "created"),
        ("Retain", "another", "lost"),
        ("Delete", "orders", "lost"),
        ("Delete", None, "lost"),
    ],
)
def test_a_claim_gets_its_volume_back_unless_the_disk_is_gone(policy: str, claimed_by: str | None, result: str) -> None:
    spec = {"persistentVolumeReclaimPolicy": policy, "claimRef": {"namespace": "shop", "name": "orders", "uid": "old"}}
    volume = stored_object("v1", "PersistentVolume", "disk", namespace="", spec=spec)
    scene = scene_with(volume, stored_object("v1", "PersistentVolumeClaim", "orders", spec={"volumeName": "disk"}))
    if claimed_by:
        add(scene, volume)["spec"]["claimRef"]["name"] = claimed_by
    outcome = scene.restore(names=("pvc/orders",))
    assert outcomes(scene.services, outcome)["PersistentVolume/disk"] == result
    claim = scene.api.objects["PersistentVolumeClaim", "shop", "orders"]
    assert (
        ("volumeName" not in claim["spec"]) == ("PersistentVolume/disk" in str(outcome.warnings)) == (result == "lost")
    )
    if result != "lost":
        assert "uid" not in scene.api.objects["PersistentVolume", "", "disk"]["spec"]["claimRef"]


@pytest.mark.parametrize(
    ("rejection", "cause"),
    [
        (failure(403, 'secrets "login" is forbidden: exceeded quota: ration, requested: secrets=1'), "ration"),
        (failure(400, f'admission webhook "gate.example" denied the request: {PASSWORD} is weak'), "gate.example"),
        (failure(500, 'Internal error occurred: failed calling webhook "gate.example": EOF'), "gate.example"),
        (failure(422, PASSWORD, details={"causes": [{"field": "data[password]", "message": PASSWORD}]}), "data[pass"),
        (failure(400, f"cannot parse {PASSWORD}"), "400"),
    ],
)
def test_a_rejection_is_reported_without_contents_and_the_rest_continues(rejection: ApiResponse, cause: str) -> None:
    scene = scene_with(SECRET, config_map("a"))
    scene.api.admit = lambda found: rejection if found["kind"] == "Secret" else None
    assert [each.dry_run for each in scene.plan(namespace="shop").values()] == ["", "rejected", "passed"]
    outcome = scene.restore(namespace="shop")
    assert code(outcome) == "objects_not_restored"
    assert cause in scene.results(outcome)["Secret/login"].reason
    assert PASSWORD not in everything_recorded(scene)
    refuse_unfinished(scene.services, CLUSTER)

    scene.api.admit = lambda _: None
    resumed = scene.execute(ChangeRequest(cluster=CLUSTER, resume=outcome.run_id))
    assert (resumed.status, resumed.warnings) == ("succeeded", ())
    assert [name for _, _, name in scene.api.writes] == ["a", "login"]


def test_a_custom_resource_needs_its_definition_and_waits_until_that_is_served() -> None:
    scene = scene_with(DEFINITION, COUPON, config_map("a"))
    del scene.api.kinds["shop.example/v1", "Coupon"]
    results = scene.results(scene.restore(namespace="shop", no_dependencies=True))
    assert (results["ConfigMap/a"].result, results["Coupon/spring"].code) == ("created", "object_version_unserved")
    scene.on_wait = lambda: scene.api.kinds.update({("shop.example/v1", "Coupon"): True})
    assert scene.restore(namespace="shop").status == "succeeded"
    assert [name for _, _, name in scene.api.writes] == ["a", "coupons.shop.example", "spring"]


def test_a_removed_api_version_is_converted_or_named() -> None:
    scene = scene_with(
        stored_object("batch/v1beta1", "CronJob", "a"),
        stored_object("autoscaling/v2beta1", "HorizontalPodAutoscaler", "b"),
    )
    scene.api.kinds = {("v1", "Namespace"): False, ("batch/v1", "CronJob"): True}
    results = scene.results(scene.restore(namespace="shop"))
    assert scene.api.objects["CronJob", "shop", "a"]["apiVersion"] == "batch/v1"
    assert "autoscaling/v2beta1" in results["HorizontalPodAutoscaler/b"].reason


def test_a_kind_that_is_stored_as_beta_is_restored_as_stable_unless_it_has_finished() -> None:
    done = {"conditions": [{"type": "Succeeded", "status": "True"}]}
    scene = scene_with(
        stored_object("certificates.k8s.io/v1beta1", "PodCertificateRequest", "a"),
        stored_object("storagemigration.k8s.io/v1beta1", "StorageVersionMigration", "b", status=done),
    )
    scene.api.kinds = {
        ("v1", "Namespace"): False,
        ("certificates.k8s.io/v1", "PodCertificateRequest"): True,
        ("storagemigration.k8s.io/v1", "StorageVersionMigration"): True,
    }
    results = scene.results(scene.restore(namespace="shop"))
    assert scene.api.objects["PodCertificateRequest", "shop", "a"]["apiVersion"] == "certificates.k8s.io/v1"
    assert "already finished" in results["StorageVersionMigration/b"].reason


@pytest.mark.parametrize("error", [Killed(), TransientError("kubernetes_unreachable", "connection reset")])
def test_a_write_whose_response_is_lost_is_not_repeated(error: BaseException) -> None:
    scene = scene_with(*map(config_map, "abc"))
    add(scene, config_map("c", data={}))

    def lose_response() -> None:
        raise error

    scene.api.after_write = lose_response
    outcome = scene.restore(namespace="shop", overwrite=True)
    assert list(outcomes(scene.services, outcome).values()) == ["unchanged", "created", "created", "overwritten"]
    assert [name for _, _, name in scene.api.writes] == ["a", "b", "c"]


@pytest.mark.parametrize("resume", [True, False])
def test_a_run_that_lost_the_api_server_can_be_resumed_or_repeated(resume: bool) -> None:
    scene = scene_with(*map(config_map, "abc"))
    scene.api.admit = lambda _: failure(503, "shutting down") if scene.api.writes else None
    outcome = scene.restore(namespace="shop")
    assert outcome.error
    assert outcome.error.code == "kubernetes_unreachable"
    assert outcome.error.hint.endswith(f"holdfast object restore {CLUSTER} {scene.backup} -n shop")
    scene.api.admit = lambda _: None
    again = ChangeRequest(cluster=CLUSTER, resume=outcome.run_id) if resume else scene.request(namespace="shop")
    assert scene.execute(again).status == "succeeded"
    assert [name for _, _, name in scene.api.writes] == ["a", "b", "c"]


def test_a_long_restore_is_split_over_function_calls() -> None:
    scene = scene_with(*(config_map(f"c{number}") for number in range(120)))
    scene.api.after_write = lambda: scene.services.clock.advance(MAX_BATCH_TIME / 50)
    progress: list[int] = []
    scene.on_wait = lambda: progress.append(len(scene.api.writes))
    assert scene.restore(namespace="shop").status == "succeeded"
    assert (progress, len(scene.api.writes)) == ([50, 100], 120)


def test_the_final_comparison_reports_what_the_cluster_changed_or_deleted() -> None:
    scene = scene_with(*map(config_map, "ab"))

    def controller() -> None:
        scene.api.objects["ConfigMap", "shop", "a"]["data"] = {"color": "blue"}
        scene.api.objects.pop(("ConfigMap", "shop", "b"), None)

    scene.api.after_write = controller
    results = scene.results(scene.restore(namespace="shop"))
    assert "data.color" in results["ConfigMap/a"].reason
    assert results["ConfigMap/b"].result == "failed"


def test_a_terminating_namespace_is_refused_until_it_is_gone_and_then_warned_about() -> None:
    scene = sample_scene()
    refusal = scene.restore(namespace="old-jetty").error
    assert refusal
    assert refusal.code == "namespace_terminating"
    assert refusal.hint.endswith("kubectl wait --for=delete namespace/old-jetty\nNothing was changed.")
    scene.api.delete_namespace("old-jetty")
    outcome = scene.restore(namespace="old-jetty")
    assert outcome.status == "succeeded"
    assert any("old-jetty" in each for each in outcome.warnings)
    assert "deletionTimestamp" not in json.dumps(
        [each for key, each in scene.api.objects.items() if "old-jetty" in key]
    )


def test_one_name_in_a_hundred_namespaces_needs_its_namespace() -> None:
    scene = scene_with(config_map("a"), *(config_map("a", namespace=f"n{number}") for number in range(99)))
    assert code(scene.restore(names=("cm/a",))) == "object_ambiguous"
    assert code(scene.restore(names=("cm/b",))) == code(scene.restore(namespace="typo")) == "object_unknown"
    scene.api.delete_namespace("shop")
    scene.restore(names=("cm/a",), namespace="shop")
    assert [name for _, _, name in scene.api.writes] == ["shop", "a"]


def test_too_many_objects_are_refused_but_a_smaller_selection_is_not() -> None:
    scene = scene_with(SECRET, values={f"/registry/pods/shop/p{number}": b"x" for number in range(MAX_OBJECTS)})
    with pytest.raises(HoldfastError, match="too_many_objects"):
        scene.plan(into_namespace={"shop": "copy"})
    assert scene.plan(namespace="shop", kind="secret")["Secret/login"].action == "create"


def protobuf(api_version: str, kind: str, name: str, content: bytes) -> bytes:
    def field(number: int, data: bytes) -> bytes:
        return varint(number << 3 | 2) + varint(len(data)) + data

    metadata = field(1, name.encode()) + field(3, b"shop") + field(5, b"old-uid")
    type_meta = field(1, api_version.encode()) + field(2, kind.encode())
    return b"k8s\0" + field(1, type_meta) + field(2, field(1, metadata) + content)


def test_damaged_values_and_unknown_fields_are_left_out_and_unknown_kinds_are_sent_as_stored() -> None:
    field_15 = b"\x78\x07"
    values = {
        "/registry/configmaps/shop/cut": b"k8s\0\x0a\x7f",
        "/registry/configmaps/shop/text": b"not an object",
        "/registry/configmaps/shop/moved": json.dumps(config_map("moved", namespace="default")).encode(),
        "/registry/configmaps/shop/future": protobuf("v1", "ConfigMap", "future", field_15),
        "/registry/gadgets/shop/new": protobuf("gadgets.example/v1", "Gadget", "new", field_15),
    }
    scene = scene_with(config_map("a"), config_map("odd", metadata={"ownerReferences": [1]}), values=values)
    scene.api.kinds["gadgets.example/v1", "Gadget"] = True
    results = scene.results(scene.restore(namespace="shop")).values()
    damaged = dict.fromkeys(("cut", "text", "moved", "odd"), "object_damaged")
    assert {each.name: each.code for each in results if each.code} == damaged | {"future": "object_fields_unknown"}
    assert scene.api.objects["Gadget", "shop", "new"]["15"] == 7
    assert scene.plan(names=("gadget/new",), overwrite=True)["Gadget/new"].code == "object_kind_unknown"
    assert scene.restore(names=("cm/future",), allow_unknown_fields=True).status == "succeeded"
    assert "15" not in scene.api.objects["ConfigMap", "shop", "future"]


def add_bundle(scene: ObjectScene, config: bytes) -> None:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as archive:
        member = tarfile.TarInfo("etc/kubernetes/encryption.yaml")
        member.size = len(config)
        archive.addfile(member, io.BytesIO(config))
    key, data = bundle_key(CLUSTER, scene.backup, "n1"), packed.getvalue()
    scene.services.secrets.put(key, data)
    bundle = {"node": "n1", "key": key, "size": len(data), "compression": "gzip", "files": 1}
    rewrite_manifest(
        scene.services, scene.backup, bundles=[bundle | {"object_sha256": hashlib.sha256(data).hexdigest()}]
    )
    scene.allow = ("backup_not_verified",)  # the verification report is for the previous manifest


def test_encrypted_objects_need_decrypt_and_a_key_in_the_bundle() -> None:
    scene = sample_scene(DATA / "kubeadm-134-d.db.zst")
    secret = scene.api.objects["Secret", "harbour", "clerk-login"]
    scene.api.delete_namespace("harbour")
    assert scene.plan(namespace="harbour", decrypt=True)["Secret/clerk-login"].code == "object_key_missing"
    add_bundle(scene, b"no keys")
    results = scene.results(scene.restore(namespace="harbour", kind="secret", decrypt=True))
    assert results["Secret/clerk-login"].code == "object_key_missing"

    add_bundle(scene, (DATA / "kubeadm-134-d.encryption.yaml").read_bytes())
    assert scene.plan(namespace="harbour")["Secret/clerk-login"].code == "object_encrypted"
    error = scene.restore(namespace="harbour").error
    assert error is not None
    assert "-n harbour --decrypt" in error.hint
    outcome = scene.restore(namespace="harbour", decrypt=True)
    assert outcome.status == "succeeded", outcome.error
    assert scene.api.objects["Secret", "harbour", "clerk-login"]["data"] == secret["data"]
    assert scene.api.objects["Mooring", "harbour", "east-1"]["spec"]
    assert not any(value in everything_recorded(scene) for value in secret["data"].values())


def test_the_plan_warns_that_it_cannot_find_the_volume_of_an_encrypted_claim() -> None:
    encrypted = {"/registry/persistentvolumeclaims/shop/data": b"k8s:enc:aescbc:v1:key1:x"}
    scene = scene_with(stored_object("v1", "PersistentVolumeClaim", "data"), values=encrypted)
    add_bundle(scene, b"")
    request = scene.request(namespace="shop", decrypt=True)
    plan = preview(scene.services, scene.services.clusters.get(CLUSTER), request, "preview", wait=lambda _: None)
    assert "volume_unchecked" in [each.code for each in plan.findings]


def test_an_encrypted_default_service_account_is_not_mistaken_for_an_empty_one() -> None:
    scene = scene_with(values={"/registry/serviceaccounts/shop/default": b"k8s:enc:aescbc:v1:key1:x"})
    assert scene.plan(namespace="shop")["ServiceAccount/default"].code == "object_key_missing"


def test_a_missing_node_is_not_said_to_be_present() -> None:
    node = json.dumps(stored_object("v1", "Node", "w9", namespace="")).encode()
    error = scene_with(values={"/registry/minions/w9": node}).restore(names=["node/w9"]).error
    assert error
    assert (error.code, "Node/w9" in error.message) == ("nothing_to_restore", True)
