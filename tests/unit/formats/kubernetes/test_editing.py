"""Edits of the values that a real API server stored."""

import pytest

from builders.stored_objects import stored_objects
from holdfast.errors import DamagedError
from holdfast.formats.kubernetes.editing import edit_value
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.formats.kubernetes.well_formed import check_value
from holdfast.objects.rules.manifest import dig

EDITED = {
    "nodes": ("metadata.labels", "metadata.annotations", "spec.taints", "status.conditions"),
    "pods": ("metadata.labels", "spec.nodeName", "spec.affinity.nodeAffinity"),
    "replicasets": ("spec.replicas", "status.readyReplicas"),
    "endpointslices": ("endpoints",),
    "endpoints": ("subsets",),
}


def objects_of(resource: str) -> list[StoredObject]:
    found = [each for each in stored_objects() if each.parsed_key and each.parsed_key.resource == resource]
    assert found
    return found


@pytest.mark.parametrize("resource", EDITED)
def test_a_field_that_is_removed_and_written_again_decodes_as_before(resource: str) -> None:
    for stored in objects_of(resource):
        original = StoredObject(b"", 0, stored.value).decoded()[0]
        edits = {path: value for path in EDITED[resource] if (value := dig(original, *path.split(".")))}
        emptied = StoredObject(b"", 0, edit_value(stored.value, dict.fromkeys(edits)))
        assert not any(dig(emptied.decoded()[0], *path.split(".")) for path in edits)
        value = edit_value(emptied.value, edits)
        check_value(resource, value)
        assert StoredObject(b"", 0, value).decoded()[0] == original


def test_all_other_fields_keep_their_bytes() -> None:
    for stored in objects_of("pods"):
        assert edit_value(stored.value, {"metadata.uid": stored.decoded()[0]["metadata"]["uid"]}) == stored.value


@pytest.mark.parametrize("value", [b"k8s\0\xff", b"k8s:enc:aescbc:v1:key1:x", b"{"])
def test_a_value_that_cannot_be_decoded_is_refused(value: bytes) -> None:
    with pytest.raises(DamagedError):
        edit_value(value, {"spec.replicas": 1})
