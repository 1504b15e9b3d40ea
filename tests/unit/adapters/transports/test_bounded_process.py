import subprocess
import tempfile

import pytest

from holdfast.adapters.transports.bounded_process import OutputLimitError, run_bounded


def run(script: str, text: bytes = b"", timeout_s: int | None = None) -> tuple[int, bytes]:
    with tempfile.TemporaryFile() as errors:
        return run_bounded(["sh", "-c", script], text, errors, timeout_s, new_session=True)


def test_more_than_a_pipe_holds_goes_in_and_comes_out() -> None:
    text = bytes(range(256)) * 4096
    assert run("sleep 0.3; cat; exit 3", text) == (3, text)
    assert run("echo unread", text) == (0, b"unread\n")


@pytest.mark.parametrize("script", ["exec yes", "exec yes >&2"])
def test_a_program_that_prints_without_end_is_ended(script: str) -> None:
    with pytest.raises(OutputLimitError):
        run(script)


def test_a_child_that_keeps_the_output_open_does_not_prolong_the_timeout() -> None:
    with pytest.raises(subprocess.TimeoutExpired):
        run("sleep 5; :", timeout_s=1)
