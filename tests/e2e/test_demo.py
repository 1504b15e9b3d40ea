"""`holdfast demo` as a user runs it: what it proves, and how it cleans up when interrupted."""

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from builders.capabilities import why_no_demo_nodes
from builders.command_line import holdfast
from builders.messages import mentions
from builders.proc import scan_processes
from builders.real_etcd import supports_revision_bump
from holdfast.runtime.workstation.etcd_binaries import ENV_VAR
from holdfast.runtime.workstation.home import find
from holdfast_emulator import stack

pytestmark = pytest.mark.exhaustive
PROJECT = Path(__file__).resolve().parents[2]
PROGRAM = (sys.executable, "-c", "from holdfast.cli.main import run; run()", "demo", "-o", "json")
PHASES = ["Started", "Snapshot", "Secrets", "Seal", "Verify", "Retain", "Finished"]
NODES = {"n1", "n2", "n3"}
# The demo takes a few minutes, and ten beside other tests on two slow cores.
DEADLINE_S = 1100
HAS_MAINTAINED_ETCD = (PROJECT / ".tools" / "etcd" / "etcd").exists()
needs_nodes = pytest.mark.skipif(bool(why_no_demo_nodes()), reason=why_no_demo_nodes())


@pytest.fixture
def home(tmp_path: Path) -> Iterator[Path]:
    """Yield the demo's home, and afterwards stop anything that a failed test left running."""
    folder = tmp_path / "home"
    yield folder
    stack.down(find(PROJECT, folder / "demo"))


def environment(home: Path) -> dict[str, str]:
    """Keep state in the test's folder, but reuse the clone's Python environments, as `holdfast local up` does."""
    prefixes = ("AWS_", "HOLDFAST_")
    kept = {name: value for name, value in os.environ.items() if not name.startswith(prefixes)}
    if not HAS_MAINTAINED_ETCD:  # do not download one
        kept[ENV_VAR] = os.environ[ENV_VAR]
    return kept | {"HOLDFAST_LOCAL_HOME": str(home), "HOLDFAST_LOCAL_ENVS": str(PROJECT / ".local" / "env")}


def processes_of(home: Path) -> list[str]:
    """Return the command lines of processes that mention `home` in their arguments, environment or mounts.

    Processes on a demo node can only be recognised by their mounts.
    """

    def matching_command_line(process: Path) -> str | None:
        arguments, *others = ((process / name).read_bytes() for name in ("cmdline", "environ", "mountinfo"))
        mentions_home = any(str(home).encode() in each for each in (arguments, *others))
        return arguments.replace(b"\0", b" ").decode(errors="replace") if mentions_home else None

    return scan_processes(matching_command_line)


def files_of(folder: Path) -> set[str]:
    return {path.name for path in folder.iterdir()} if folder.exists() else set()


@pytest.mark.timeout(1200)
def test_demo_without_namespaces_recovers_the_data_and_says_what_it_left_out(home: Path, tmp_path: Path) -> None:
    unshare = tmp_path / "unshare"
    unshare.write_text("#!/bin/sh\necho 'unshare: unshare failed: Operation not permitted' >&2\nexit 1\n")
    unshare.chmod(0o755)
    settings = environment(home) | {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    result = subprocess.run(PROGRAM, cwd=PROJECT, env=settings, capture_output=True, text=True, timeout=DEADLINE_S)

    assert result.returncode == 0, result.stderr
    demo = json.loads(result.stdout)["demo"]
    assert [each["hash"] for each in demo["data_recovery"]["hashes"].values()] == [
        demo["comparison"]["hash_source"]["hash"]
    ] * 3
    (left_out,) = (line for line in result.stderr.splitlines() if " namespaces" in line)
    assert mentions(left_out, "Operation not permitted", "--privileged")
    assert "warning" not in result.stderr or not HAS_MAINTAINED_ETCD
    assert processes_of(home) == []


@needs_nodes
@pytest.mark.timeout(1200)
def test_demo_restores_a_lost_cluster_and_cleans_up(home: Path) -> None:
    result = subprocess.run(
        PROGRAM, cwd=PROJECT, env=environment(home), capture_output=True, text=True, timeout=DEADLINE_S
    )
    assert result.returncode == 0, result.stderr
    output = json.loads(result.stdout)
    demo, comparison = output["demo"], output["demo"]["comparison"]
    assert demo["phases"] == PHASES
    assert demo["run_id"] == f"demo-{demo['backup_id']}"
    assert "-r-" in demo["backup_id"], "the schedule should start the backup, not the demo"
    hashes = {comparison[name]["hash"] for name in ("hash_file", "hash_source", "hash_restored")}
    keys = {comparison[name] for name in ("keys_verified", "keys_file", "keys_source", "keys_restored")}
    assert len(hashes) == len(keys) == 1
    assert keys == {demo["live_keys"]}
    # The source holds the keys of the snapshot file, minus those whose leases have expired since.
    assert 1500 < demo["live_keys"] <= 1620
    assert demo["raw_size"] > 7_000_000 > demo["size"]
    assert "follower" in demo["member_reason"]
    restore = demo["restore"]
    assert {each["hash"] for each in restore["hashes"].values()} == {restore["hash_backup"]["hash"]}
    bumps = HAS_MAINTAINED_ETCD or supports_revision_bump()
    assert mentions(" ".join(result.stderr.split()), "write-ahead log of", f"backup {demo['backup_id']}")
    assert ("cannot bump the revision" in result.stderr) != bumps
    assert restore["hashes"].keys() == restore["keys"].keys() == NODES
    assert set(restore["keys"].values()) == {restore["keys_backup"]}
    added = "default/made-after-the-backup"
    assert (restore["gone"], restore["kept"], restore["back"]) == ("", added, "kube-system/kubeadm-config")
    assert [each["phase"] for each in restore["phases"]] == ["Shutdown", "Restore", "RestartCluster", "Finished"]
    assert restore["approved_by"]
    assert "ConfigMap/kubeadm-config created" in result.stderr
    assert demo["point"]["revision"] > demo["point"]["base_revision"]
    assert "ConfigMap default/in-no-backup is back with its data" in result.stderr
    after, drill = demo["backup_after"], demo["drill"]
    assert (drill["result"], drill["level"], drill["restore_seconds"] > 0) == ("passed", "restored", True)
    assert after["backup_id"] != demo["backup_id"]
    assert after["hashes"].keys() == NODES
    assert {each["hash"] for each in after["hashes"].values()} == {after["hash_backup"]["hash"]}
    assert after["keys"] > 1500
    assert "1 of 1 cluster can be restored" in Path(output["page"]).read_text()
    evidence = Path(output["page"]).with_name("evidence.html")
    assert demo["backup_id"] in evidence.read_text()
    assert holdfast("evidence", "verify", str(evidence)).code == 0
    evidence.write_bytes(evidence.read_bytes().replace(b"Clusters: 1", b"Clusters: 2"))
    assert holdfast("evidence", "verify", str(evidence), "-o", "json").error["code"] == "evidence_modified"
    assert output["kept"] is None
    assert processes_of(home) == []
    assert files_of(home / "demo").isdisjoint({"work", "run", "stack.json"})


def wait_until_half_way(process: subprocess.Popen[str], home: Path, member: str) -> None:
    """Wait until LocalStack and the `member` process of every node are running: the worst moment to stop."""
    deadline = time.monotonic() + DEADLINE_S
    while time.monotonic() < deadline and process.poll() is None:
        running = processes_of(home)
        members = [line for line in running if line.startswith(member)]
        if any("localstack" in line for line in running) and len(members) == len(NODES):
            return
        time.sleep(0.1)
    raise AssertionError(f"the demo never got half way; exit code {process.poll()}")


@needs_nodes
@pytest.mark.parametrize(
    ("distribution", "member", "number"),
    [
        ("kubeadm", "etcd ", signal.SIGINT),
        pytest.param("k3s", "/opt/k3s-stand-in/k3s-server ", signal.SIGTERM, marks=pytest.mark.exhaustive),
    ],
)
def test_interrupted_demo_leaves_no_processes_or_data(
    home: Path, distribution: str, member: str, number: signal.Signals
) -> None:
    with subprocess.Popen(
        [*PROGRAM, "--distribution", distribution],
        cwd=PROJECT,
        env=environment(home),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        try:
            wait_until_half_way(process, home, member)
            process.send_signal(number)
            stdout, stderr = process.communicate(timeout=60)
        finally:
            process.kill()
    assert process.returncode == 130
    assert stdout == ""
    assert stderr.splitlines()[-1] == "interrupted"
    assert "Traceback" not in stderr
    assert processes_of(home) == []
    assert files_of(home / "demo").isdisjoint({"work", "run", "stack.json"})
