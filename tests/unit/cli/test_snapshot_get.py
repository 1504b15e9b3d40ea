"""`holdfast snapshot get`: one object from a snapshot file."""

import json
from pathlib import Path

import pytest
import yaml

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.command_line import CliResult, holdfast
from builders.stored_objects import SNAPSHOT, api_objects


def get(*arguments: str) -> CliResult:
    return holdfast("snapshot", "get", str(SNAPSHOT), *arguments)


def shown(kind: str, namespace: str, name: str) -> dict[str, object]:
    """Return the object as kubectl shows it, without managedFields."""
    for found in api_objects().values():
        meta = found["metadata"]
        if (found["kind"], meta.get("namespace", ""), meta["name"]) == (kind, namespace, name):
            return dict(found) | {"metadata": {key: value for key, value in meta.items() if key != "managedFields"}}
    raise AssertionError(f"{kind} {name} is not in the snapshot")


def test_json_and_yaml_contain_the_object_itself() -> None:
    expected = shown("Deployment", "harbour", "pilot-desk")
    assert get("deploy/pilot-desk", "-o", "json").value == expected
    assert yaml.safe_load(get("Deployment/pilot-desk", "-n", "harbour").stdout) == expected


def test_a_file_in_a_config_map_can_be_read_in_yaml() -> None:
    shown_lines = get("cm/kubeadm-config").stdout.splitlines()
    assert "  ClusterConfiguration: |" in shown_lines
    assert "    kind: ClusterConfiguration" in shown_lines


def test_secret_values_are_shown_only_on_request() -> None:
    expected = shown("Secret", "harbour", "door-code")
    data = expected["data"]
    assert isinstance(data, dict)
    masked = get("secret/door-code", "-o", "json")
    assert masked.value["data"] == dict.fromkeys(data, "***")
    assert masked.value["metadata"]["annotations"] == {"kubectl.kubernetes.io/last-applied-configuration": "***"}
    assert not any(value and value in masked.stdout + masked.stderr for value in data.values())
    assert "--reveal" in masked.stderr
    assert get("secret/door-code", "-o", "json", "--reveal").value == expected


def test_managed_fields_are_kept_on_request() -> None:
    found = get("ns/harbour", "--show-managed-fields", "-o", "json").value
    assert found in api_objects().values()


@pytest.mark.parametrize(
    ("arguments", "code", "error"),
    [
        (["pod/nobody"], 1, "object_unknown"),
        (["deploy/pilot-desk", "-n", "ferry"], 1, "object_unknown"),
        (["cm/kube-root-ca.crt"], 2, "object_ambiguous"),
        (["pilot-desk"], 2, "usage"),
        (["/pilot-desk"], 2, "usage"),
    ],
)
def test_anything_but_a_single_object_is_an_error(arguments: list[str], code: int, error: str) -> None:
    result = get(*arguments, "-o", "json")
    assert (result.code, result.stdout, result.error["code"]) == (code, "", error)


@pytest.mark.parametrize(
    ("value", "error"), [(b"k8s:enc:aescbc:v1:anchor-1:\x00", "object_encrypted"), (b"k8s\0\x0a\x7f", "object_damaged")]
)
def test_a_value_that_cannot_be_shown_says_why(tmp_path: Path, value: bytes, error: str) -> None:
    file = tmp_path / "made.db"
    file.write_bytes(with_checksum(etcd_database([put(2, b"/registry/secrets/harbour/door-code", value)])))
    result = holdfast("snapshot", "get", str(file), "secret/door-code", "-o", "json")
    assert (result.code, result.error["code"]) == (1, error)
    assert error != "object_encrypted" or "aescbc:anchor-1" in result.error["message"]


def test_control_characters_are_escaped(tmp_path: Path) -> None:
    text = "\x1b[31mred [bold]"
    found = {"apiVersion": "example.com/v1", "kind": "Note", "metadata": {"name": "a"}, "text": text}
    file = tmp_path / "made.db"
    record = put(2, b"/registry/example.com/notes/a", json.dumps(found, ensure_ascii=False).encode())
    file.write_bytes(with_checksum(etcd_database([record])))
    for form, read in (("json", json.loads), ("yaml", yaml.safe_load)):
        result = holdfast("snapshot", "get", str(file), "note/a", "-o", form)
        assert "\x1b" not in result.stdout
        assert read(result.stdout)["text"] == text
