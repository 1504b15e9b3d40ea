"""A real cluster: either the one in HOLDFAST_E2E_KUBECONFIG and HOLDFAST_E2E_SSH_CONFIG, or one from tests/lab.

The kubeconfig's user must be an administrator. The SSH configuration must reach every control-plane node by its
Kubernetes name, as a user with passwordless `sudo`. HOLDFAST_E2E_IMAGE names an image with sh, chroot and sleep that
the nodes can run.
"""

import contextlib
import json
import os
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path
from typing import Any

from builders.kubernetes_checks import holdfast_pods
from builders.node import USER
from builders.ssh_keys import CLIENT
from builders.waiting import wait_for
from doubles.memory_credentials import MemoryCredentials
from holdfast.adapters.transports.kubernetes.client import KubernetesApi
from holdfast.adapters.transports.kubernetes.exec import execute
from holdfast.adapters.transports.kubernetes.pods import EtcdPod, etcd_pods
from holdfast.models.credentials import KubernetesAccess
from lab.cluster import KubernetesCluster
from lab.node import REGISTRY
from lab.release import SHELL

VARIABLES = ("HOLDFAST_E2E_KUBECONFIG", "HOLDFAST_E2E_SSH_CONFIG")
ETCD_PKI = "/etc/kubernetes/pki/etcd"
_SSH_CONFIG = "Host {name}\n  HostName {address}\n  Port {port}\n"


@dataclass(frozen=True)
class RealCluster:
    kubeconfig: Path
    ssh_config: Path
    image: str

    @classmethod
    def from_environment(cls) -> "RealCluster":
        missing = [name for name in VARIABLES if not os.environ.get(name)]
        if missing:
            raise RuntimeError(f"these tests need a real cluster; not set: {', '.join(missing)} (tests/README.md)")
        image = os.environ.get("HOLDFAST_E2E_IMAGE", "docker.io/library/busybox:1.36")
        return cls(Path(os.environ[VARIABLES[0]]), Path(os.environ[VARIABLES[1]]), image)

    @classmethod
    def from_lab(cls, lab: KubernetesCluster, folder: Path) -> "RealCluster":
        """Wrap a lab cluster, writing its kubeconfig and SSH files to `folder`."""
        admin = lab.nodes[0].path("/etc/kubernetes/admin.conf").read_text()
        kubeconfig, ssh_config, known_hosts, key = (
            folder / name for name in ("admin.conf", "ssh_config", "known", "key")
        )
        kubeconfig.write_text(re.sub(r"server: .*", f"server: https://127.0.0.1:{lab.api_port}", admin))
        key.touch(mode=0o600)
        key.write_text(CLIENT.private)
        hosts = [(node.name, node.address, node.ssh_port, node.host_keys[0].public) for node in lab.nodes]
        known_hosts.write_text("".join(f"[{address}]:{port} {public}\n" for _, address, port, public in hosts))
        config = [_SSH_CONFIG.format(name=name, address=address, port=port) for name, address, port, _ in hosts]
        config.append(
            f"Host *\n  User {USER}\n  IdentityFile {key}\n  UserKnownHostsFile {known_hosts}\n  LogLevel ERROR\n"
        )
        ssh_config.write_text("".join(config))
        return cls(kubeconfig, ssh_config, f"{REGISTRY}/{SHELL}")

    @cached_property
    def access(self) -> KubernetesAccess:
        return MemoryCredentials({"holdfast/e2e": self.kubeconfig.read_text()}).kubernetes("holdfast/e2e")

    @cached_property
    def pods(self) -> tuple[EtcdPod, ...]:
        with KubernetesApi(self.access) as api:
            return etcd_pods(api)

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(pod.node for pod in self.pods)

    def ssh(self, node: str, script: str, *, timeout_s: float = 60) -> str:
        """Run a script as root on a node and return its output."""
        command = ["ssh", "-F", str(self.ssh_config), node, "sudo -n sh -eu"]
        return subprocess.run(
            command, input=script, capture_output=True, text=True, check=True, timeout=timeout_s
        ).stdout

    def setting(self, host: str, name: str) -> str:
        """Return an SSH setting as ssh itself resolves it."""
        command = ["ssh", "-F", str(self.ssh_config), "-G", host]
        text = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        matched = re.search(rf"^{name} (.*)$", text, flags=re.MULTILINE)
        return matched[1] if matched else ""

    def host(self, host: str) -> dict[str, Any]:
        """Return a host entry for a cluster file, with its keys pinned from the configuration's known_hosts file."""
        name, port = self.setting(host, "hostname"), int(self.setting(host, "port"))
        known_hosts = Path(self.setting(host, "userknownhostsfile").split()[0]).expanduser()
        known_host = name if port == 22 else f"[{name}]:{port}"
        command = ["ssh-keygen", "-l", "-F", known_host, "-f", str(known_hosts)]
        output = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        keys = sorted(set(re.findall(r"SHA256:[A-Za-z0-9+/]{43}", output)))
        return {"host": name, "port": port, "host_keys": keys}

    def ssh_transport(self, credentials: str) -> dict[str, Any]:
        nodes = [{"name": node, **self.host(node)} for node in self.nodes]
        transport: dict[str, Any] = {"kind": "ssh", "nodes": nodes, "credentials": credentials}
        transport["user"] = self.setting(self.nodes[0], "user")
        jump = self.setting(self.nodes[0], "proxyjump")
        if jump and jump != "none":
            transport["jump"] = {**self.host(jump), "user": self.setting(jump, "user")}
        return transport

    def ssh_secret(self) -> str:
        key = Path(self.setting(self.nodes[0], "identityfile")).expanduser()
        return json.dumps({"private_key": key.read_text()})

    def etcd_secret(self) -> str:
        """Return a secret with kubeadm's health-check client certificate."""
        names = {"ca": "ca.crt", "cert": "healthcheck-client.crt", "key": "healthcheck-client.key"}
        return json.dumps({field: self.ssh(self.nodes[0], f"cat {ETCD_PKI}/{name}") for field, name in names.items()})

    def live_hashes(self, revision: int) -> set[int]:
        """Return every member's HashKV at a revision, using the etcdctl in its own container."""
        with KubernetesApi(self.access) as api:
            return {_hash_kv(api, pod, revision) for pod in self.pods}

    def leftovers(self, node: str) -> str:
        """List Holdfast's files and processes on the node, ignoring the small records of finished steps."""
        return self.ssh(
            node,
            "find /var/lib/holdfast -type f -size +64k 2>/dev/null || true\n"
            "find /var/lib/holdfast \\( -name secrets -o -name private.pem \\) 2>/dev/null || true\n"
            "find /var/lib/etcd -maxdepth 1 -name 'holdfast*'\n"
            "grep -l holdfast-step /proc/[0-9]*/cmdline 2>/dev/null || true\n",
        )

    def leftover_pods(self) -> list[str]:
        with KubernetesApi(self.access) as api:
            return holdfast_pods(api)

    @contextlib.contextmanager
    def reverse_tunnel(self, port: int) -> Iterator[None]:
        """Forward 127.0.0.1:`port` on every node to this machine, so that nodes reach the embedded stack's store."""
        forward = f"127.0.0.1:{port}:127.0.0.1:{port}"
        command = ["ssh", "-F", str(self.ssh_config), "-N", "-o", "ExitOnForwardFailure=yes", "-R", forward]
        tunnels = [subprocess.Popen([*command, node], stdin=subprocess.DEVNULL) for node in self.nodes]
        try:
            for node in self.nodes:
                wait_for(partial(self._can_reach, node, port), f"the tunnel from {node}")
            yield
        finally:
            for tunnel in tunnels:
                tunnel.terminate()
            for tunnel in tunnels:
                tunnel.wait(timeout=10)

    def _can_reach(self, node: str, port: int) -> bool | None:
        probe = f"curl -s -o /dev/null --max-time 3 http://127.0.0.1:{port}/ && echo yes || echo no"
        return self.ssh(node, probe).strip() == "yes" or None


def _hash_kv(api: KubernetesApi, pod: EtcdPod, revision: int) -> int:
    client = f"{ETCD_PKI}/healthcheck-client"
    tls = ("--cacert", f"{ETCD_PKI}/ca.crt", "--cert", f"{client}.crt", "--key", f"{client}.key")
    arguments = ("endpoint", "hashkv", "--rev", str(revision), "-w", "json")
    output = execute(api, pod.container, ("etcdctl", "--endpoints", pod.urls[0], *tls, *arguments), timeout_s=60)
    assert output.exit_code == 0, output.stderr
    return int(json.loads(output.stdout)[0]["HashKV"]["hash"])
