"""Decoding etcd values, compared with what the API server of a real cluster returned."""

import json
import random
import re

import pytest

from builders.stored_objects import DATA, api_objects, cbor_object, live_objects, openshift_objects, stored_objects
from holdfast.backup.inspect import open_file
from holdfast.errors import DamagedError
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.formats.snapshot.live import live_keys

PROTOBUF = b"k8s\0"


def field(number: int, content: bytes) -> bytes:
    return bytes([number << 3 | 2, len(content)]) + content


def test_every_object_is_listed_as_the_api_server_names_it() -> None:
    listed = {str(found.revision): found for each in stored_objects() if (found := each.listing_entry())}
    assert listed.keys() == api_objects().keys()
    for revision, served in api_objects().items():
        found, meta = listed[revision], served["metadata"]
        assert (found.kind, found.namespace, found.name) == (served["kind"], meta.get("namespace", ""), meta["name"])
        assert (found.uid, found.created_at) == (meta["uid"], meta["creationTimestamp"])
        assert (found.deleted_at, found.labels) == (meta.get("deletionTimestamp"), meta.get("labels", {}))


def test_the_metadata_of_every_kind_is_that_of_the_api_server() -> None:
    decoded = [each.decoded()[0]["metadata"] for each in stored_objects() if each.listing_entry()]
    assert {meta["resourceVersion"]: meta for meta in decoded} == {
        revision: served["metadata"] for revision, served in api_objects().items()
    }


def test_custom_resources_and_their_definitions_are_shown_in_full() -> None:
    """The definitions are stored as v1beta1."""
    served = [each.decoded()[0] for each in stored_objects() if re.search("/quay.ex|definitions", each.key)]
    assert {found["kind"] for found in served} == {"CustomResourceDefinition", "Mooring", "Tide"}
    assert served == [api_objects()[found["metadata"]["resourceVersion"]] for found in served]


def test_built_in_kinds_are_shown_in_full() -> None:
    compared = set()
    for each in stored_objects():
        if each.listing_entry() is None:
            continue
        found, unknown = each.decoded()
        served = api_objects()[found["metadata"]["resourceVersion"]]
        # Four kinds are stored in a beta version that the API server does not serve.
        found["apiVersion"] = re.sub(r"(?<=k8s.io/v1)beta\d$", "", found["apiVersion"])
        assert (found, unknown) == (served, [])
        compared.add(found["kind"])
    assert len(compared) > 51


def test_api_versions_that_were_removed_are_shown_in_full() -> None:
    with open_file(DATA / "kubeadm-a.db.zst") as snapshot:
        decoded = [
            StoredObject(*each[:3]).decoded() for each in live_keys(snapshot.source) if b"beta" in each.value[:60]
        ]
    assert {"batch/v1beta1", "discovery.k8s.io/v1beta1"} <= {found["apiVersion"] for found, _ in decoded}
    assert not any(unknown for _, unknown in decoded)


@pytest.mark.parametrize("key", openshift_objects())
def test_openshift_kinds_are_shown_as_their_go_types_print_them(key: str) -> None:
    value, served = openshift_objects()[key]
    served["metadata"]["resourceVersion"] = "7"
    assert StoredObject(key.encode(), 7, value).decoded() == (served, [])


@pytest.mark.parametrize(
    ("version", "rules"),
    [("v1", [{"resources": ["apps"]}]), ("v1alpha1", [{"apiGroups": ["apps"]}]), ("v2", None)],
)
def test_each_api_version_has_its_own_field_names(version: str, rules: list[dict[str, object]] | None) -> None:
    type_meta = field(1, f"rbac.authorization.k8s.io/{version}".encode()) + field(2, b"ClusterRole")
    role = field(1, field(1, b"r")) + field(2, field(1, b"get") + field(3, b"apps"))
    value = PROTOBUF + field(1, type_meta) + field(2, role)
    found, unknown = StoredObject(b"/registry/clusterroles/r", 7, value).decoded()
    assert found.get("rules") == (rules and [{"verbs": ["get"]} | rules[0]])
    assert unknown == ([] if rules else ["2"])


def test_a_custom_resource_named_like_a_built_in_kind_is_shown_as_stored() -> None:
    spec = {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    obj = {"apiVersion": "apps.example/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": spec}
    stored = StoredObject(b"/registry/apps.example/statefulsets/db", 7, json.dumps(obj).encode())
    assert stored.decoded()[0]["spec"] == spec


def test_an_unknown_kind_keeps_its_metadata_and_reports_the_rest() -> None:
    value = PROTOBUF + b"\x0a\x13\x0a\x0ca.example/v1\x12\x03Pod" + b"\x12\x0a\x0a\x05\x0a\x03web\x12\x01x"
    found, unknown = StoredObject(b"/registry/a.example/pods/web", 7, value).decoded()
    assert (found["metadata"]["name"], found["2"], unknown) == ("web", "eA==", ["2"])


def test_unknown_field_is_kept_under_its_number() -> None:
    spec = b"\x12\x07" + b"\xfa\x3f\x04" + b"new!"  # field 2: a message with the field 1023
    name = b"\x0a\x05\x0a\x03web"
    value = PROTOBUF + b"\x0a\x09\x0a\x02v1\x12\x03Pod" + b"\x12" + bytes([len(name + spec)]) + name + spec
    found, unknown = StoredObject(b"/registry/pods/default/web", 7, value).decoded()
    assert found["metadata"]["name"] == "web"
    assert found["spec"]["1023"] == "bmV3IQ=="
    assert unknown == ["spec.1023"]


def test_cbor_is_shown_as_json_would_be() -> None:
    stored, served = cbor_object()
    assert StoredObject(stored.key, stored.revision, stored.value).decoded() == (served, [])


@pytest.mark.parametrize(
    ("value", "encryption"),
    [
        (b"k8s:enc:aescbc:v1:anchor-1:\x93\x01", "aescbc:anchor-1"),
        (b"k8s:enc:kms:v2:vault:\x0a\x01", "kms:vault"),
        (b"k8s:enc:", "unknown"),
    ],
)
def test_encrypted_object_gets_its_name_from_the_key(value: bytes, encryption: str) -> None:
    found = StoredObject(b"/registry/secrets/harbour/door-code", 7, value).listing_entry()
    assert found is not None
    assert (found.kind, found.namespace, found.name) == ("Secret", "harbour", "door-code")
    assert (found.encryption, found.created_at, found.labels) == (encryption, None, {})


@pytest.mark.parametrize(
    "value",
    [
        b"",
        b"text",
        b"{",
        b"{}",
        b"[" * 100_000,
        b'{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "b": ' + b"[" * 900 + b"]" * 900 + b"}",
        b'{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": 7}}',
        b'{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "labels": ["b"]}}',
        b'{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "annotations": {"b": 1}}}',
        b"\xd9\xd9\xf7",
        b"\xd9\xd9\xf7\xff",
        b"\xd9\xd9\xf7" + b"\x81" * 100_000,
        b"\xd9\xd9\xf7\xbb" + b"\xff" * 8,
        PROTOBUF + b"\x0a\x7f",
        PROTOBUF + b"\x12\x02\x08\x01",
        PROTOBUF + b"\x12\x02\x0a\x7f",
        PROTOBUF + b"\xff" * 20,
    ],
)
def test_damaged_value_raises_object_damaged(value: bytes) -> None:
    with pytest.raises(DamagedError, match="object_damaged"):
        StoredObject(b"/registry/pods/default/web", 7, value).listing_entry()


def test_a_definition_of_the_wrong_shape_is_damaged() -> None:
    value = b"""{"apiVersion": "apiextensions.k8s.io/v1beta1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "a"}, "spec": {"versions": [7]}}"""
    with pytest.raises(DamagedError, match="object_damaged"):
        StoredObject(b"/registry/apiextensions.k8s.io/customresourcedefinitions/a", 7, value).decoded()


def test_mutated_value_is_decoded_or_reported_as_damaged() -> None:
    rng = random.Random(134)
    values = [each.value for each in live_objects()] + [cbor_object()[0].value] * 100
    values += [value for value, _ in openshift_objects().values()] * 5
    refused = 0
    for value in rng.choices(values, k=1500):
        broken = bytearray(value[: rng.choice((len(value), rng.randrange(4, len(value))))])
        for _ in range(rng.randrange(4)):
            broken[rng.randrange(len(broken))] = rng.randrange(256)
        stored = StoredObject(b"/registry/pods/default/web", 7, bytes(broken))
        try:
            stored.listing_entry()
            if not stored.encryption:
                stored.decoded()
        except DamagedError as error:
            assert error.code == "object_damaged"  # noqa: PT017 - most are refused, some are not
            refused += 1
    assert 300 < refused < 1500
