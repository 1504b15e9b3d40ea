"""Overwrites that would cost a volume or a field. scenario/test_object_safety.py has real controllers as judges."""

from copy import deepcopy
from typing import Any

import pytest

from builders.live_cluster import Object
from builders.object_restores import ObjectScene, scene_with, stored_object
from holdfast.errors import PermanentError
from holdfast.objects.rules.dependent_claims import DependentClaims
from holdfast.objects.rules.manifest import manifest_of
from holdfast.objects.rules.stored_version import hidden_fields_obstacle

POD = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
DELETING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}
LABELS = {"app": "db"}


def owned_by(owner: Object) -> Object:
    reference = {name: owner["metadata"][name] for name in ("name", "uid")} | {"controller": True}
    return {"ownerReferences": [reference | {name: owner[name] for name in ("apiVersion", "kind")}]}


def workload(kind: str, owner: Object | None = None, **spec: Any) -> Object:
    spec |= {"selector": {"matchLabels": LABELS}, "template": {"spec": POD}}
    metadata = {"labels": LABELS} | (owned_by(owner) if owner else {})
    return stored_object("batch/v1" if "Job" in kind else "apps/v1", kind, kind.lower(), spec=spec, metadata=metadata)


def pod(owner: Object, spec: Object = POD) -> Object:
    return stored_object("v1", "Pod", "db", spec=spec, metadata=owned_by(owner))


def claim(metadata: Object, name: str = "data") -> Object:
    return stored_object("v1", "PersistentVolumeClaim", name, spec={"volumeName": "disk"}, metadata=metadata)


def volume(policy: str = "Delete") -> Object:
    return stored_object("v1", "PersistentVolume", "disk", namespace="", spec={"persistentVolumeReclaimPolicy": policy})


def edited(obj: Object) -> Object:
    return manifest_of(obj | {"spec": obj["spec"] | {"edited": True}})


def is_blocked(manifest: Object, live: Object | None, *objects: Object) -> bool:
    def neighbours(_version: str, kind: str, _namespace: str, name: str) -> list[Object]:
        return [each for each in objects if each["kind"] == kind and name in ("", each["metadata"]["name"])]

    return DependentClaims(neighbours).obstacle(manifest, live) is not None


DATABASE = stored_object("shop.example/v1", "Database", "main", spec={})
DEPLOYMENT, CRON_JOB, STATEFUL_SET = workload("Deployment"), workload("CronJob"), workload("StatefulSet", DATABASE)
REPLICA_SET, SCHEDULED = workload("ReplicaSet", DEPLOYMENT), workload("Job", CRON_JOB)
EXPIRING, LASTING = workload("Job", ttlSecondsAfterFinished=0), workload("Job")
SCRATCH = pod(REPLICA_SET, {"volumes": [{"name": "scratch", "ephemeral": {}}]})


@pytest.mark.parametrize(
    ("live", "others", "expected"),
    [
        (DEPLOYMENT, [REPLICA_SET, pod(REPLICA_SET), claim(DELETING)], True),
        (DEPLOYMENT, [REPLICA_SET, pod(REPLICA_SET), claim({})], False),
        (DEPLOYMENT, [STATEFUL_SET, pod(STATEFUL_SET), claim(DELETING)], False),
        (DEPLOYMENT, [REPLICA_SET, SCRATCH, claim(owned_by(SCRATCH))], True),
        (DEPLOYMENT, [REPLICA_SET, SCRATCH, claim(owned_by(SCRATCH), "db-scratch")], False),
        (EXPIRING, [claim(owned_by(EXPIRING))], True),
        (LASTING, [claim(owned_by(LASTING))], False),
        (SCHEDULED, [claim(owned_by(SCHEDULED))], True),
        (CRON_JOB, [SCHEDULED, claim(owned_by(SCHEDULED))], True),
        (STATEFUL_SET, [claim(owned_by(STATEFUL_SET))], False),
        (DATABASE, [STATEFUL_SET, claim(owned_by(STATEFUL_SET))], True),
        (DATABASE, [claim(owned_by(DATABASE))], True),
    ],
)
def test_an_overwrite_is_blocked_if_it_could_release_a_volume(
    live: Object, others: list[Object], expected: bool
) -> None:
    assert is_blocked(edited(live), live, live, *others, volume()) is expected
    assert not is_blocked(edited(live), live, live, *others, volume("Retain"))
    assert not is_blocked(manifest_of(live), live, live, *others, volume())


def test_a_new_workload_or_autoscaler_does_not_take_over_the_pod_that_holds_a_deleted_claim() -> None:
    target = {"scaleTargetRef": {"kind": "Deployment", "name": "deployment"}}
    autoscaler = stored_object("autoscaling/v2", "HorizontalPodAutoscaler", "db", spec=target)
    held = pod(REPLICA_SET), claim(DELETING), volume()
    assert is_blocked(autoscaler, None, DEPLOYMENT, REPLICA_SET, *held)
    assert is_blocked(DEPLOYMENT, None, workload("ReplicaSet"), *held)
    assert not is_blocked(DEPLOYMENT, None, REPLICA_SET, *held)


def test_an_overwrite_is_blocked_if_the_claims_cannot_be_read() -> None:
    def forbidden(*_: str) -> list[Object]:
        raise PermanentError("kubernetes_forbidden", "cannot list persistentvolumeclaims")

    assert DependentClaims(forbidden).obstacle(edited(DEPLOYMENT), DEPLOYMENT)


def scene_where(*objects: Object) -> ObjectScene:
    scene = scene_with(*objects)
    for each in deepcopy(objects):
        scene.api.objects[each["kind"], each["metadata"].get("namespace", ""), each["metadata"]["name"]] = each
    return scene


def test_a_claim_that_is_deleted_after_the_plan_stops_the_write_until_its_volume_is_retained() -> None:
    scene = scene_where(DEPLOYMENT, REPLICA_SET, pod(REPLICA_SET), claim({}), volume())
    live = scene.api.objects
    live["Deployment", "shop", "deployment"]["spec"]["replicas"] = 3
    request: Object = {"names": ("deploy/deployment",), "overwrite": True, "ready_timeout_s": 0}
    outcome = scene.restore(
        **request, before_approval=lambda: live["PersistentVolumeClaim", "shop", "data"]["metadata"].update(DELETING)
    )
    result = scene.results(outcome)["Deployment/deployment"]
    assert (result.code, "pv/disk to Retain" in result.reason, scene.api.writes) == ("object_unsafe", True, [])
    assert scene.plan(**request)["Deployment/deployment"].action == "blocked"
    live["PersistentVolume", "", "disk"] = volume("Retain")
    assert scene.plan(**request)["Deployment/deployment"].action == "overwrite"


@pytest.mark.parametrize(("policy", "is_linked"), [("Delete", False), ("Retain", True)])
def test_a_later_run_gives_no_owner_to_a_job_on_which_a_disk_depends(policy: str, is_linked: bool) -> None:
    job = deepcopy(EXPIRING)
    job["metadata"] |= owned_by(CRON_JOB)
    scene = scene_where(CRON_JOB, job, claim(owned_by(job)), volume(policy))
    metadata = scene.api.objects["Job", "shop", job["metadata"]["name"]]["metadata"]
    metadata |= {"labels": {"holdfast/restored-from": scene.backup}, "ownerReferences": []}
    outcome = scene.restore(namespace="shop", ready_timeout_s=0)
    assert (bool(scene.api.writes), "pv/disk to Retain" in str(outcome.warnings)) == (is_linked, not is_linked)


@pytest.mark.parametrize("kind", ["ConfigMap", "Secret"])
def test_an_overwrite_makes_nothing_immutable_so_that_it_can_be_undone(kind: str) -> None:
    scene = scene_with(stored_object("v1", kind, "db", immutable=True, data={"key": "b2xk"}))
    scene.api.objects[kind, "shop", "db"] = stored_object("v1", kind, "db", data={"key": "bmV3"})
    scene.restore(namespace="shop", overwrite=True)
    live = scene.api.objects[kind, "shop", "db"]
    assert (live["data"], live.get("immutable")) == ({"key": "b2xk"}, None)


def test_an_overwrite_that_only_a_webhook_could_convert_is_blocked_if_it_would_drop_fields() -> None:
    stored = DATABASE | {"apiVersion": "shop.example/v2"}
    assert hidden_fields_obstacle(DATABASE, stored) is None
    assert "spec.archive" in str(hidden_fields_obstacle(DATABASE, stored | {"spec": {"archive": "keep"}}))
