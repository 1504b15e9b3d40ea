"""Give a machine containerd's store with the images in it, because importing them takes longer than its boot."""

import os
import shutil
import subprocess
from pathlib import Path

from lab.node import KubernetesNode

_STORE = "/var/lib/containerd"


def save_store(node: KubernetesNode, saved: Path) -> None:
    """Keep the store of a machine that has run no container yet. Of several test processes, the first one wins."""
    unfinished = saved.with_name(f"{saved.name}.{os.getpid()}")
    containerd = node.path("/run/units/containerd").read_text().strip()
    node.run("kill", "-STOP", containerd)  # it collects garbage after an import
    subprocess.run(["cp", "--archive", node.path(_STORE), unfinished], check=True)
    node.run("kill", "-CONT", containerd)
    try:
        unfinished.rename(saved)
    except OSError:
        shutil.rmtree(unfinished)


def install_store(saved: Path, node: KubernetesNode) -> None:
    """containerd changes only its databases, so the machines share all other files."""
    store = node.path(_STORE)
    can_link = saved.stat().st_dev == store.parent.stat().st_dev
    subprocess.run(["cp", "--archive", *(["--link"] if can_link else []), saved, store], check=True)
    for database in store.rglob("*.db"):
        database.unlink()
        shutil.copy2(saved / database.relative_to(store), database)
