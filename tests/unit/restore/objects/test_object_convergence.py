"""An object restore works in rounds, writes gates last, and completes what an earlier run left undone."""

from datetime import timedelta
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.listed_cluster import back_up, listed_services, listing_server
from builders.live_cluster import MemoryApiServer, Object, failure
from builders.machine import BackupMachine
from builders.object_restores import ObjectScene, scene_with, stored_object
from builders.restore_machine import Stopped
from builders.single_backup import CLUSTER
from holdfast.adapters.transports.cluster_api import ApiResponse, Body, Method
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.models.restore import ChangeRequest
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.completion import missing_owners, untrimming_patch, with_marks
from holdfast.objects.rules.field_managers import creating_manager
from holdfast.objects.rules.rounds import OTHER_OBJECTS, BackEnd, gate_awaits

WEBHOOK_DOWN = failure(500, 'Internal error occurred: failed calling webhook "gate.example": EOF')
CONVERSION_DOWN = failure(500, "conversion webhook for shop.example/v1, Kind=Coupon failed: EOF")
COUPON = stored_object("shop.example/v1", "Coupon", "spring")
OWNER = {"apiVersion": "shop.example/v1", "kind": "Coupon", "name": "spring", "uid": "old-spring", "controller": True}
OWNED = {"ownerReferences": [OWNER]}
DEFAULT = "storageclass.kubernetes.io/is-default-class"


def created(scene: ObjectScene) -> list[str]:
    return [kind for method, kind, _ in scene.api.writes if method == "POST"]


def owners(scene: ObjectScene, kind: str, name: str, namespace: str = "shop") -> list[str]:
    return [each["kind"] for each in scene.api.objects[kind, namespace, name]["metadata"].get("ownerReferences", ())]


def reject(scene: ObjectScene, kind: str, response: ApiResponse, polls: int) -> None:
    """Reject a kind until the run has waited this often."""
    waits: list[None] = []
    scene.on_wait = lambda: waits.append(None)
    scene.api.admit = lambda found: response if found["kind"] == kind and len(waits) < polls else None


def test_what_needs_a_postponed_object_waits_for_it_and_a_quota_comes_last() -> None:
    scene = scene_with(
        COUPON,
        stored_object("v1", "Secret", "code", metadata=OWNED),
        stored_object("v1", "PersistentVolumeClaim", "data-db-0"),
        stored_object("apps/v1", "StatefulSet", "db", spec={"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}),
        stored_object("v1", "Service", "db"),
        stored_object("v1", "ResourceQuota", "ration"),
    )
    reject(scene, "PersistentVolumeClaim", WEBHOOK_DOWN, polls=3)
    outcome = scene.restore(namespace="shop")
    assert outcome.status == "succeeded", outcome.error
    assert created(scene) == ["Secret", "Service", "PersistentVolumeClaim", "StatefulSet", "Coupon", "ResourceQuota"]
    assert scene.api.writes[-2:] == [("PATCH", "Secret", "code"), ("POST", "ResourceQuota", "ration")]


@pytest.mark.parametrize("resume", [True, False])
def test_a_conversion_webhook_that_stays_down_is_named_and_holds_up_only_its_kind(resume: bool) -> None:
    scene = scene_with(
        COUPON, *(stored_object("v1", "Secret", name, metadata=OWNED if name == "a" else {}) for name in "ab")
    )
    request, is_down = scene.api.request, True

    def convert(method: Method, path: str, body: Body | None = None) -> ApiResponse:
        return CONVERSION_DOWN if is_down and "/coupons" in path else request(method, path, body)

    scene.api.request = convert  # type: ignore[method-assign]
    first = scene.restore(namespace="shop")
    assert first.error
    assert first.error.code == "objects_not_restored"
    assert first.error.message == (
        "restored 1 of 3 objects; failed: Coupon/spring (waits for the conversion webhook of Coupon.shop.example), "
        "Secret/a (without its owners and field managers: waits for Coupon/spring)"
    )
    is_down = False
    again = scene.execute(
        ChangeRequest(cluster=CLUSTER, resume=first.run_id) if resume else scene.request(namespace="shop")
    )
    assert (again.status, again.warnings, owners(scene, "Secret", "a")) == ("succeeded", (), ["Coupon"])


def test_a_resumed_run_waits_again_and_still_writes_a_quota_last() -> None:
    def stop() -> None:
        raise Stopped

    scene = scene_with(COUPON, stored_object("v1", "ResourceQuota", "ration"))
    reject(scene, "Coupon", WEBHOOK_DOWN, polls=1)
    scene.on_wait = stop
    stopped = scene.restore(namespace="shop")
    scene.services.clock.advance(timedelta(hours=1))
    reject(scene, "Coupon", WEBHOOK_DOWN, polls=3)
    outcome = scene.execute(ChangeRequest(cluster=CLUSTER, resume=stopped.run_id))
    assert (outcome.status, created(scene)) == ("succeeded", ["Coupon", "ResourceQuota"])


def test_a_completed_restore_ends_only_the_failures_of_object_restores() -> None:
    scene = scene_with(COUPON)
    services = scene.services
    services.clock.advance(timedelta(hours=1))
    services.member.snapshot_file = b"junk"
    BackupMachine(services).execute(CLUSTER, services.clock())
    reject(scene, "Coupon", failure(403, "denied"), polls=99)
    assert scene.restore(namespace="shop").status == "failed"
    reject(scene, "Coupon", failure(403, "denied"), polls=0)
    scene.restore(namespace="shop")
    status = holdfast("status", services=services).stdout
    assert ("backup_failed" in status, "change_failed" in status) == (True, False)


def test_a_webhook_whose_back_end_never_starts_is_not_written() -> None:
    hook = {"clientConfig": {"service": {"namespace": "shop", "name": "gate"}}}
    scene = scene_with(
        stored_object("apps/v1", "Deployment", "gate", status={"availableReplicas": 1}),
        stored_object(
            "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", "gate", namespace="", webhooks=[hook]
        ),
    )
    scene.api.statuses.clear()
    outcome = scene.restore(names=("ns/shop", "validatingwebhookconfiguration/gate"), ready_timeout_s=90)
    assert outcome.error
    assert "Configuration/gate (waits for its back end Deployment/gate in shop)" in outcome.error.message
    assert created(scene) == ["Deployment"]


@pytest.mark.parametrize(
    ("has_started", "waited_s", "others_wait", "awaited"),
    [
        (None, 0, False, ""),
        (None, 299, True, OTHER_OBJECTS),
        (None, 300, True, ""),
        (True, 59, False, "its back end a"),
        (True, 60, True, ""),
        (False, 300, False, "its back end a"),
    ],
)
def test_when_a_gate_is_written(has_started: bool | None, waited_s: int, others_wait: bool, awaited: str) -> None:
    unready = [] if has_started is None else [BackEnd("a", has_started)]
    assert gate_awaits(unready, waited_s, 300, others_wait=others_wait) == awaited


def test_a_later_stage_links_owners_but_leaves_a_claim_free_that_a_user_has_freed() -> None:
    claims = (stored_object("v1", "PersistentVolumeClaim", name, metadata=OWNED) for name in ("kept", "freed"))
    scene = scene_with(COUPON, *claims)
    assert "Coupon/spring, which is gone" in str(scene.restore(namespace="shop", kind="pvc").warnings)
    assert scene.plan(namespace="shop", kind="pvc")["PersistentVolumeClaim/kept"].action == "keep"
    assert scene.plan(namespace="shop")["PersistentVolumeClaim/kept"].lacks == ("owners",)
    assert scene.restore(namespace="shop").status == "succeeded"
    assert [owners(scene, "PersistentVolumeClaim", name) for name in ("kept", "freed")] == [["Coupon"]] * 2
    del scene.api.objects["PersistentVolumeClaim", "shop", "freed"]["metadata"]["ownerReferences"]
    assert not any(each.writes for each in scene.plan(namespace="shop").values())


def test_the_plan_sees_which_owners_an_encrypted_object_lacks() -> None:
    key, secret = ParsedKey("secrets", "shop", "code"), stored_object("v1", "Secret", "code")
    live = with_marks(secret, Candidate(key, "Secret", owners=(OWNER,), encryption="aescbc:key"))
    assert [each["name"] for each in missing_owners(Candidate(key, "Secret", encryption="aescbc:key"), live)] == [
        "spring"
    ]


@pytest.mark.parametrize(("edit", "marker"), [({}, "true"), ({DEFAULT: "false"}, "false")])
def test_a_class_that_came_as_a_dependency_becomes_the_default_unless_it_was_edited(edit: Object, marker: str) -> None:
    scene = scene_with(
        stored_object("v1", "PersistentVolumeClaim", "data", spec={"storageClassName": "fast"}),
        stored_object(
            "storage.k8s.io/v1", "StorageClass", "fast", namespace="", metadata={"annotations": {DEFAULT: "true"}}
        ),
    )
    scene.restore(namespace="shop")
    scene.api.objects["StorageClass", "", "fast"]["metadata"]["annotations"] |= edit
    scene.restore(all_namespaces=True, whole_cluster=True)
    annotations = scene.api.objects["StorageClass", "", "fast"]["metadata"]["annotations"]
    assert (annotations[DEFAULT], "holdfast/trimmed" in annotations) == (marker, bool(edit))


def test_each_stage_adds_its_subjects_to_a_binding_until_someone_edits_them() -> None:
    def binding(*names: str, is_trimmed: bool = True) -> Candidate:
        subjects = [{"kind": "ServiceAccount", "namespace": each, "name": "agent"} for each in names]
        manifest = stored_object("rbac.authorization.k8s.io/v1", "ClusterRoleBinding", "agents", subjects=subjects)
        details: dict[str, Any] = {"needed_by": "grants", "is_trimmed": True} if is_trimmed else {}
        return Candidate(ParsedKey("clusterrolebindings", "", "agents"), "", manifest=manifest, **details)

    first, whole = with_marks(binding("a").manifest, binding("a")), binding("a", "b", "c", is_trimmed=False)
    assert untrimming_patch(binding("a"), first) is None
    second = first | (untrimming_patch(binding("b"), first) or {})
    assert sorted(each["namespace"] for each in second["subjects"]) == ["a", "b"]
    last = untrimming_patch(whole, second) or {}
    assert (last["subjects"], last["metadata"]["annotations"]) == (
        whole.manifest["subjects"],
        {"holdfast/trimmed": None},
    )
    assert untrimming_patch(whole, second | {"subjects": second["subjects"][:1]}) is None


def test_a_namespace_with_a_controller_is_restored_for_its_contents() -> None:
    tenant = {"ownerReferences": [OWNER | {"kind": "Tenant", "name": "retail"}]}
    scene = scene_with(
        stored_object("shop.example/v1", "Tenant", "retail", namespace=""),
        stored_object("v1", "Namespace", "shop", namespace="", metadata=tenant),
        stored_object("v1", "ConfigMap", "settings"),
    )
    scene.api.delete_namespace("shop")
    assert scene.restore(all_namespaces=True, whole_cluster=True).status == "succeeded"
    assert (created(scene), owners(scene, "Namespace", "shop", "")) == (
        ["Namespace", "ConfigMap", "Tenant"],
        ["Tenant"],
    )


def test_what_is_decided_after_decryption_is_named() -> None:
    server = listing_server()
    server.put("secrets", "theirs", data={"pin": "MQ=="})["metadata"]["labels"] = {"eks.amazonaws.com/component": "a"}
    live = [
        stored_object("v1", "Secret", name, data={"pin": pin}) for name, pin in (("same", "MQ=="), ("other", "Mg=="))
    ]
    for each in live:
        server.put("secrets", each["metadata"]["name"], data={"pin": "MQ=="})
    services = listed_services(server)
    backup = str(back_up(services).backup_id)
    services.api_server = api = MemoryApiServer([stored_object("v1", "Namespace", "shop", namespace=""), *live])
    scene = ObjectScene(services, api, backup)
    outcome = scene.restore(all_namespaces=True, kind="secret", decrypt=True)
    assert outcome.warnings[-2:] == (
        "left out after decryption: Secret/theirs (managed by EKS)",
        "not overwritten: Secret/other (differs from the backup)",
    )
    assert scene.results(outcome)["Secret/same"].result == "unchanged"
    assert (
        "Secret/theirs" in holdfast("restore", "status", outcome.run_id, "--cluster", CLUSTER, services=services).stdout
    )


@pytest.mark.parametrize(
    ("entries", "manager"),
    [
        ([("helm", "Update", None), ("operator", "Update", "status")], "helm"),
        ([("helm", "Apply", None)], "holdfast"),
        ([("helm", "Update", None), ("kubectl", "Update", "scale")], "holdfast"),
    ],
)
def test_only_an_object_with_one_updating_manager_is_created_in_its_name(entries: list[Any], manager: str) -> None:
    fields = [dict(zip(("manager", "operation", "subresource"), each, strict=True)) for each in entries]
    assert creating_manager({"metadata": {"managedFields": fields}}) == manager


def test_objects_in_a_missing_namespace_get_a_sample_of_dry_runs() -> None:
    scene = scene_with(*(stored_object("v1", "ConfigMap", f"c{number}") for number in range(102)))

    def deferred() -> int:
        return sum(each.dry_run == "deferred" for each in scene.plan(namespace="shop").values())

    assert deferred() == 0
    scene.api.delete_namespace("shop")
    assert deferred() == 2


def test_a_release_is_looked_for_in_its_own_namespace() -> None:
    release = {"meta.helm.sh/release-name": "metrics", "meta.helm.sh/release-namespace": "default"}
    scene = scene_with(
        stored_object("v1", "ConfigMap", "dashboard", metadata={"annotations": release}),
        stored_object("v1", "Secret", "sh.helm.release.v1.metrics.v1", namespace="default"),
    )
    assert scene.restore(namespace="shop,default").warnings == ()


def test_a_large_plan_and_its_result_fit_on_two_screens_but_show_every_overwrite() -> None:
    spaces = [f"team-{number}" for number in range(60)]
    scene = scene_with(
        *(stored_object("v1", "Namespace", each, namespace="") for each in spaces),
        *(stored_object("v1", "ConfigMap", name, namespace=each) for each in spaces for name in "ab"),
        *(
            stored_object("v1", "PersistentVolumeClaim", "data", namespace=each, spec={"volumeName": "a"})
            for each in spaces
        ),
        *(stored_object("v1", "Secret", f"s{number}") for number in range(6)),
    )
    for number in range(6):
        scene.api.objects["Secret", "shop", f"s{number}"] = stored_object("v1", "Secret", f"s{number}", type="new")
    command = ("object", "restore", CLUSTER, "latest", "-A", "--overwrite", "--dry-run")
    lines = holdfast(*command, services=scene.services, columns=100).stdout.splitlines()
    assert len(lines) < 70
    assert sum(line.startswith("overwrite ") for line in lines) == 6
    assert {"2 to create in team-0: 2 ConfigMap", "90 to create in 45 more namespaces: 90 ConfigMap"} <= set(lines)
    assert len(holdfast(*command, "-v", services=scene.services).stdout.splitlines()) > 240
    run = scene.restore(all_namespaces=True, kind="cm").run_id
    assert (
        len(holdfast("restore", "status", run, "--cluster", CLUSTER, services=scene.services).stdout.splitlines()) < 50
    )
