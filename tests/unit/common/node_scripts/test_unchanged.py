"""node_scripts/unchanged.sh lets a query rely on an earlier survey only if nothing that the survey read has changed."""

import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from builders.shell import Shell, toolbox
from holdfast.adapters.transports.steps import assignments
from holdfast.common import node_scripts as node


def start_etcd(folder: Path, cgroup: str) -> None:
    (folder / "proc/7").mkdir(parents=True, exist_ok=True)
    (folder / "proc/7/comm").write_text("etcd\n")
    (folder / "proc/7/cgroup").write_text(f"0::/{cgroup}\n")


CHANGES: dict[str, Callable[[Path], object]] = {
    "edit": lambda folder: (folder / "manifests/etcd.yaml").write_text("other"),
    "removal": lambda folder: (folder / "manifests/etcd.yaml").unlink(),
    "older file moved into place": lambda folder: (folder / "older").rename(folder / "manifests/etcd.yaml"),
    "target of a link": lambda folder: (folder / "keys").write_text("other"),
    "lost file": lambda folder: (folder / "key link").unlink(),
    "etcd outside a pod": lambda folder: start_etcd(folder, "system.slice"),
}


@pytest.mark.parametrize("shell", ["dash", "busybox", "bash"])
def test_every_change_since_the_survey_stops_the_query(tmp_path: Path, shell: Shell) -> None:
    path = toolbox(tmp_path / "tools", shell)
    for name in (*CHANGES, "none"):
        folder = tmp_path / name
        (folder / "manifests").mkdir(parents=True)
        for file in ("manifests/etcd.yaml", "older", "keys"):
            (folder / file).write_text(file)
        (folder / "key link").symlink_to("keys")
        start_etcd(folder, "kubepods.slice")
    surveyed_at = int(time.time()) + 1
    time.sleep(surveyed_at + 0.05 - time.time())
    for name, change in CHANGES.items():
        change(tmp_path / name)

    def exit_code(name: str, boot: str = Path("/proc/sys/kernel/random/boot_id").read_text().strip()) -> int:
        values = {"surveyed_boot": boot, "surveyed_at": str(surveyed_at), "processes": f"{tmp_path / name}/proc"}
        values["surveyed_paths"] = f"{tmp_path / name}/manifests\n{tmp_path / name}/key link"
        script = assignments(values) + node.script("unchanged")
        command = ["busybox", "sh"] if shell == "busybox" else [shell]
        environment = {"PATH": f"{path}:{os.environ['PATH']}"}
        return subprocess.run(command, input=script, text=True, env=environment, check=False).returncode

    assert {name: exit_code(name) for name in CHANGES} == dict.fromkeys(CHANGES, 3)
    assert (exit_code("none"), exit_code("none", boot="an earlier boot")) == (0, 3)
