"""A machine with its own network that runs a real containerd, runc, kubelet and kubeadm.

systemctl is the stand-in from holdfast_emulator.machines. The kernel is the host's, so the kubelet is shown the
settings that it expects and changes none. Its cgroups are nested under one of ours.
"""

import os
import shutil
import subprocess
from pathlib import Path

from builders.ssh_keys import CLIENT
from holdfast_emulator.machines.kubeadm import program
from holdfast_emulator.machines.machine import Machine
from lab.cgroups import Cgroups
from lab.network import Namespace, Relay

CGROUPS = Path("/sys/fs/cgroup")
HOST_CGROUPS = Cgroups(CGROUPS)
REGISTRY = "images.example"
PAUSE = "pause:1"
SOCKET = "unix:///run/containerd/containerd.sock"
_CONTAINERD = f"""version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{REGISTRY}/{PAUSE}"
# The host may not allow root to lower a process's OOM score.
restrict_oom_score_adj = true
disable_apparmor = true
"""
# All pods are in the host's network; without such a file the node never becomes ready.
_NETWORK = '{"cniVersion": "0.4.0", "name": "none", "plugins": [{"type": "loopback"}]}\n'
_KUBELET = """#!/bin/sh
# Like the packaged unit: the kubelet exits immediately if kubeadm has not written its configuration yet.
for each in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1; do
	sysctl_file=/run/$(basename "${{each%=*}}")
	[ -e "$sysctl_file" ] ||
		{{ echo "${{each#*=}}" >"$sysctl_file" && mount --bind "$sysctl_file" "/proc/sys/${{each%=*}}"; }}
done
# Nothing here restarts a kubelet that exits because the runtime is not ready yet, so after a reboot it waits.
if mkdir /run/kubelet-has-run 2>/dev/null && [ -f /var/lib/kubelet/config.yaml ]; then
	for _ in $(seq 100); do
		ctr version >/dev/null 2>&1 &&
			tac /var/log/containerd.log | sed '/starting containerd/q' | grep -q 'Start streaming server' && break
		sleep 0.2
	done
fi
[ ! -f /var/lib/kubelet/kubeadm-flags.env ] || . /var/lib/kubelet/kubeadm-flags.env
export GOGC=300
# shellcheck disable=SC2086 # flags
exec kubelet --kubeconfig=/etc/kubernetes/kubelet.conf --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf \\
	--config=/var/lib/kubelet/config.yaml --cgroup-root=/{group} $KUBELET_KUBEADM_ARGS
"""


class KubernetesNode(Machine):
    """A node. `ip` is its address on the nodes' network. A relay exposes its sshd at `address` and `ssh_port`."""

    namespaces = f"{Machine.namespaces} --net"

    def __init__(self, folder: Path, name: str, network: Namespace, programs: tuple[Path, ...]) -> None:
        super().__init__(folder, name, CLIENT.public, forwarding=True)
        self.network, self.ip = network, network.address
        self._group = f"holdfast-{os.getpid()}-{name}"
        self._host_namespace = Namespace()
        self._ssh: Relay | None = None
        self.install(*programs)
        for name in ("systemctl", "journalctl"):
            self.write(f"/usr/local/bin/{name}", program(name), mode=0o755)
        self.write("/etc/containerd/config.toml", _CONTAINERD)
        self.write("/etc/cni/net.d/10-none.conflist", _NETWORK)
        self.write("/etc/resolv.conf", "")
        self.write("/etc/boot.d/containerd", "#!/bin/sh\nexec containerd\n", mode=0o755)
        self.write("/etc/boot.d/kubelet", _KUBELET.format(group=self._group), mode=0o755)

    def launch(self) -> None:
        HOST_CGROUPS.create(self._group)
        with self.network.entered():
            super().launch()
        port = self.ssh_port
        self._ssh = self._ssh or Relay(self._host_namespace, (self.address, port), self.network, [(self.address, port)])

    def wait_until_up(self) -> None:
        """Wait for the boot. Raises AssertionError if the node is not in its own network namespace."""
        super().wait_until_up()
        assert self.ip in self.run("ip", "-oneline", "address"), f"{self.name} is not in its own network"

    def stop(self) -> None:
        super().stop()
        if self._ssh:
            self._ssh.__exit__()
            self._ssh = None
        HOST_CGROUPS.remove(self._group)

    def install(self, *programs: Path) -> None:
        """Replace programs, as a package manager does."""
        for program_file in programs:
            target = self.path(f"/usr/local/bin/{program_file.name}")
            target.unlink(missing_ok=True)
            _link(program_file, target)

    def rehearse_upgrade(self) -> None:
        """Let kubeadm judge the node's files. From 1.35, it would refuse a host with cgroup v1."""
        self.run(
            "kubeadm", "upgrade", "node", "--dry-run", "--ignore-preflight-errors=SystemVerification", timeout_s=300
        )

    def load(self, image: Path) -> None:
        """Import an image into the runtime, in place of a pull."""
        command = [*self.enter(), "ctr", "-n", "k8s.io", "images", "import", "-"]
        with image.open("rb") as archive:
            subprocess.run(command, stdin=archive, capture_output=True, check=True, timeout=300)


def _link(file: Path, target: Path) -> None:
    """Hard-link the file if possible, because these programs are about 100 MB each."""
    try:
        os.link(file, target)
    except OSError:  # another file system
        shutil.copy2(file, target)
