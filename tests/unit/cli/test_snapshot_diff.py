"""`holdfast snapshot diff`: what changed between two snapshot files."""

import json
from pathlib import Path
from typing import Any

import pytest

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.command_line import holdfast
from builders.object_backups import ENCRYPTION_CONFIG
from builders.stored_objects import DATA

OLD, NEW = (str(DATA / f"kubeadm-134-{name}.db.zst") for name in "ab")


def changes(*arguments: str) -> list[dict[str, Any]]:
    result = holdfast("snapshot", "diff", *arguments, "-o", "json")
    assert result.code == 0, result.stderr
    assert result.value["unreadable"] == []
    found: list[dict[str, Any]] = result.value["changes"]
    return found


def rows(found: list[dict[str, Any]]) -> set[tuple[str, ...]]:
    return {(each["change"], each["kind"], each["namespace"] or "-", each["name"]) for each in found}


def test_diff_lists_exactly_the_changes_that_were_made() -> None:
    made = {tuple(line.split("\t")) for line in (DATA / "kubeadm-134-a-to-b.tsv").read_text().splitlines()}
    everything = changes(OLD, NEW, "--all")
    assert rows([each for each in everything if each["kind"] not in ("Event", "Lease")]) == made
    assert {"Event", "Lease"} <= {each["kind"] for each in everything}
    found = changes(OLD, NEW)
    assert rows(found) == {row for row in made if row[0] not in ("status", "touched")}
    assert not [each for each in found if any(path.startswith("status") for path in each["fields"])]
    by_name = {(each["kind"], each["name"]): each for each in found}
    image = by_name["Deployment", "pilot-desk"]
    assert "spec.template.spec.containers[0].image" in image["fields"]
    assert [each["name"] for each in image["by"]] == ["kubectl-set"]
    secret = by_name["Secret", "oil-store"]
    assert (secret["fields"], [each["name"] for each in secret["by"]]) == (["data.litres"], ["kubectl-patch"])
    assert by_name["Secret", "stairs-key"]["by"] == []


def test_namespace_and_kind_select() -> None:
    found = changes(OLD, NEW, "-n", "lighthouse", "--kind", "secrets")
    assert rows(found) == {
        ("changed", "Secret", "lighthouse", "oil-store"),
        ("removed", "Secret", "lighthouse", "stairs-key"),
    }


def test_a_snapshot_does_not_differ_from_itself() -> None:
    assert holdfast("snapshot", "diff", OLD, OLD, "--all").stdout.startswith("no differences found\nnote: compared ")


def snapshot(file: Path, first: int, values: dict[str, bytes]) -> str:
    records = [put(at, f"/registry/{key}".encode(), value) for at, (key, value) in enumerate(values.items(), first)]
    file.write_bytes(with_checksum(etcd_database(records)))
    return str(file)


def test_encrypted_and_damaged_values_are_reported_and_skipped(tmp_path: Path) -> None:
    def note(text: str) -> bytes:
        found = {"apiVersion": "example.com/v1", "kind": "Note", "metadata": {"name": "a"}, "text": text}
        return json.dumps(found).encode()

    encrypted = b"k8s:enc:aescbc:v1:anchor-1:"
    definition = json.dumps(
        {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": "moorings.example.com"},
            "spec": {"names": {"kind": "Mooring"}},
        }
    ).encode()
    defined = {
        "apiextensions.k8s.io/customresourcedefinitions/moorings.example.com": definition,
        "example.com/moorings/harbour/east-1": encrypted + b"3",
    }
    names = ("secrets/harbour/code", "pods/harbour/lamp", "example.com/notes/a")
    old = snapshot(tmp_path / "old.db", 2, dict(zip(names, (encrypted + b"1", b"k8s\0", note("one")), strict=True)))
    later = dict(zip(names, (encrypted + b"2", b"k8s\0\x0a\x7f", note("two")), strict=True))
    new = snapshot(tmp_path / "new.db", 9, later | defined)
    found = holdfast("snapshot", "diff", old, new, "-o", "json").value
    assert [(each["kind"], each["change"], each["fields"]) for each in found["changes"]] == [
        ("CustomResourceDefinition", "added", []),
        ("Note", "changed", ["text"]),
        ("Mooring", "added", None),
        ("Secret", "changed", None),
    ]
    assert [each["key"] for each in found["unreadable"]] == ["/registry/pods/harbour/lamp"]


def board(spec: Any) -> bytes:
    return json.dumps({"apiVersion": "a.example/v1", "kind": "Board", "metadata": {"name": "b"}, "spec": spec}).encode()


@pytest.mark.parametrize(
    ("before", "after", "fields"),
    [
        ({"a": True}, {"a": 1}, ["spec.a"]),
        ({"a": [0]}, {"a": [False]}, ["spec.a[0]"]),
        ({}, {"a": None}, ["spec.a"]),
        ({"a": 1, "b": 1}, {"a": 1.0, "b": 2}, ["spec.b"]),
    ],
)
def test_values_are_compared_as_json(tmp_path: Path, before: Any, after: Any, fields: list[str]) -> None:
    old = snapshot(tmp_path / "old.db", 2, {"a.example/boards/b": board(before)})
    new = snapshot(tmp_path / "new.db", 3, {"a.example/boards/b": board(after)})
    assert [each["fields"] for each in changes(old, new)] == [fields]


def test_a_kind_that_only_one_snapshot_has_can_be_selected(tmp_path: Path) -> None:
    one = snapshot(tmp_path / "one.db", 2, {"a.example/boards/b": board(1)})
    other = snapshot(tmp_path / "other.db", 3, {"ranges/serviceips": b"k8s\0"})
    for files in ((one, other), (other, one)):
        assert holdfast("snapshot", "diff", *files, "--kind", "board", "-o", "name").stdout == "board.a.example/b\n"


def test_a_changed_key_that_holds_no_object_keeps_the_result_from_being_clean(tmp_path: Path) -> None:
    keys = (b"/calico/ipam/v2/handle/shop/a", b"compact_rev_key", b"/registry/ranges/serviceips")
    old, new = tmp_path / "old.db", tmp_path / "new.db"
    for file, first in ((old, 2), (new, 9)):
        file.write_bytes(with_checksum(etcd_database([put(at, key, b"1") for at, key in enumerate(keys, first)])))
    for selection in ((), ("-n", "sh*")):
        shown = holdfast("snapshot", "diff", str(old), str(new), *selection).stdout
        assert "no differences" not in shown
        assert f"1 etcd key may differ but cannot be compared as objects: {keys[0].decode()}" in shown


def test_a_misspelled_namespace_is_not_free_of_differences() -> None:
    shown = holdfast("snapshot", "diff", OLD, NEW, "-n", "kube-public,harbuor").stdout
    assert shown == "inconclusive: not everything could be compared\nwarning: no namespace matches harbuor\n"


def test_a_wrong_encryption_configuration_is_reported(tmp_path: Path) -> None:
    old, new = (
        snapshot(tmp_path / f"{revision}.db", revision, {"secrets/shop/a": b"k8s:enc:aescbc:v1:lost:" + bytes(32)})
        for revision in (2, 3)
    )
    for command in (("diff", old, new), ("list", old, "--count")):
        shown = holdfast("snapshot", *command, "--encryption-config", str(ENCRYPTION_CONFIG)).stdout
        assert "warning: 1 object could not be decrypted" in shown
        assert "lost" in shown


def test_a_kind_that_is_named_is_compared() -> None:
    assert {each["kind"] for each in changes(OLD, NEW, "--kind", "events,leases")} == {"Event", "Lease"}


def test_a_namespace_includes_its_namespace_object() -> None:
    removed = ("removed", "Namespace", "-", "ferry")
    assert rows(changes(OLD, NEW, "-n", "ferry", "--kind", "ns")) == {removed}
    assert removed in rows(changes(OLD, NEW, "-n", "fer*"))


@pytest.mark.parametrize("selection", [("-l", "teir=web"), ("-n", "harbour", "--kind", "pv")])
def test_a_selection_that_matches_nothing_is_inconclusive(selection: tuple[str, ...]) -> None:
    shown = holdfast("snapshot", "diff", OLD, NEW, *selection).stdout
    assert shown == "inconclusive: not everything could be compared\nwarning: no object matches the selection\n"


def test_a_selector_that_matches_only_unchanged_objects_is_conclusive() -> None:
    assert holdfast("snapshot", "diff", OLD, OLD, "-l", "tier", "-o", "json").value["complete"]


def test_identical_values_are_said_not_to_be_decoded(tmp_path: Path) -> None:
    file = snapshot(tmp_path / "a.db", 2, {"secrets/shop/a": b"\xffjunk", "events/shop/a": b""})
    shown = holdfast("snapshot", "diff", file, file).stdout
    assert shown == "no differences found\nnote: compared 1 stored value, 1 by bytes alone, without decoding\n"


def test_a_wrong_encryption_configuration_is_reported_without_changes(tmp_path: Path) -> None:
    file = snapshot(tmp_path / "a.db", 2, {"secrets/shop/a": b"k8s:enc:aescbc:v1:lost:" + bytes(32)})
    shown = holdfast("snapshot", "diff", file, file, "--encryption-config", str(ENCRYPTION_CONFIG)).stdout
    assert "warning: an unchanged object could not be decrypted" in shown
