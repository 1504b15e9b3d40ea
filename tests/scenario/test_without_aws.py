"""`holdfast local up --data` on a real kubeadm: only the data folder survives the stack and the cluster's machine."""

import json
import os
import shutil
import signal
import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
import yaml

from builders import embedded
from builders.capabilities import small_disk
from builders.kubeadm_node import kubeadm_cluster
from builders.stranger import Stranger
from builders.waiting import wait_for
from holdfast_emulator import deploy, processes, stack
from holdfast_emulator.etcd_member import free_port
from holdfast_emulator.machines.machine import Machine
from lab.cluster import KubernetesCluster, Site, why_no_kubernetes

RETENTION = {"keep_last": 1, "keep_at_least": 1}

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(bool(why_no_kubernetes()), reason=why_no_kubernetes()),
]


class Laptop:
    """A user's machine with its own stack, and an SSH tunnel from the node to it."""

    def __init__(self, cleanup: ExitStack, folder: Path, node: Machine, data: Path) -> None:
        self._user, home, port = Stranger(folder, [node]), embedded.home(folder / "stack"), free_port()
        cleanup.callback(stack.down, home)
        settings = {"HOLDFAST_LOCAL_HOME": str(home.path), "HOLDFAST_LOCAL_ENVS": str(home.environments)}
        command = [f"{embedded.PROJECT}/.venv/bin/holdfast", "local", "up", f"--data={data}", f"--port={port}"]
        started = subprocess.run(command, env=os.environ | settings, capture_output=True, text=True, check=False)
        assert (started.returncode, "warning" in started.stderr) == (0, False), started.stderr
        info = stack.status(home)
        assert info
        self.stack = info
        tunnel = ["ssh", "-F", f"{folder}/config", "-NR", f"{port}:127.0.0.1:{port}", node.name]
        cleanup.callback(cleanup.enter_context(subprocess.Popen(tunnel, stdin=subprocess.DEVNULL)).kill)

    def run(self, line: str) -> str:
        return self._user.shell(f"unset AWS_PROFILE; {self.stack.export_line}; {line}", timeout_s=900)

    def backups(self) -> Any:
        return json.loads(self.run("holdfast backup list prod-1 -o json"))["backups"]

    def newest_point(self) -> int:
        """Return the newest revision that can be restored without an override, or 0."""
        timeline = json.loads(self.run("sleep 3; holdfast timeline prod-1 -o json || true"))
        return max((each["last_revision"] for each in timeline.get("ranges", ())), default=0)

    def schedules(self) -> dict[str, str]:
        client = deploy.client("scheduler", self.stack.endpoint)
        return {each["Name"]: each["State"] for each in client.list_schedules()["Schedules"]}


def test_a_new_stack_restores_a_lost_machine_from_the_folder_of_a_killed_stack(tmp_path: Path) -> None:
    with ExitStack() as cleanup:
        disk = cleanup.enter_context(small_disk(tmp_path / "disk", "32m"))
        data, site = disk / "data", Site(cleanup, tmp_path)
        (old,) = site.machines("n1")
        cluster = site.create_cluster([old])
        first = Laptop(cleanup, tmp_path / "first", old, data)
        first.run("holdfast cluster init prod-1 -F config --ssh n1 --schedule '0 0 29 * *'")
        spec = tmp_path / "first/prod-1.yaml"
        spec.write_text(yaml.safe_dump(yaml.safe_load(spec.read_text()) | {"retention": RETENTION}))
        first.run("holdfast cluster apply -f prod-1.yaml")
        first.run("holdfast backup run prod-1 --wait")
        (expired,) = first.backups()

        cluster.kubectl("create", "secret", "generic", "login", "--from-literal=password=swordfish")
        first.run("holdfast backup run prod-1 --wait")
        (kept,) = first.backups()
        assert list(data.glob(f"*/prod-1/{expired['backup_id']}")) == []
        assert len(list(data.glob(f"*/prod-1/{kept['backup_id']}"))) == 2

        (disk / "filler").write_bytes(bytes(shutil.disk_usage(disk).free - kept["size"] // 2))
        assert "storage_full" in first.run("! holdfast backup run prod-1 --wait 2>&1")
        (disk / "filler").unlink()
        assert [each for each in (data, *data.rglob("*")) if each.stat().st_mode & 0o077] == []

        schedules, authority = first.schedules(), old.run("cat", "/etc/kubernetes/pki/ca.crt")
        os.kill(first.stack.pid, signal.SIGKILL)
        processes.kill(first.stack.stack_id)
        shutil.rmtree(tmp_path / "first")
        site.lose(old)

        (new,) = site.machines("n2")
        second = Laptop(cleanup, tmp_path / "second", new, data)
        assert [each["backup_id"] for each in second.backups()] == [kept["backup_id"]]
        assert (second.schedules(), set(schedules.values())) == (schedules, {"ENABLED"})
        second.run("holdfast cluster init prod-1 --update -F config --ssh n2")
        second.run("holdfast cluster apply --replace -f prod-1.yaml")
        # The approval needs a terminal.
        second.run("echo prod-1 | script -qec 'holdfast restore run prod-1 --new-hosts --wait' /dev/null")

        restored = KubernetesCluster((new,), site.api_port)
        restored.wait_until_ready()
        password = restored.kubectl("get", "secret", "login", "-o=go-template={{.data.password | base64decode}}")
        assert (password, new.run("cat", "/etc/kubernetes/pki/ca.crt")) == ("swordfish", authority)


def test_the_newest_point_of_a_continuous_log_outlives_the_stack_and_the_node(tmp_path: Path) -> None:
    with kubeadm_cluster(tmp_path / "nodes", members=1, api=True) as cluster, ExitStack() as cleanup:
        (node,) = cluster.nodes
        first = Laptop(cleanup, tmp_path / "first", node, tmp_path / "data")
        first.run("holdfast cluster init prod-1 -F config --ssh n1 --schedule '0 0 29 * *'")
        first.run("echo 'continuous: {every: 10s}' >>prod-1.yaml && holdfast cluster apply -f prod-1.yaml")
        wait_for(first.newest_point, "the log's first backup", 600)
        revision = cluster.writer().put(b"/registry/configmaps/default/last", b"{}")
        wait_for(lambda: first.newest_point() >= revision, "the last write's capture", 300)
        processes.kill(first.stack.stack_id)
        node.stop()

        assert Laptop(cleanup, tmp_path / "second", node, tmp_path / "data").newest_point() >= revision
