"""Error handling of the command line: exit codes, streams and formats."""

import subprocess
import sys
from pathlib import Path

import pytest

from builders.command_line import holdfast
from builders.services import services_with
from holdfast.cli.errors import run_guarded
from holdfast.errors import DamagedError, HoldfastError, InvalidInputError, PermanentError, RefusedError, TransientError
from holdfast.version import release

PROGRAM = (sys.executable, "-c", "from holdfast.cli.main import run; run()")


def raising(error: BaseException) -> int:
    def work() -> None:
        raise error

    return run_guarded(work, as_json=False)


@pytest.mark.parametrize(
    ("family", "code"),
    [(TransientError, 1), (PermanentError, 1), (DamagedError, 1), (InvalidInputError, 2), (RefusedError, 3)],
)
def test_the_family_decides_the_exit_code(
    family: type[HoldfastError], code: int, capsys: pytest.CaptureFixture[str]
) -> None:
    assert raising(family("some_code", "what happened", hint="what to do")) == code
    captured = capsys.readouterr()
    assert captured.err == "error[some_code]: what happened\nhint: what to do\n"
    assert captured.out == ""


def test_ctrl_c_ends_with_130_and_no_stack_trace(capsys: pytest.CaptureFixture[str]) -> None:
    assert raising(KeyboardInterrupt()) == 130
    assert capsys.readouterr().err == "interrupted\n"


def test_unexpected_exception_prints_one_line_and_suggests_debug(capsys: pytest.CaptureFixture[str]) -> None:
    assert raising(ValueError("first\nsecond")) == 1
    lines = capsys.readouterr().err.splitlines()
    assert lines[0] == "error[unexpected]: ValueError: first"
    assert "--debug" in lines[1]


def test_debug_shows_the_stack_trace(capsys: pytest.CaptureFixture[str]) -> None:
    def work() -> None:
        raise ValueError("deep")

    assert run_guarded(work, as_json=False, debug=True) == 1
    assert "Traceback" in capsys.readouterr().err


def test_unwritable_file_is_not_reported_as_a_bug(capsys: pytest.CaptureFixture[str]) -> None:
    assert raising(PermissionError(13, "Permission denied", "/etc/x")) == 1
    assert capsys.readouterr().err.startswith("error[file_failed]: /etc/x: Permission denied")


def test_errors_are_json_on_standard_error_with_json_output() -> None:
    result = holdfast("backup", "list", "nobody", "-o", "json", services=services_with())
    assert result.code == 1
    assert result.stdout == ""
    assert result.error["code"] == "cluster_unknown"
    assert set(result.error) == {"code", "family", "message", "hint"}


def test_wrong_usage_is_json_too() -> None:
    result = holdfast("backup", "list", "--nonsense", "-o", "json")
    assert (result.code, result.error["code"], result.error["family"]) == (2, "usage", "invalid")
    assert "--nonsense" in result.error["message"]


@pytest.mark.parametrize(
    "arguments",
    [["nonsense"], ["backup", "show"], ["backup", "list", "a", "b"], ["-o", "xml", "cluster", "list"], ["run"]],
)
def test_wrong_usage_exits_2(arguments: list[str]) -> None:
    assert holdfast(*arguments).code == 2


def test_the_version_is_printed_and_nothing_else() -> None:
    assert holdfast("--version").stdout == f"holdfast {release()}\n"


def test_missing_command_shows_the_commands_and_exits_as_a_usage_error() -> None:
    result = holdfast()
    assert result.code == 2
    assert "snapshot" in result.stdout + result.stderr


def test_closed_pipe_prints_no_stack_trace(tmp_path: Path) -> None:
    with subprocess.Popen([*PROGRAM, "--help"], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdout
        assert process.stderr
        process.stdout.close()
        output = process.stderr.read().decode()
    assert "Traceback" not in output
    assert "Exception ignored" not in output


def test_help_and_listings_load_no_slow_modules() -> None:
    script = "import sys; from holdfast.cli.main import main; main(['--help']); print(*sys.modules, file=sys.stderr)"
    script += "; import holdfast.runtime.wiring, holdfast.catalogue.short_ids; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    loaded = set(done.stderr.split())
    assert "holdfast.cli.main" in loaded
    assert loaded.isdisjoint({"boto3", "botocore", "grpc", "pydantic", "zstandard"})
    for_a_list = set(done.stdout.splitlines()[-1].split())
    assert "holdfast.runtime.wiring.services" in for_a_list
    assert for_a_list.isdisjoint({"boto3", "grpc", "cryptography", "zstandard"})
