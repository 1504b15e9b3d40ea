"""Starting and stopping the embedded stack: its port, a repeated `up`, and process cleanup."""

import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from builders import embedded
from builders.probe import Probe
from builders.proc import scan_processes
from builders.waiting import wait_for
from holdfast.errors import RefusedError
from holdfast.runtime.workstation.home import Home
from holdfast_emulator import processes, stack
from holdfast_emulator.localstack import DEFAULT_PORT

pytestmark = pytest.mark.exhaustive


def test_free_port_is_chosen_when_the_default_is_in_use(probe: Probe) -> None:
    assert probe.info.port != DEFAULT_PORT


def test_the_stack_listens_on_loopback_only(probe: Probe) -> None:
    """If the stack listened on all interfaces, its port could not be bound on another loopback address."""
    with socket.create_server(("127.0.0.2", probe.info.port)) as other:
        assert other.getsockname()[1] == probe.info.port


def test_the_stack_never_asks_the_metadata_service_for_credentials(probe: Probe) -> None:
    variables = Path(f"/proc/{probe.info.pid}/environ").read_text().split("\0")
    assert "AWS_EC2_METADATA_DISABLED=true" in variables


def test_buckets_are_kept_in_the_folder_of_their_stack(probe: Probe) -> None:
    """A folder that all stacks share would belong to the first user who ran one."""
    probe.client("s3").create_bucket(Bucket="own", CreateBucketConfiguration={"LocationConstraint": probe.info.region})
    assert (probe.home.run / "tmp" / "s3" / "own").is_dir()


def test_second_up_reports_the_running_stack(probe: Probe) -> None:
    lines: list[str] = []
    again = stack.up(probe.home, lines.append)

    assert again == probe.info
    assert lines == [f"already running since {probe.info.started_at:%H:%M:%S} UTC"]
    assert stack.status(probe.home) == probe.info


def test_export_line_has_the_endpoint_and_test_credentials(probe: Probe) -> None:
    assert probe.info.export_line == (
        f"export AWS_ENDPOINT_URL=http://127.0.0.1:{probe.info.port} AWS_ACCESS_KEY_ID=test "
        "AWS_SECRET_ACCESS_KEY=test AWS_DEFAULT_REGION=eu-west-1"
    )


def test_explicit_port_in_use_is_refused(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken, pytest.raises(RefusedError) as caught:
        stack.up(embedded.home(tmp_path), lambda _: None, port=taken.getsockname()[1])

    assert caught.value.code == "port_in_use"


def test_interrupted_up_leaves_nothing_running(tmp_path: Path) -> None:
    home, lines = embedded.home(tmp_path), []

    def interrupt(line: str) -> None:
        lines.append(line)
        if line.startswith("uploading"):
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        stack.up(home, interrupt)

    assert lines[-1].startswith("uploading")
    assert stack.status(home) is None
    assert not _processes_of(home)


def _processes_of(home: Home) -> list[str]:
    """Find the stack's processes by working directory: LocalStack and all functions run below `home`."""
    return scan_processes(lambda process: process.name if str(home.path) in str((process / "cwd").readlink()) else None)


UP_SCRIPT = """
import sys
from pathlib import Path
from builders import embedded
from holdfast_emulator import stack
stack.up(embedded.home(Path(sys.argv[1])), lambda line: print(line, flush=True))
"""


def test_down_stops_processes_left_by_a_killed_up(tmp_path: Path) -> None:
    home = embedded.home(tmp_path)
    environment = {**os.environ, "PYTHONPATH": str(embedded.PROJECT / "tests")}
    command = [sys.executable, "-c", UP_SCRIPT, str(tmp_path)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as killed:
        assert killed.stdout is not None
        assert any(line.startswith("uploading") for line in killed.stdout)
        killed.kill()

    assert _processes_of(home)
    assert stack.status(home) is None
    assert stack.down(home) is True
    assert not _processes_of(home)


def test_functions_end_when_localstack_is_killed(probe: Probe) -> None:
    _, response = probe.invoke(do="greet", name="Ada")
    os.kill(probe.info.pid, signal.SIGKILL)

    wait_for(lambda: not Path(f"/proc/{response['pid']}").exists(), "the end of the function's process")

    assert stack.status(probe.home) is None
    assert stack.down(probe.home) is False
    assert not _processes_of(probe.home)


def test_down_leaves_no_process(probe: Probe) -> None:
    probe.invoke(do="greet", name="Ada")
    assert len(_processes_of(probe.home)) >= 2  # LocalStack and a sandbox

    assert stack.down(probe.home) is True

    assert not _processes_of(probe.home)
    assert not processes.pids_of(probe.info.stack_id)
    assert stack.status(probe.home) is None
    assert stack.down(probe.home) is False
