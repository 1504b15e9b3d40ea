"""The advice for objects that are still being deleted, or that were recreated."""

import pytest

from builders.logged_objects import ENCRYPTED, TERMINATING
from builders.object_restores import scene_with, stored_object


@pytest.mark.parametrize("kind", ["PersistentVolumeClaim", "Namespace"])
@pytest.mark.parametrize("policy", ["Delete", "Retain"])
def test_a_volume_at_risk_is_retained_before_its_deletion_may_finish(kind: str, policy: str) -> None:
    claim = stored_object("v1", "PersistentVolumeClaim", "data", spec={"volumeName": "shop-disk"})
    specs = {
        each: {"persistentVolumeReclaimPolicy": policy, "claimRef": {"namespace": each, "name": "data"}}
        for each in ("shop", "other")
    }
    volumes = [
        stored_object("v1", "PersistentVolume", f"{name}-disk", namespace="", spec=spec) for name, spec in specs.items()
    ]
    scene = scene_with(claim, *volumes)
    for each in (claim, *volumes):
        scene.api.objects[each["kind"], each["metadata"].get("namespace", ""), each["metadata"]["name"]] = each
    (scene.api.objects["Namespace", "", "shop"] if kind == "Namespace" else claim)["metadata"] |= TERMINATING
    error = scene.restore(namespace="shop").error
    assert error
    first, _ = error.hint.split("kubectl wait")
    assert ("kubectl patch pv shop-disk -p" in first) == (policy == "Delete")


def test_an_encrypted_object_that_exists_again_leads_to_overwrite() -> None:
    live = stored_object("v1", "Secret", "key")
    scene = scene_with(live, values={"/registry/secrets/shop/key": ENCRYPTED})
    scene.api.objects["Secret", "shop", "key"] = live
    error = scene.restore(names=("secret/key",), decrypt=True).error
    assert error
    assert "--overwrite" in error.hint
