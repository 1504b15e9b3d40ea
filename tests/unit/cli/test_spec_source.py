"""A cluster file gives the same spec however it was saved, or an error with the cause and position."""

import io
import json
import re
from pathlib import Path

import pytest

from builders.command_line import holdfast
from builders.services import services_with
from builders.ssh_keys import CLIENT
from holdfast.cli.files.spec_file import load_cluster_spec, parse_cluster_spec
from holdfast.errors import InvalidInputError

EXAMPLE = Path(__file__).parents[3] / "docs" / "examples" / "cluster.yaml"
TEXT = EXAMPLE.read_text(encoding="utf-8").replace("Production,", "Produktion für")
SPEC = parse_cluster_spec(TEXT, "cluster.yaml")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_every_unicode_encoding_is_read(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "cluster.yaml"
    path.write_bytes(TEXT.encode(encoding))
    assert load_cluster_spec(path) == SPEC


@pytest.mark.parametrize(
    "text",
    [
        TEXT.replace("\n", "\r\n"),
        TEXT.replace("\n", "\r"),
        TEXT.replace(": ", ":\t").replace("\n\n", "\n\t\n"),
        TEXT.replace("\n", "\t\n"),
        TEXT.replace(" ", "\u00a0"),
        TEXT.replace("kubeadm", "kubeadm\u200b"),
        f"\ufeff{TEXT}",
        TEXT.replace("kubeadm", '"kubeadm "'),
        f"---\n{TEXT}---\n",
        f"# first\n---\n{TEXT}...\n",
        SPEC.model_dump_json(indent=2, exclude_none=True).replace("  ", "\t"),
    ],
)
def test_line_endings_spaces_and_byte_order_marks_are_ignored(text: str) -> None:
    assert parse_cluster_spec(text, "cluster.yaml") == SPEC


@pytest.mark.parametrize(
    ("content", "said"),
    [
        (b"#" * 65_537, "larger than 64 KiB"),
        (TEXT.encode("cp1252"), r"yaml:7:26: invalid UTF-8"),
        (b"id: a\n\tdriver: kubeadm\n", "yaml:2:1: .*indent with spaces, not tabs"),
    ],
)
def test_unreadable_content_is_reported_with_its_position(tmp_path: Path, content: bytes, said: str) -> None:
    path = tmp_path / "cluster.yaml"
    path.write_bytes(content)
    with pytest.raises(InvalidInputError, match=said):
        load_cluster_spec(path)


@pytest.mark.parametrize(
    ("name", "hint"), [("clusters.yaml", "did you mean .*cluster.yaml"), (".", "a single file"), ("x", "`-f -`")]
)
def test_missing_file_is_reported_with_a_hint(tmp_path: Path, name: str, hint: str) -> None:
    (tmp_path / "cluster.yaml").touch()
    with pytest.raises(InvalidInputError, match=str(tmp_path)) as caught:
        load_cluster_spec(tmp_path / name)
    assert caught.value.code == "cluster_file_unreadable"
    assert re.search(hint, caught.value.hint)


def test_file_can_come_from_standard_input_and_is_read_before_connecting(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(TEXT.replace(SPEC.id, "prod-1").encode())))
    services = services_with()
    services.credentials.put("holdfast/prod-1/ssh", json.dumps({"private_key": CLIENT.private}))
    result = holdfast("cluster", "apply", "-f", "-", "--replace", services=services)
    assert result.stdout.startswith("cluster prod-1 updated")

    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(b"id: [")))
    result = holdfast("cluster", "apply", "-f", "-", services=None)
    assert (result.code, "standard input:1:6: is not valid YAML" in result.stderr) == (2, True)
