"""The Ceph gateway that tests and benchmarks use starts quickly and never leaves processes behind."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from builders.ceph import CephError, CephGateway, ceph_gateway
from builders.embedded import PROJECT
from builders.proc import scan_processes
from builders.waiting import wait_for

pytestmark = pytest.mark.exhaustive
_START_GATEWAY = """
import sys
from pathlib import Path
sys.path.insert(0, sys.argv[1])
from builders.ceph import ceph_gateway
with ceph_gateway(Path(sys.argv[2])):
    print("up", flush=True)
    sys.stdin.read()
"""


def daemons_of(folder: Path) -> list[str]:
    """Return the command lines of the processes that use this directory's ceph.conf."""

    def command_line(process: Path) -> str | None:
        line = (process / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
        return line if f"{folder}/ceph.conf" in line else None

    return scan_processes(command_line)


def test_gateway_runs_three_daemons_and_stops_them_on_exit(gateway: CephGateway, tmp_path: Path) -> None:
    with ceph_gateway(tmp_path / "c"):
        assert len(daemons_of(tmp_path / "c")) == 3
    assert daemons_of(tmp_path / "c") == []


def test_daemons_stop_if_the_block_raises(gateway: CephGateway, tmp_path: Path) -> None:
    with pytest.raises(CephError, match="the test says so"), ceph_gateway(tmp_path / "c"):
        raise CephError("the test says so")
    assert daemons_of(tmp_path / "c") == []


def test_daemons_stop_if_the_parent_process_is_killed(gateway: CephGateway, tmp_path: Path) -> None:
    folder = tmp_path / "c"
    command = [sys.executable, "-c", _START_GATEWAY, str(PROJECT / "tests"), str(folder)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as starter:
        assert starter.stdout
        assert starter.stdout.readline() == b"up\n"
        assert len(daemons_of(folder)) == 3
        os.kill(starter.pid, signal.SIGKILL)
    wait_for(lambda: not daemons_of(folder), "Ceph's daemons to exit", within_s=10)


def test_daemon_that_fails_to_start_is_named_in_the_error(gateway: CephGateway, tmp_path: Path) -> None:
    with pytest.raises(CephError, match="radosgw exited"), ceph_gateway(tmp_path / "c", options="rgw zone=nowhere"):
        raise AssertionError("it started in a zone that does not exist")
    assert daemons_of(tmp_path / "c") == []
