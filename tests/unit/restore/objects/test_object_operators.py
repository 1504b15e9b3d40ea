"""What Sealed Secrets 0.27 and cert-manager 1.18 need from a restore."""

import json

import pytest

from builders.live_cluster import Object
from builders.object_restores import ObjectScene, scene_with, stored_object

MANAGED = "sealedsecrets.bitnami.com/managed"
APPLIED = {"managedFields": [{"manager": "kubectl", "operation": "Apply", "fieldsV1": {"f:spec": {}}}]}
SYNCED = {"conditions": [{"type": "Synced", "status": "True"}]}
SEALED = stored_object("bitnami.com/v1alpha1", "SealedSecret", "db", metadata=APPLIED, status=SYNCED)
OWNER = {"apiVersion": SEALED["apiVersion"], "kind": "SealedSecret", "name": "db", "uid": "old-db", "controller": True}


def sealed_scene(**annotations: str) -> ObjectScene:
    secret = stored_object("v1", "Secret", "db", metadata={"ownerReferences": [OWNER], "annotations": annotations})
    scene = scene_with(secret, values={"/registry/bitnami.com/sealedsecrets/shop/db": json.dumps(SEALED).encode()})
    scene.api.kinds[SEALED["apiVersion"], "SealedSecret"] = True
    scene.api.statuses["SealedSecret", "shop", "db"] = SEALED["status"]
    return scene


def secret_metadata(scene: ObjectScene) -> Object:
    return dict(scene.api.objects["Secret", "shop", "db"]["metadata"])


def test_a_secret_is_adoptable_when_its_sealed_secret_appears_and_no_longer() -> None:
    scene = sealed_scene()
    seen: dict[tuple[str, str], Object] = {}
    scene.api.after_write = lambda: seen.update({scene.api.writes[-1][:2]: secret_metadata(scene)})
    assert scene.restore(namespace="shop").status == "succeeded"
    assert seen["POST", "SealedSecret"]["annotations"][MANAGED] == "true"
    assert not secret_metadata(scene).get("annotations")
    assert [each["kind"] for each in secret_metadata(scene)["ownerReferences"]] == ["SealedSecret"]


def test_a_secret_stays_adoptable_between_stages_without_counting_as_edited() -> None:
    scene = sealed_scene()
    scene.restore(namespace="shop", kind="secret")
    assert MANAGED in secret_metadata(scene)["annotations"]
    assert scene.plan(namespace="shop", kind="secret")["Secret/db"].state == "unchanged"
    assert scene.restore(namespace="shop").status == "succeeded"
    assert not secret_metadata(scene).get("annotations")


def test_an_annotation_that_the_user_set_stays() -> None:
    scene = sealed_scene(**{MANAGED: "true"})
    assert scene.restore(namespace="shop").status == "succeeded"
    assert secret_metadata(scene)["annotations"] == {MANAGED: "true"}


def test_nothing_is_patched_before_the_controller_has_written_the_status() -> None:
    scene, key = sealed_scene(), ("SealedSecret", "shop", "db")
    early: list[tuple[str, str, str]] = []

    def sync() -> None:
        early.extend(scene.api.writes)
        scene.api.objects[key]["status"] = SYNCED
        scene.on_wait = lambda: None

    scene.api.statuses.clear()
    scene.on_wait = sync
    outcome = scene.restore(namespace="shop")
    assert (outcome.status, outcome.warnings) == ("succeeded", ())
    assert early == [("POST", "Secret", "db"), ("POST", "SealedSecret", "db")]
    assert [each["manager"] for each in scene.api.objects[key]["metadata"]["managedFields"]] == ["kubectl"]


def test_a_sealed_secret_that_does_not_open_fails_the_run() -> None:
    scene = sealed_scene()
    scene.api.statuses["SealedSecret", "shop", "db"] = {"conditions": [{"type": "Synced", "status": "False"}]}
    outcome = scene.restore(namespace="shop", ready_timeout_s=10)
    assert outcome.error
    assert outcome.error.code == "objects_not_ready"
    assert "SealedSecret/db" in outcome.error.message


@pytest.mark.parametrize(
    ("group", "kind", "status", "action"),
    [
        ("cert-manager.io", "CertificateRequest", {"certificate": "cGVt"}, "skip"),
        ("cert-manager.io", "CertificateRequest", {}, "create"),
        ("acme.cert-manager.io", "Order", {"state": "valid"}, "skip"),
        ("acme.cert-manager.io", "Order", {"state": "pending"}, "create"),
    ],
)
def test_a_request_for_a_certificate_is_not_made_twice(group: str, kind: str, status: Object, action: str) -> None:
    request = stored_object(f"{group}/v1", kind, "web-1", status=status)
    scene = scene_with(values={f"/registry/{group}/{kind.lower()}s/shop/web-1": json.dumps(request).encode()})
    scene.api.kinds[f"{group}/v1", kind] = True
    assert scene.plan(namespace="shop")[f"{kind}/web-1"].action == action
