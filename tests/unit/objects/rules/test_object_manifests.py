"""Manifests from stored objects: generated fields, API versions, patches and damaged values."""

import json
import random
from typing import Any

import pytest

from builders.object_restores import stored_object
from builders.stored_objects import api_objects, live_objects
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.models.object_restore import ObjectRequest
from holdfast.objects.rules.candidates import candidate_of
from holdfast.objects.rules.comparison import differences, overwrite_patch, version_of
from holdfast.objects.rules.export import export
from holdfast.objects.rules.manifest import manifest_of
from holdfast.objects.rules.versions import convert
from holdfast_emulator.machines.apiserver.objects import merge_patch


@pytest.mark.parametrize(
    ("kind", "name", "generated"),
    [
        ("Job", "laid-up", "controller-uid"),
        ("Pod", "visitor", '"nodeName"'),
        ("Pod", "lamp-749b5f9474-xmd9m", "kube-api-access"),
        ("Secret", "pilot-token", '"token"'),
        ("Deployment", "lamp", "deployment.kubernetes.io/revision"),
        ("PersistentVolumeClaim", "charts", "bind-completed"),
        ("PersistentVolume", "berth-1", '"uid"'),
    ],
)
def test_generated_fields_are_removed(kind: str, name: str, generated: str) -> None:
    (found,) = (each for each in api_objects().values() if (each["kind"], each["metadata"]["name"]) == (kind, name))
    assert generated not in json.dumps(manifest_of(found))
    assert generated in json.dumps(found)


_OWNED: dict[str, Any] = {"f:spec": {"f:ports": {'k:{"port":80,"protocol":"TCP"}': {"f:nodePort": {}}}}}
_APPLIED = json.dumps({"spec": {"ports": [{"port": 80, "nodePort": 30080}]}})


@pytest.mark.parametrize(
    "metadata",
    [
        {"managedFields": [{"fieldsV1": _OWNED}]},
        {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": _APPLIED}},
    ],
)
def test_a_service_keeps_only_the_ports_that_a_user_chose(metadata: dict[str, Any]) -> None:
    spec = {"clusterIP": "192.0.2.1", "ports": [{"port": 80, "nodePort": 30080}, {"port": 81, "nodePort": 31234}]}
    cleaned = manifest_of(stored_object("v1", "Service", "web", spec=spec, metadata=metadata))
    assert cleaned["spec"] == {"ports": [{"port": 80, "nodePort": 30080}, {"port": 81}]}
    assert manifest_of(stored_object("shop.example/v1", "Service", "web", spec=spec))["spec"] == spec


def test_conversions_keep_the_meaning() -> None:
    spec = {"backend": {"serviceName": "web", "servicePort": "http"}}
    ingress = convert(stored_object("networking.k8s.io/v1beta1", "Ingress", "web", spec=spec), "networking.k8s.io/v1")
    assert ingress["spec"] == {"defaultBackend": {"service": {"name": "web", "port": {"name": "http"}}}}
    budget = stored_object("policy/v1beta1", "PodDisruptionBudget", "none", spec={"selector": {}})
    assert convert(budget, "policy/v1")["spec"] == {}


def test_a_patch_turns_any_object_into_any_other_of_its_kind() -> None:
    deployments = [each for each in api_objects().values() if each["kind"] == "Deployment"]
    assert len(deployments) > 2
    for live in deployments:
        for wanted in map(manifest_of, deployments):
            patched = merge_patch(live, overwrite_patch(wanted, live))
            assert (differences(wanted, patched), patched["status"]) == ((), live["status"])


def test_an_edit_after_the_plan_is_noticed_and_a_status_update_is_not() -> None:
    def version(**metadata: Any) -> str:
        return version_of(stored_object("apps/v1", "Deployment", "web", metadata={"generation": 1} | metadata))

    assert version(resourceVersion="2") == version()
    assert version() not in (version(generation=2), version(labels={"a": "b"}), version(uid="another"))


def test_a_value_with_random_damage_is_exported_or_reported() -> None:
    rng, actions = random.Random(28), set()
    for each in rng.choices([each for each in live_objects() if b"/harbour/" in each.key], k=600):
        value = bytearray(each.value)
        value[rng.randrange(len(value))] = rng.randrange(256)
        damaged = StoredObject(each.key, each.revision, bytes(value))
        assert damaged.parsed_key
        (exported,) = export(
            [candidate_of(damaged, damaged.parsed_key)], ObjectRequest(namespace="harbour"), include_secrets=True
        )
        assert exported.file or exported.item.reason
        actions.add(exported.item.action)
    assert actions == {"create", "skip", "blocked"}
