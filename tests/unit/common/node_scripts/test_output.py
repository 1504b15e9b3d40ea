"""Progress messages and captured output, in a step and in an operator's shell."""

import json
import shlex
import subprocess
from pathlib import Path

import pytest

from holdfast.common import node_scripts as node

SHELLS = ("dash", "bash --posix", "busybox sh")
VENDOR = """echo begun
printf 'it says "no" to C:\\\\n\\n'
sleep 1
echo over >&2
exit 7
"""

every_shell = pytest.mark.parametrize("shell", SHELLS)


def run_shell(shell: str, folder: Path, functions: str, text: str) -> subprocess.CompletedProcess[str]:
    (folder / "vendor").write_text(VENDOR)
    return subprocess.run(
        [*shlex.split(shell), "-c", functions + text], cwd=folder, capture_output=True, text=True, timeout=30
    )


@every_shell
def test_program_output_becomes_the_step_progress_and_the_exit_code_is_kept(tmp_path: Path, shell: str) -> None:
    text = "run_with_progress ./words sh ./vendor & sleep 0.5; cat ./saying; wait $!; echo ended $?\n"
    completed = run_shell(shell, tmp_path, node.script("common"), text)
    assert completed.stderr.splitlines() == ["begun", 'it says "no" to C:\\n', "ended 7"], completed
    assert (tmp_path / "words").read_text().splitlines() == ["begun", 'it says "no" to C:\\n', "over"]
    assert (tmp_path / "saying").read_text() == (tmp_path / "words").read_text()


@every_shell
def test_say_replaces_the_progress_without_touching_the_program_output(tmp_path: Path, shell: str) -> None:
    text = "say first; run_with_progress ./words sh ./vendor; say 'looking at the members'\n"
    run_shell(shell, tmp_path, node.script("common"), text)
    assert (tmp_path / "saying").read_text() == "looking at the members\n"
    assert (tmp_path / "words").read_text().splitlines()[-1] == "over"
    assert "first" not in (tmp_path / "words").read_text()


def test_step_continues_if_progress_cannot_be_written(tmp_path: Path) -> None:
    (tmp_path / "saying.new").mkdir()
    completed = run_shell("dash", tmp_path, node.script("common"), "say words; result '{}'\n")
    assert (completed.returncode, completed.stdout, completed.stderr) == (0, "{}\n", "")


@every_shell
def test_operator_sees_program_output_while_it_runs(tmp_path: Path, shell: str) -> None:
    text = "say 'now it begins'; run_with_progress ./words sh ./vendor; echo ended $?\n"
    completed = run_shell(shell, tmp_path, node.runbook_functions(), text)
    assert completed.stderr.splitlines() == ["now it begins", "begun", 'it says "no" to C:\\n', "over"]
    assert completed.stdout == "ended 7\n"
    assert (tmp_path / "words").read_text().splitlines()[-1] == "over"


@every_shell
def test_the_last_twelve_lines_are_json_strings(tmp_path: Path, shell: str) -> None:
    lines = [*(f"line {number}" for number in range(20)), "", 'it says "no" to C:\\n', "\033[31mred\ttab", "x" * 500]
    (tmp_path / "words").write_text("\n".join(lines))
    completed = run_shell(
        shell, tmp_path, node.script("openshift/functions/openshift"), 'printf "[%s]" "$(last_lines ./words)"\n'
    )
    last_lines = json.loads(completed.stdout)
    assert len(last_lines) == 12
    assert last_lines[-3:] == ['it says "no" to C:\\n', " [31mred tab", "x" * 300]
    assert last_lines[0] == "line 11"


@every_shell
def test_program_without_output_has_no_last_lines(tmp_path: Path, shell: str) -> None:
    (tmp_path / "words").touch()
    assert run_shell(shell, tmp_path, node.script("openshift/functions/openshift"), "last_lines ./words\n").stdout == ""


WAIT_SCRIPT = """
limit_s=9 looks=0 output=stale
lacks() {
	looks=$((looks + 1))
	[ $looks -lt 4 ] || return 0
	[ $looks -eq 1 ] || output="$((looks / 2)) of 2 are ready"
	return 1
}
wait_for lacks && echo over
"""


@every_shell
def test_wait_reports_what_is_missing_and_no_stale_output(tmp_path: Path, shell: str) -> None:
    functions = node.script("common") + node.script("restore")
    completed = run_shell(shell, tmp_path, functions, WAIT_SCRIPT.replace("echo over", "cat saying"))
    assert completed.stderr.splitlines() == ["1 of 2 are ready"], completed


@every_shell
def test_wait_prints_an_unchanged_status_only_once_in_a_runbook(tmp_path: Path, shell: str) -> None:
    completed = run_shell(shell, tmp_path, node.runbook_functions(), WAIT_SCRIPT)
    assert (completed.stdout, completed.stderr) == ("over\n", "1 of 2 are ready\n")
