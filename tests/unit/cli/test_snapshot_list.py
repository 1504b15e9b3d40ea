"""`holdfast snapshot list`: the objects in a snapshot file."""

from pathlib import Path

import pytest

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.command_line import holdfast
from builders.stored_objects import SNAPSHOT, api_objects, cbor_object


def names(*arguments: str) -> set[str]:
    result = holdfast("snapshot", "list", str(SNAPSHOT), *arguments, "-o", "json")
    assert result.code == 0, result.stderr
    return {f"{found['kind']}/{found['name']}" for found in result.value["objects"]}


@pytest.fixture
def made(tmp_path: Path) -> Path:
    """A snapshot with an encrypted custom resource, its definition, and values that are not objects."""
    definition = b"""{"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "moorings.quay.example.com"}, "spec": {"names": {"kind": "Mooring"}}}"""
    encrypted = b"k8s:enc:aesgcm:v1:chain-1:\x00\x01"
    tide, _ = cbor_object()
    values = {
        b"/registry/apiextensions.k8s.io/customresourcedefinitions/moorings.quay.example.com": definition,
        b"/registry/quay.example.com/moorings/harbour/east-1": encrypted,
        b"/registry/secrets/harbour/\x1b[31m[red]": encrypted,
        b"/registry/pods/harbour/lamp": b"k8s\0\x0a\x7f",
        tide.key: tide.value,
        b"compact_rev_key": b"7",
    }
    file = tmp_path / "made.db"
    file.write_bytes(with_checksum(etcd_database([put(at, *each) for at, each in enumerate(values.items(), 2)])))
    return file


def test_all_objects_are_listed_and_counted() -> None:
    result = holdfast("snapshot", "list", str(SNAPSHOT), "-o", "json")
    assert len(result.value["objects"]) == len(api_objects()) == sum(result.value["counts"].values())
    assert result.value["counts"]["ConfigMap"] == 22
    assert result.value["unreadable"] == []
    assert result.value["other_keys"] == ["/registry/masterleases/10.78.0.11", "/registry/ranges/servicenodeports"]


def test_namespace_kind_and_labels_select() -> None:
    shown = api_objects().values()
    harbour = {
        f"{found['kind']}/{found['metadata']['name']}"
        for found in shown
        if found["metadata"].get("namespace") == "harbour"
    }
    assert names("-n", "harbour") == harbour
    assert names("-n", "harbour", "--kind", "sts") == {"StatefulSet/ledger"}
    labelled = {
        f"{found['kind']}/{found['metadata']['name']}"
        for found in shown
        if "team" in found["metadata"].get("labels", {})
    }
    assert names("-l", "team") == labelled != set()


def test_the_table_has_a_line_for_each_object_and_counts_on_request() -> None:
    lines = holdfast("snapshot", "list", str(SNAPSHOT), "--kind", "statefulset").stdout.splitlines()
    assert [line.split() for line in lines] == [
        ["NAMESPACE", "KIND", "NAME", "CREATED"],
        ["harbour", "StatefulSet", "ledger", "2026-12-24", "10:29:11Z"],
    ]
    counted = holdfast("snapshot", "list", str(SNAPSHOT), "--count").stdout.splitlines()
    assert ["ConfigMap", "22"] in [line.split() for line in counted]


def test_an_encrypted_object_is_listed_with_its_key_and_never_by_a_label(made: Path) -> None:
    result = holdfast("snapshot", "list", str(made), "--kind", "Mooring", "-o", "json")
    assert [(found["kind"], found["name"], found["encryption"]) for found in result.value["objects"]] == [
        ("Mooring", "east-1", "aesgcm:chain-1")
    ]
    selected = holdfast("snapshot", "list", str(made), "-l", "moon=half").stdout
    assert "neap" in selected
    assert "east-1" not in selected
    assert "2 encrypted objects" in selected


def test_other_keys_are_reported_and_skipped(made: Path) -> None:
    found = holdfast("snapshot", "list", str(made), "-o", "json").value
    assert [each["key"] for each in found["unreadable"]] == ["/registry/pods/harbour/lamp"]
    assert found["other_keys"] == ["compact_rev_key"]
    shown = holdfast("snapshot", "list", str(made)).stdout
    assert "/registry/pods/harbour/lamp" in shown
    assert "\x1b" not in shown
    assert "[31m[red]" in shown


def test_a_file_without_a_hash_is_read_with_a_warning(made: Path) -> None:
    made.write_bytes(made.read_bytes()[:-32])
    result = holdfast("snapshot", "list", str(made), "-o", "json")
    assert result.code == 0
    assert len(result.value["objects"]) == 4
    assert "SHA-256" in result.stderr


def test_invalid_selector_is_a_usage_error() -> None:
    result = holdfast("snapshot", "list", str(SNAPSHOT), "-l", "=web", "-o", "json")
    assert (result.code, result.error["code"]) == (2, "selector_invalid")
