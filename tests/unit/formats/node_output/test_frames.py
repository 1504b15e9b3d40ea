"""The sections that a node's script prints."""

import base64
import gzip

import pytest

from builders.frames import captured_output, framed_output
from holdfast.errors import PermanentError
from holdfast.formats.node_output.sections import MAX_DECOMPRESSED_BYTES, sections
from holdfast.models.command import CommandResult

NAME = "holdfast-survey-1"


def code_of(result: CommandResult) -> str:
    with pytest.raises(PermanentError) as caught:
        sections("n1: survey", NAME, result)
    assert "n1: survey" in caught.value.message
    return caught.value.code


@pytest.mark.parametrize("packed", [True, False])
def test_sections_survive_a_round_trip(packed: bool) -> None:
    original = {"about": "a=1\n", "manifest /etc/x y": "== about 3\nabc\n", "empty": ""}
    assert sections("n1", NAME, framed_output(NAME, original, gzipped=packed)) == original


def test_captured_node_output_is_parsed() -> None:
    found = sections("n1", NAME, captured_output("kubeadm-1.20-stacked"))
    assert found["about"].startswith("hostname=n1\n")
    assert "manifest /etc/kubernetes/manifests/etcd.yaml" in found


@pytest.mark.parametrize("packed", [True, False])
@pytest.mark.parametrize("kept", [30, 60, 90])
def test_incomplete_output_is_reported_as_truncated(packed: bool, kept: int) -> None:
    complete = framed_output(NAME, {"about": "hostname=n1\n" * 200}, gzipped=packed).stdout
    assert code_of(CommandResult(0, complete[: len(complete) * kept // 100])) == "node_output_truncated"


def test_truncation_flag_from_the_transport_is_respected() -> None:
    complete = framed_output(NAME, {"about": "a=1\n"}).stdout
    assert code_of(CommandResult(0, complete, truncated=True)) == "node_output_truncated"


def test_an_output_of_another_program_is_unreadable() -> None:
    assert code_of(CommandResult(0, "Welcome to Debian\n")) == "node_output_unreadable"
    assert code_of(framed_output("holdfast-survey-2", {"about": ""})) == "node_output_unreadable"


def test_section_with_a_wrong_length_is_unreadable() -> None:
    body = "== about 2\nabc\n"
    assert code_of(CommandResult(0, f"{NAME} plain {len(body)}\n{body}")) == "node_output_unreadable"


def test_decompression_bomb_is_unreadable() -> None:
    line = base64.b64encode(gzip.compress(b"a" * (MAX_DECOMPRESSED_BYTES + 1))).decode()
    assert code_of(CommandResult(0, f"{NAME} gzip 9\n{line}\n")) == "node_output_unreadable"


@pytest.mark.parametrize(("exit_code", "expected"), [(1, "exit code 1: no such thing"), (124, "timed out")])
def test_failed_script_is_reported_with_its_stderr(exit_code: int, expected: str) -> None:
    with pytest.raises(PermanentError, match=expected) as caught:
        sections("n1: survey", NAME, CommandResult(exit_code, "", "no such\nthing"))
    assert caught.value.code == "node_command_failed"
