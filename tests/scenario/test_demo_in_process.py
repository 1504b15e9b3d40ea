"""`make demo` as a user runs it. It is also the backup and the restore of a real etcd in `make test`."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from builders.capabilities import why_no_demo_nodes
from builders.embedded import PROJECT
from builders.messages import mentions
from builders.proc import scan_processes
from holdfast.runtime.workstation.etcd_binaries import ENV_VAR

PROGRAM = (sys.executable, "-c", "from holdfast.cli.main import run; run()", "demo", "--in-process")


def run_demo(home: Path, *options: str, path: str = os.environ["PATH"]) -> subprocess.CompletedProcess[str]:
    environment = {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST_")}
    environment |= {"HOLDFAST_LOCAL_HOME": str(home), ENV_VAR: os.environ[ENV_VAR], "PATH": path}
    environment["HOLDFAST_LOCAL_ENVS"] = str(home / "env")
    environment |= {"https_proxy": "http://127.0.0.1:9", "no_proxy": "localhost,127.0.0.1"}  # as in an office
    return subprocess.run(
        [*PROGRAM, *options], cwd=PROJECT, env=environment, capture_output=True, text=True, timeout=570
    )


def assert_only_reports_are_left(home: Path) -> None:
    def name_if_in_home(process: Path) -> str | None:
        texts = ((process / name).read_bytes() for name in ("cmdline", "environ", "mountinfo"))
        return process.name if any(str(home).encode() in text for text in texts) else None

    assert scan_processes(name_if_in_home) == []
    assert {each.name for each in home.rglob("*")} == {"demo-in-process", "demo.lock", "fleet.html", "holdfast.log"}


@pytest.mark.skipif(bool(why_no_demo_nodes()), reason=why_no_demo_nodes())
def test_a_power_cut_is_diagnosed_and_the_restore_keeps_the_last_write(tmp_path: Path) -> None:
    result = run_demo(tmp_path / "home", "-o", "json")

    assert result.returncode == 0, result.stderr
    demo = json.loads(result.stdout)["demo"]
    restore = demo["restore"]
    assert "-r-" in demo["backup_id"], "the schedule should start the backup"
    assert "Verify" in demo["phases"]
    assert "data_damaged" in result.stderr
    assert mentions(result.stderr, "phases", "Shutdown, Restore, RestartCluster, Finished")
    assert (restore["kept"], restore["back"]) == ("default/made-after-the-backup", None)
    assert len({each["hash"] for each in restore["hashes"].values()}) == 1
    assert restore["keys"] == dict.fromkeys(("n1", "n2", "n3"), restore["keys_backup"])
    assert restore["keys_backup"] > 1500
    assert len(result.stderr.splitlines()) <= 65
    recorded = re.findall(r'class="head">(\d+\. \w+)', (PROJECT / "docs/demo.svg").read_text())
    assert re.findall(r"^\d+\. \w+", result.stderr, re.MULTILINE) == recorded, "run: make recording"
    assert_only_reports_are_left(tmp_path / "home")


def test_without_namespaces_it_recovers_the_data_and_says_what_it_left_out(tmp_path: Path) -> None:
    unshare = tmp_path / "unshare"
    unshare.write_text("#!/bin/sh\necho 'unshare: unshare failed: Operation not permitted' >&2\nexit 1\n")
    unshare.chmod(0o755)
    result = run_demo(tmp_path / "home", path=f"{tmp_path}:{os.environ['PATH']}")

    assert result.returncode == 0, result.stderr
    assert "every member has what was lost" in result.stdout
    assert mentions(result.stderr, "Left out", "Operation not permitted")
    assert_only_reports_are_left(tmp_path / "home")


@pytest.mark.parametrize("option", ["--keep", "--distribution=k3s"])
def test_the_options_of_the_stack_are_refused(tmp_path: Path, option: str) -> None:
    result = run_demo(tmp_path / "home", option)

    assert (result.returncode, "--in-process" in result.stderr, (tmp_path / "home").exists()) == (2, True, False)
