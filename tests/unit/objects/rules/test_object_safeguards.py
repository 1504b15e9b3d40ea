"""Writes that would cost data, for the kinds that scenario/test_object_safety.py does not cover."""

from typing import Any

import pytest

from builders.object_restores import stored_object
from holdfast.objects.rules.manifest import Object, manifest_of
from holdfast.objects.rules.readiness import cause, shortfall
from holdfast.objects.rules.safeguards import safeguard

PRESERVES = {"x-kubernetes-preserve-unknown-fields": True}


def alone(*_: str) -> list[Object]:
    return []


def definition(**schemas: Object) -> Object:
    versions = [{"name": name, "schema": {"openAPIV3Schema": each}} for name, each in schemas.items()]
    return stored_object(
        "apiextensions.k8s.io/v1", "CustomResourceDefinition", "a.example", spec={"versions": versions}
    )


def deleting_set(replicas: int) -> Object:
    spec = {"replicas": replicas, "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}
    return stored_object("apps/v1", "StatefulSet", "db", spec=spec)


def fields(**properties: Object) -> Object:
    return {"properties": properties}


@pytest.mark.parametrize(
    ("backup", "live", "lost"),
    [
        (definition(v1=fields(a={})), definition(v1=fields(a={}, b={})), "v1.b"),
        (definition(v1=fields(a={})), definition(v1=fields(a={}), v2={}), "v2"),
        (definition(v1=fields(a={"items": {}})), definition(v1=fields(a={"items": fields(b={})})), "v1.a[*].b"),
        (definition(v1=fields(a={})), definition(v1=PRESERVES), "v1"),
        (definition(v1=fields(a={}, b={})), definition(v1=fields(a={"type": "string"})), ""),
        (definition(v1=PRESERVES), definition(v1=fields(a={})), ""),
        (definition(v1={}), definition(v1={"x-kubernetes-embedded-resource": True}), "v1"),
        (
            definition(v1=PRESERVES | fields(a={"type": "object"})),
            definition(v1={"additionalProperties": True}),
            "v1.a",
        ),
        (definition(v1=PRESERVES | fields(a={"type": "object"})), definition(v1=PRESERVES), "v1.a"),
        (definition(v1=PRESERVES | fields(a={"type": "string"})), definition(v1=PRESERVES), ""),
    ],
)
def test_a_definition_is_not_overwritten_by_one_that_prunes_fields(backup: Object, live: Object, lost: str) -> None:
    obstacle = safeguard(manifest_of(backup), live, alone).obstacle
    assert (obstacle.reason.rpartition(" ")[2] if obstacle else "") == lost


@pytest.mark.parametrize(
    ("policy", "fewest", "is_refused"), [("Delete", 2, True), ("Delete", 3, False), ("Retain", 2, False)]
)
def test_an_autoscaler_cannot_make_a_stateful_set_delete_claims(policy: str, fewest: int, is_refused: bool) -> None:
    spec = {"replicas": 3, "persistentVolumeClaimRetentionPolicy": {"whenScaled": policy}}
    target = stored_object("apps/v1", "StatefulSet", "db", spec=spec)
    spec = {"scaleTargetRef": {"kind": "StatefulSet", "name": "db"}, "minReplicas": fewest, "maxReplicas": 9}
    autoscaler = stored_object("autoscaling/v2", "HorizontalPodAutoscaler", "db", spec=spec)
    assert bool(safeguard(autoscaler, None, lambda *_: [target]).obstacle) is is_refused


def test_a_definition_is_not_overwritten_by_one_with_another_storage_version() -> None:
    backup, live = definition(v1={}, v2={}), definition(v1={}, v2={})
    backup["spec"]["versions"][0]["storage"] = live["spec"]["versions"][1]["storage"] = True
    assert safeguard(manifest_of(backup), live, alone).obstacle


@pytest.mark.parametrize("live_replicas", [None, 1])
def test_a_stateful_set_does_not_hand_old_claims_to_an_autoscaler(live_replicas: int | None) -> None:
    autoscaler = {"spec": {"scaleTargetRef": {"kind": "StatefulSet", "name": "db"}}}
    live = deleting_set(live_replicas) if live_replicas else None
    written = safeguard(
        manifest_of(deleting_set(2)), live, lambda _, kind, *__: [autoscaler] * (kind != "Pod")
    ).manifest
    assert written["spec"]["persistentVolumeClaimRetentionPolicy"] == {"whenScaled": "Retain"}


@pytest.mark.parametrize(("name", "is_refused"), [("db-0", False), ("db-1", True)])
def test_a_pod_is_not_created_only_to_be_scaled_away_with_its_claims(name: str, is_refused: bool) -> None:
    assert bool(safeguard(stored_object("v1", "Pod", name), None, lambda *_: [deleting_set(1)]).obstacle) is is_refused


def test_a_cron_job_keeps_its_jobs() -> None:
    backup = stored_object(
        "batch/v1", "CronJob", "a", spec={"successfulJobsHistoryLimit": 0, "concurrencyPolicy": "Replace"}
    )
    live = stored_object(
        "batch/v1", "CronJob", "a", spec={"successfulJobsHistoryLimit": 30, "concurrencyPolicy": "Forbid"}
    )
    assert safeguard(manifest_of(backup), live, alone).manifest["spec"] == live["spec"]


def test_a_snapshot_content_comes_back_retained_and_unbound() -> None:
    spec = {"deletionPolicy": "Delete", "volumeSnapshotRef": {"name": "nightly", "uid": "old"}}
    content = stored_object("snapshot.storage.k8s.io/v1", "VolumeSnapshotContent", "a", spec=spec)
    assert safeguard(content, None, alone).manifest["spec"] == {
        "deletionPolicy": "Retain",
        "volumeSnapshotRef": {"name": "nightly"},
    }


@pytest.mark.parametrize(
    ("kind", "spec", "status", "expected"),
    [
        ("Deployment", {"replicas": 0}, {}, ""),
        ("Deployment", {}, {"availableReplicas": 1, "replicas": 2, "updatedReplicas": 1}, "1 of 1 pods not updated"),
        ("Deployment", {"paused": True}, {"availableReplicas": 1, "replicas": 1}, ""),
        ("StatefulSet", {"replicas": 2}, {"readyReplicas": 2, "updatedReplicas": 1}, "1 of 2 pods not updated"),
        ("DaemonSet", {}, {"desiredNumberScheduled": 3, "numberReady": 2}, "2 of 3 pods ready"),
    ],
)
def test_a_workload_is_ready_only_with_the_restored_version(
    kind: str, spec: Object, status: Object, expected: str
) -> None:
    assert shortfall(stored_object("apps/v1", kind, "web", spec=spec, status=status)) == expected


@pytest.mark.parametrize(
    ("message", "shown"),
    [
        (
            'admission webhook "gate.example" denied the request: swordfish is weak',
            'admission webhook "gate.example" denied the request',
        ),
        (
            "0/3 nodes are available: 3 Insufficient cpu. preemption: swordfish",
            "0/3 nodes are available: 3 Insufficient cpu",
        ),
        ("Readiness probe failed: password swordfish refused", "Readiness probe failed"),
        ("swordfish", ""),
    ],
)
def test_a_reason_quotes_no_value(message: str, shown: Any) -> None:
    event = {"type": "Warning", "reason": "Failed", "message": message}
    assert cause(stored_object("apps/v1", "Deployment", "web"), [], [event]) == f"Failed: {shown}".rstrip(": ")
