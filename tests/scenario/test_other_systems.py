"""Holdfast on macOS and on Windows, as builders/other_systems.py imitates them, and as a container's first process."""

import os
import plistlib
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest

from builders.embedded import PROJECT
from builders.folder_copies import CopiedFolder
from builders.folder_user import FolderUser
from builders.kubeadm_node import KubeadmCluster, kubeadm_cluster
from builders.node import require_nodes
from builders.other_systems import bsd_path, imitation
from builders.shifted_clock import ShiftedClock
from builders.stranger import POWER_CUT, PROGRAMS
from builders.waiting import wait_for
from holdfast.adapters.drill_sandbox.child import kill_with_parent_argv
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

README = (PROJECT / "README.md").read_text()
WITHOUT_AWS = re.findall(
    r"^    (holdfast .*)$", README.partition("**Without AWS,**")[2].partition("**")[0], re.MULTILINE
)
ETCD = etcd_binary("etcd").parent
CONFIG_MAP = b'{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "new", "namespace": "default"}}'
needs_zsh = pytest.mark.skipif(not shutil.which("zsh"), reason="zsh is not installed; `make test-rest` installs it")


class MacUser(FolderUser):
    def __init__(self, folder: Path, cluster: KubeadmCluster) -> None:
        super().__init__(folder, cluster.nodes, source=imitation(folder.with_name("macos"), "macos"))
        long_folder = folder / ("T" * 60)  # like macOS's own
        long_folder.mkdir()
        self._environment |= {"TMPDIR": str(long_folder), "PATH": f"{PROGRAMS}:{ETCD}:{bsd_path(folder / 'bsd')}"}

    def paste(self, text: str) -> str:
        """Paste into an interactive zsh, and return what it has printed."""
        zsh = ["zsh", "--no-rcs", "--interactive", "--no-zle"]
        streams = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        environment = self._environment | {"PS1": "", "PS2": ""}
        return str(subprocess.run(zsh, input=text, cwd=self.folder, env=environment, text=True, **streams).stdout)  # type: ignore[call-overload]


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[KubeadmCluster]:
    with kubeadm_cluster(tmp_path / "nodes", 3, api=True) as started:
        yield started


@needs_zsh
@pytest.mark.parametrize("login", ["", pytest.param("--own-ssh", marks=pytest.mark.exhaustive)], ids=["key", "own-ssh"])
def test_a_mac_backs_up_captures_drills_diagnoses_and_restores(
    cluster: KubeadmCluster, tmp_path: Path, login: str
) -> None:
    user = MacUser(tmp_path / "user", cluster)
    *lines, scheduler_line = (
        line.replace("s3://backups --to-endpoint https://s3.example", "./copy") for line in WITHOUT_AWS
    )
    printed = user.paste(re.sub(r"--ssh .*", f"-F config {login} --ssh n1 n2 n3", "\n".join(lines)) + "\n")
    assert re.findall("error.*|zsh:.*", printed) == []
    assert len(user.verified_backups()) == 1

    user.edit_cluster(continuous={"every": "10s"}, drill=False)
    with user.start(scheduler_line.removeprefix("holdfast ")) as scheduler:
        try:
            revision = cluster.writer().put(b"/registry/configmaps/default/new", CONFIG_MAP)
            wait_for(lambda: log_end(user) >= revision, "a capture", 120, max_poll_s=3)
        finally:
            scheduler.terminate()
    assert "error" not in (user.folder / "output").read_text()
    user.shell("holdfast drill run prod-1 --wait")
    user.shell("holdfast recover --data ./other --from ./copy --recovery-key holdfast-recovery-key.txt")

    cluster.nodes[2].stop()
    assert "cannot reach n3" in user.shell("holdfast member status prod-1")
    cluster.nodes[2].start()
    for node in cluster.nodes:
        node.run("sh", text=POWER_CUT)
    user.shell("echo prod-1 | script -qec 'holdfast restore run prod-1 --wait' /dev/null")
    assert cluster.client().key_count(cluster.endpoints[0], "/registry/configmaps/default/new") == 1

    runbook = max(user.data.glob("snapshots/prod-1/2*/runbook.md")).read_text()
    user.shell("mkdir holdfast-restore && holdfast backup signing-key >holdfast-restore/public-key.pem")
    blocks = re.findall(r"^```sh\n(.*?)^```$", runbook.partition("\n## Prepare\n")[2], re.DOTALL | re.MULTILINE)
    on_workstation = blocks[: next(number for number, block in enumerate(blocks) if "# on " in block)]
    printed = user.paste("".join(block for block in on_workstation if "scp " not in block))
    (expected,) = re.findall(r"both hashes are `(\w+)`", runbook)
    assert (printed.count(expected), "Verified OK" in printed) == (3, True), printed
    assert re.findall("illegal.*|zsh:.*|FAILED.*", printed) == []


def log_end(user: FolderUser) -> int:
    return max((int(each["last_revision"]) for each in user.json("timeline prod-1 --limit 0")["ranges"]), default=0)


@pytest.mark.exhaustive
def test_the_script_of_the_macos_job_passes_on_the_imitation(tmp_path: Path) -> None:
    path, python = f"{PROGRAMS}:{ETCD}:{bsd_path(tmp_path / 'bsd')}", str(imitation(tmp_path / "macos", "macos"))
    environment = {"PATH": path, "PYTHONPATH": python, "HOME": str(tmp_path)}
    result = subprocess.run([PROJECT / ".ci/own_etcd.sh"], env=environment, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.exhaustive
def test_the_launchd_job_makes_up_a_backup_when_the_laptop_wakes(tmp_path: Path) -> None:
    job = plistlib.loads((PROJECT / "docs/examples/holdfast-scheduler.plist").read_bytes())
    clock, home = ShiftedClock(tmp_path / "clock"), tmp_path / "user"
    with kubeadm_cluster(tmp_path / "nodes", 1, api=True) as cluster:
        user = FolderUser(home, cluster.nodes, home / "holdfast-data")
        user.register()
        user.edit_cluster(continuous=False, drill=False)
        (home / "Library/Logs").mkdir(parents=True)
        log = home / "Library/Logs/holdfast-scheduler.log"
        environment = {"HOME": str(home), "PATH": f"{PROGRAMS}:/usr/bin", "PYTHONPATH": str(clock.folder)}
        with subprocess.Popen(job["ProgramArguments"], env=environment) as scheduler:
            try:
                wait_for(lambda: log.exists() and "running the schedules" in log.read_text(), "the scheduler")
                cluster.nodes[0].stop()  # a laptop's network comes back after its programs
                clock.move(timedelta(hours=15))
                wait_for(lambda: re.search(r"-r-\w+ failed", log.read_text()), "the first attempt", 180)
                cluster.nodes[0].start()
                clock.move(timedelta(minutes=6))
                wait_for(lambda: re.search(r"-r-\w+ succeeded", log.read_text()), "the backup", 180)
            finally:
                scheduler.kill()


def test_without_prctl_a_drills_program_still_dies_with_holdfast(tmp_path: Path) -> None:
    start = "import subprocess, time; from holdfast.adapters.drill_sandbox.child import kill_with_parent_argv as argv; "
    script = f"{start}subprocess.Popen(argv('/bin/sh', '-c', 'echo started; exec sleep 99')); time.sleep(99)"
    environment = os.environ | {"PYTHONPATH": str(imitation(tmp_path / "macos", "macos"))}
    with subprocess.Popen([sys.executable, "-c", script], env=environment, stdout=subprocess.PIPE) as parent:
        assert parent.stdout
        assert parent.stdout.readline() == b"started\n"
        parent.kill()
        parent.wait()
        assert parent.communicate(timeout=20)[0] == b""  # the program held the other end of the pipe
    assert subprocess.run(kill_with_parent_argv("/bin/true"), check=False).returncode == 0


@pytest.mark.parametrize(
    "line",
    [
        "cluster init prod-1 --ssh root@127.0.0.1:1 --data data",
        "recover --from ./copy --recovery-key key --data data",
        "scheduler --data data",
        "deploy --yes",
        "demo",
        "local up",
        "member status --ssh n1",
    ],
)
def test_on_windows_a_command_that_cannot_work_names_wsl_and_the_image(tmp_path: Path, line: str) -> None:
    result = on_windows(tmp_path, line)
    assert (result.returncode, "WSL" in result.stderr, "image" in result.stderr) == (2, True, True), result.stderr
    assert not (tmp_path / "data").exists()


def test_on_windows_the_client_of_a_stack_reports_its_own_errors(tmp_path: Path) -> None:
    assert "error[aws_credentials_missing]" in on_windows(tmp_path, "status").stderr


def on_windows(folder: Path, line: str) -> subprocess.CompletedProcess[str]:
    environment = {"PYTHONPATH": str(imitation(folder / "windows", "windows")), "HOME": str(folder)}
    command = [str(PROGRAMS / "holdfast"), *line.split()]
    environment["AWS_EC2_METADATA_DISABLED"] = "true"
    return subprocess.run(command, cwd=folder, env=environment, input="", capture_output=True, text=True, check=False)


def test_as_pid_1_the_scheduler_ends_on_sigterm(tmp_path: Path) -> None:
    require_nodes()
    CopiedFolder(tmp_path).register()
    command = ["unshare", "--pid", "--fork", "--kill-child", f"{PROGRAMS}/holdfast", "scheduler", "--data", "data"]
    with subprocess.Popen(command, cwd=tmp_path, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE) as container:
        try:
            assert container.stderr
            assert b"running the schedules" in container.stderr.readline()
            os.kill(int(Path(f"/proc/{container.pid}/task/{container.pid}/children").read_text()), signal.SIGTERM)
            assert container.wait(10) == 143
        finally:
            container.kill()


def test_a_user_without_a_home_has_no_contexts(tmp_path: Path) -> None:
    no_entry = "import pwd; pwd.getpwuid = lambda uid: {}[uid]; from holdfast.cli.main import run; run()"
    command = [sys.executable, "-c", no_entry, "context", "list"]
    result = subprocess.run(command, cwd=tmp_path, env={}, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
