"""An OpenShift control-plane host, as a test machine."""

import compileall
import contextlib
import shutil
from functools import cache
from pathlib import Path
from typing import Any, Literal

import yaml

from doubles.openshift.layout import (
    MANIFESTS,
    Release,
    Signers,
    etcd_scripts,
    kubelet_files,
    unrevisioned_files,
)
from doubles.openshift.pods import Host
from doubles.openshift.vendor import render_script, vendor_scripts
from holdfast_emulator.machines.kubeadm import program
from holdfast_emulator.machines.machine import Machine
from holdfast_emulator.machines.waiting import wait_for

# Frequently called programs run in a fork server: see doubles/served.py.
_PROGRAMS = {
    "kubelet": "-m doubles.openshift.kubelet",
    "crictl": "-c 'from doubles.served import call; call()' /run/crictl openshift.crictl",
    "oc": "-c 'from doubles.served import call; call()' /run/oc oc.__main__",
}
_RUN = """#!/bin/sh
export PYTHONHOME=/opt/python PYTHONPATH=/opt/holdfast:/opt/lib LD_LIBRARY_PATH=/opt/python/lib
exec $(echo /opt/python/bin/python3.[0-9]*[0-9]) -S {program} "$@"
"""
# An OpenShift host has none of these programs.
_HIDE = """#!/bin/sh
for each in etcd etcdctl etcdutl kubectl; do [ ! -e /usr/bin/$each ] || mount --bind /dev/null /usr/bin/$each; done
exec sleep infinity
"""


@cache
def _libraries() -> tuple[Path, ...]:
    """Return the packages that the host's programs import, precompiled once for all machines."""
    packages = (Path(yaml.__file__).parent, Path(__file__).parents[1])
    for each in packages:
        compileall.compile_dir(each, quiet=1)
    return packages


class OpenShiftMachine(Machine):
    """A host. `hosts` are all hosts of its cluster.

    Unless `joined`, it is freshly installed: its kubelet requests a certificate, and it has no control plane yet.
    """

    def __init__(
        self,
        folder: Path,
        host: Host,
        hosts: tuple[Host, ...],
        release: Release,
        signers: Signers,
        public_key: str,
        *,
        joined: bool = True,
        api: bool = True,
        **options: Any,
    ) -> None:
        super().__init__(folder, host.name, public_key, address=host.address, **options)
        self.host, self.hosts, self.release, self.signers = host, hosts, release, signers
        # All machines share one loopback interface, so localhost must resolve to this host's own address.
        self.write("/etc/hosts", f"{host.address} localhost {host.name}\n")
        for inside in (MANIFESTS, "/etc/kubernetes/pods-of-the-api", "/home/core/assets"):
            self.path(inside).mkdir(parents=True)
        self.put(kubelet_files(signers, host, joined=joined))
        if joined:
            self.install_scripts()
            self.put(unrevisioned_files(signers, host))
        self._add_programs(api)

    def put(self, files: dict[str, str]) -> None:
        for path, text in files.items():
            self.write(path, text, mode=0o644 if path.endswith((".crt", ".env", ".yaml")) else 0o600)

    def install_scripts(self) -> None:
        """Install the vendor's scripts, as the pod's first container does at every revision."""
        self.put(etcd_scripts(self.release, self.host, self.hosts))
        for name, text in vendor_scripts(self.release.generation).items():
            self.write(f"/usr/local/bin/{name}", text, mode=0o755)

    def manifest(self, component: str) -> str:
        """Return the static pod's manifest, or "" if there is none. A restore can move it away at any time."""
        try:
            return self.path(f"{MANIFESTS}/{component}-pod.yaml").read_text()
        except FileNotFoundError:
            return ""

    def write_manifest(self, component: str, text: str) -> None:
        """Write the manifest atomically, as an installer does."""
        temporary = self.write(f"/etc/kubernetes/{component}.new", text, mode=0o600)
        temporary.rename(self.path(f"{MANIFESTS}/{component}-pod.yaml"))

    def runs(self, container: str) -> bool:
        return bool(self.run("crictl", "ps", "--name", f"^{container}$", "-q").strip())

    def wait_until_running(self, container: str, *, within_s: float = 20) -> None:
        wait_for(lambda: self.runs(container), f"{container} on {self.name}", within_s)

    def hold(self, container: str, *, on: bool = True) -> None:
        """While `on`, the runtime does not stop containers with this name."""
        self._set_knob(f"hold.{container}", on)

    def crash(self, container: str, *, on: bool = True) -> None:
        """While `on`, containers with this name exit as soon as they start."""
        self._set_knob(f"crash.{container}", on)

    def break_crictl(self, fault: Literal["silent", "down", ""]) -> None:
        self.write("/run/crictl.fault", fault)

    def break_registry(self, fault: Literal["away", "proxy", ""]) -> None:
        """Inject a fault. With "away" no image can be pulled; with "proxy", pulls need HTTPS_PROXY."""
        self.write("/run/podman.fault", fault)

    def _set_knob(self, name: str, on: bool) -> None:
        path = self.path(f"/run/kubelet/{name}")
        if on:
            self.write(f"/run/kubelet/{name}", "")
        else:
            with contextlib.suppress(FileNotFoundError):
                path.unlink()

    def _add_programs(self, api: bool) -> None:
        for name, start in _PROGRAMS.items():
            self.write(f"/usr/local/bin/{name}", _RUN.format(program=start), mode=0o755)
        self.write("/usr/local/bin/systemctl", program("systemctl"), mode=0o755)
        podman = f"#!/bin/sh\n{render_script('podman.sh', self.release.generation)}"
        self.write("/usr/local/bin/podman", podman, mode=0o755)
        self.write("/var/lib/images", "".join(f"{each}\n" for each in self.release.images))
        for each in _libraries():
            shutil.copytree(each, self.path(f"/opt/lib/{each.name}"), ignore=shutil.ignore_patterns("*.so"))
        servers = ",".join(dict.fromkeys([self.host.address, *(each.address for each in self.hosts)]))
        kubelet = f"/usr/local/bin/kubelet --node-ip={self.address} --api-servers={servers}{'' if api else ' --no-api'}"
        self.write("/etc/boot.d/kubelet", f"#!/bin/sh\nexec {kubelet}\n", mode=0o755)
        self.write("/etc/boot.d/hidden", _HIDE, mode=0o755)
