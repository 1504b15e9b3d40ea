"""The programs of one Kubernetes release, with its etcd, and the images that a node needs of them."""

import os
import re
import subprocess
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from holdfast.runtime.workstation.locks import acquire
from lab.images import write_image
from lab.node import PAUSE, REGISTRY

TOOLS = Path(__file__).resolve().parents[2] / ".tools"
IMAGES = TOOLS / "kubernetes/images"
SHELL = "shell:1"  # with sh, chroot and sleep
_COMPONENTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")


@dataclass(frozen=True)
class Release:
    """The folders that have the programs."""

    kubernetes: Path
    etcd: Path

    @property
    def node_programs(self) -> tuple[Path, ...]:
        return tuple(self.kubernetes / name for name in ("kubeadm", "kubelet", "kubectl"))

    @property
    def version(self) -> str:
        return f"v{_version(self.kubernetes / 'kubelet')}"

    @property
    def etcd_tag(self) -> str:
        return f"{_version(self.etcd / 'etcd')}-0"

    def images(self, folder: Path = IMAGES) -> tuple[Path, ...]:
        """Return the archives of the images, building them on first use."""
        with acquire(folder / "lock"):  # in a new checkout, several test processes get here at once
            return self._build_missing_images(folder)

    def _build_missing_images(self, folder: Path) -> tuple[Path, ...]:
        components = {f"{name}:{self.version}": {name: self.kubernetes / name} for name in _COMPONENTS}
        members = {f"etcd:{self.etcd_tag}": {name: self.etcd / name for name in ("etcd", "etcdctl", "etcdutl")}}
        tool_paths = {"sh": "/usr/bin/dash", "sleep": "/usr/bin/sleep", "chroot": "/usr/sbin/chroot"}
        tools = {name: Path(path) for name, path in tool_paths.items()}
        archives = []
        for name, programs in {**components, **members, PAUSE: tools, SHELL: tools}.items():
            archives.append(folder / f"{name.replace(':', '-')}.tar")
            if not archives[-1].exists():
                unfinished, place = archives[-1].with_suffix(".new"), "bin" if programs is tools else "usr/local/bin"
                files = {f"/{place}/{each}": file for each, file in programs.items()}
                command = ("/bin/sleep", "infinity") if name == PAUSE else ()
                write_image(unfinished, f"{REGISTRY}/{name}", files, command)
                unfinished.rename(archives[-1])
        return tuple(archives)


@cache
def _version(program: Path) -> str:
    output = subprocess.run([program, "--version"], capture_output=True, text=True, check=True, timeout=30).stdout
    match = re.search(r"\d+\.\d+\.\d+", output)
    assert match, output
    return match[0]


def _folder(variable: str, default: str) -> Path:
    return Path(os.environ.get(variable) or TOOLS / default).absolute()


RELEASE = Release(TOOLS / "kubernetes/bin", TOOLS / "etcd")
# The variable for etcd alone does not count: the tests set it to a release that is too old for Kubernetes.
if other := os.environ.get("HOLDFAST_LOCAL_KUBERNETES"):
    RELEASE = Release(Path(other).absolute(), _folder("HOLDFAST_LOCAL_ETCD", "etcd"))
# The minor release before it, for the test of an upgrade. One folder has Kubernetes and etcd.
PREVIOUS = Release(*[_folder("HOLDFAST_PREVIOUS_RELEASE", "previous")] * 2)
