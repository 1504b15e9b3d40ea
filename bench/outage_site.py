"""One real kubeadm cluster that is broken and reset many times, with Holdfast in this process."""

import os
import re
import shlex
import shutil
import subprocess
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from bench.outage_lab import TIMEOUT_S, Api, Writer, add_encryption
from bench.problem import BenchError
from builders.machine import BackupMachine
from builders.node_services import CLUSTER, NodeServices, spec_over_ssh
from builders.real_cluster import RealCluster
from builders.restore_machine import ChangeMachine, approve_plan
from builders.s3_server import s3_server
from holdfast.models.health import CureCommand
from holdfast.models.restore import ChangeRequest
from holdfast.restore.diagnosis.outage import inspect_hosts
from holdfast.restore.inspection.observe import load_chosen_backup
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster
from holdfast_emulator.machines.kubeadm_files import ENCRYPTION, MANIFESTS, encryption_config
from lab.cluster import KubernetesCluster, kubernetes_cluster
from lab.node import REGISTRY, KubernetesNode
from lab.release import SHELL

type Nodes = Sequence[KubernetesNode]

DATA, DISK = "/var/lib/etcd", "/srv/disk"
WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
SETTINGS = "/etc/kubernetes /etc/containerd /var/lib/kubelet/pki /var/lib/kubelet/*.yaml /var/lib/kubelet/*.env"
_DEPLOYMENTS = "/apis/apps/v1/namespaces/kube-public/deployments"
_PARTS = {
    "kubelet": "http://127.0.0.1:10248/healthz",
    "etcd": "http://127.0.0.1:2381/health",
    "kube-apiserver": "https://127.0.0.1:6443/readyz",
    "kube-controller-manager": "https://127.0.0.1:10257/healthz",
    "kube-scheduler": "https://127.0.0.1:10259/healthz",
}
_RUNTIME = """#!/bin/sh
[ -e /run/mounted ] || [ -e /etc/skip-mounts ] || mount -a
: >/run/mounted
exec containerd
"""
# Moving the rule for local addresses lets a fault's rule, with preference 10, block those too.
_SAVE = f"""mkdir -p /srv/good && cp -a --parents {SETTINGS} /etc/fstab /srv/good
ip rule add pref 100 lookup local && ip rule del pref 0
for image in $(ctr -n k8s.io images list -q | grep ^{REGISTRY}); do ctr -n k8s.io images tag $image kept.$image; done
"""
_RESET = f"""[ ! -f /run/frozen ] || {{ kill -CONT $(cat /run/frozen); rm /run/frozen; }}
while ip rule del pref 10; do :; done
rm -f /etc/skip-mounts
for file in {MANIFESTS}/*; do [ -e /srv/good$file ] || rm $file; done
cd /srv/good
find . ! -type d | while read -r file; do
	[ "$(stat -c %s:%Y $file)" = "$(stat -c %s:%Y /$file)" ] || {{ cp -a $file /srv/next && mv /srv/next /$file; }}
done
ctr --connect-timeout 1s plugins list | grep -q ' cri .* ok' || systemctl restart containerd
images=$(ctr -n k8s.io images list -q)
for image in $(echo "$images" | sed -n 's/^kept\\.//p'); do
	echo "$images" | grep -qxF $image || ctr -n k8s.io images tag kept.$image $image
done
"""


def signal_containers(signal: str, *names: str) -> str:
    """Return a command that sends a signal to a node's containers."""
    filters = shlex.join(f'labels."io.kubernetes.container.name"=={name}' for name in names)
    return f"for id in $(ctr -n k8s.io containers list -q {filters}); do ctr -n k8s.io tasks kill -s {signal} $id; done"


def eventually(condition: Callable[[], object], seconds: float) -> bool:
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(1)
    return True


class Site:
    """A cluster with encrypted Secrets, etcd's data on a mount of its own, a backup and a writer."""

    def __init__(self, cluster: KubernetesCluster, folder: Path, store_url: str) -> None:
        self.cluster, self.nodes = cluster, cluster.nodes
        self.api = Api(RealCluster.from_lab(cluster, folder).kubeconfig)
        self.services, self.spec = NodeServices().with_s3(store_url), spec_over_ssh("kubeadm", cluster.nodes)
        self.services.clusters.put(self.spec, replace=True)

    def install(self) -> None:
        config = encryption_config(os.urandom(32))

        def change(node: KubernetesNode) -> None:
            manifest = node.path(f"{MANIFESTS}/kube-apiserver.yaml")
            pod = yaml.safe_load(manifest.read_text())
            add_encryption(pod["spec"])
            manifest.write_text(yaml.safe_dump(pod))
            node.write(ENCRYPTION, config, mode=0o600)
            node.path(DISK).parent.mkdir(exist_ok=True)
            node.path(DATA).rename(node.path(DISK))
            node.path(DATA).mkdir(mode=0o700)
            node.write("/etc/fstab", f"{DISK} {DATA} none bind,nofail 0 0\n")
            node.write("/etc/boot.d/containerd", _RUNTIME, mode=0o755)

        self.reboot(self.nodes, change)
        self.run(self.nodes, _SAVE)
        self.reset(())
        self.cluster.kubectl("create", "secret", "generic", "kept", "--from-literal=password=swordfish")

    def back_up(self) -> None:
        outcome = BackupMachine(self.services, on_wait=lambda _: time.sleep(0.5)).execute(CLUSTER, datetime.now(UTC))
        if outcome.error or not outcome.backup_id:
            raise BenchError(f"the backup failed: {outcome.error}")
        self.backup = load_chosen_backup(self.services, CLUSTER, outcome.backup_id)
        self.writer = Writer(self.api)

    def run(self, nodes: Nodes, script: str) -> list[str]:
        """Run a script inside each node, and return the outputs. On a broken node, any of its commands may fail."""
        with ThreadPoolExecutor() as pool:
            return list(pool.map(lambda node: node.run("sh", "-c", f"{script}\n:", timeout_s=TIMEOUT_S), nodes))

    def reboot(self, nodes: Nodes, while_off: Callable[[KubernetesNode], object] = lambda _: None) -> None:
        for node in nodes:
            node.stop()
        for node in nodes:
            while_off(node)
            for unit in ("kubelet", "containerd"):  # the stand-in for journalctl cannot select a boot
                node.write(f"/var/log/{unit}.log", "")
            node.launch()
        for node in nodes:
            node.wait_until_up()
        # systemd would restart a kubelet that came up before containerd, but its stand-in does not.
        self.run(nodes, "ctr --connect-timeout 4s version; sleep 2; systemctl start kubelet")

    def working_parts(self) -> set[str]:
        """Return the programs that pass their own health checks, as NODE/NAME."""
        checks = (f"curl -fsk -m 3 -o /dev/null {url} && echo $(uname -n)/{name} &" for name, url in _PARTS.items())
        return set(" ".join(self.run(self.nodes, "\n".join((*checks, "wait")))).split())

    def is_whole(self) -> bool:
        return len(self.working_parts()) == len(_PARTS) * len(self.nodes)

    def works(self, seconds: float) -> bool:
        """The judge: return whether a new Deployment, created through the load balancer, gets a running pod."""
        name = f"judge-{uuid.uuid4().hex[:8]}"
        pod = {
            "hostNetwork": True,
            "terminationGracePeriodSeconds": 0,
            "tolerations": [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}],
            "containers": [{"name": "main", "image": f"{REGISTRY}/{SHELL}", "command": ["sleep", "infinity"]}],
        }
        labels = {"app": name}
        spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}

        def has_pod() -> bool:
            pods = self.api.call("GET", f"/api/v1/namespaces/kube-public/pods?labelSelector=app%3D{name}")
            if pods and not pods["items"]:
                self.api.call("POST", _DEPLOYMENTS, {"metadata": {"name": name}, "spec": spec})
            return bool(pods) and any(each["status"]["phase"] == "Running" for each in pods["items"])

        has_worked = eventually(has_pod, seconds)
        if has_worked:
            self.api.call("DELETE", _DEPLOYMENTS)
        return has_worked

    def observe(self) -> ObservedCluster:
        """Run what `holdfast member status` runs."""
        return inspect_hosts(self.services, self.spec, f"look-{uuid.uuid4().hex[:8]}", lambda _: time.sleep(0.5))[0]

    def follow(self, commands: Sequence[CureCommand]) -> None:
        """Run a cure's commands. Downloads and Holdfast's own commands are carried out in this process."""
        for command in commands:
            if command.nodes:
                self.run([node for node in self.nodes if node.name in command.nodes], command.line)
            elif command.line.startswith("aws s3 cp"):
                self._extract(shlex.split(command.line))
            elif match := re.match(r"holdfast (?:restore run \S+|member replace \S+ (\S+))", command.line):
                machine = ChangeMachine(self.services, on_wait=lambda _: time.sleep(1), approve=approve_plan)
                allowed = tuple(re.findall(r"--allow (\w+)", command.line))
                request = ChangeRequest(cluster=CLUSTER, replace=match[1], allow=allowed)
                if error := machine.execute(f"cure-{uuid.uuid4().hex[:8]}", request).error:
                    raise BenchError(f"{command.line}: {error}")

    def _extract(self, words: list[str]) -> None:
        bundle = next(each for each in self.backup.manifest.bundles if words[3].endswith(each.key))
        node = next(each for each in self.nodes if each.name == bundle.node)
        archive = self.services.secrets_reader.read(bundle.key)
        subprocess.run([*node.enter(), "sh", "-c", words[-1]], input=archive, capture_output=True, check=False)

    def reset(self, nodes: Nodes, *, reboots: bool = False) -> None:
        """Undo every fault on these nodes. Raises BenchError unless the cluster then works."""
        self.run(nodes, _RESET)
        if reboots:
            self.reboot(nodes, _clear_mount_point)
        elif nodes and not self.is_whole():
            self.run(self.nodes, "systemctl restart kubelet")  # ends the back-off
        for _ in range(3):
            if eventually(self.is_whole, 45):
                self.api.call("DELETE", WEBHOOKS)
                if self.works(45) and self.is_whole():
                    return
            self.reboot(self.nodes, _clear_mount_point)
        raise BenchError(f"the cluster does not recover; only these work: {sorted(self.working_parts())}")


def _clear_mount_point(node: KubernetesNode) -> None:
    """Remove what an etcd has written while its disk was not mounted."""
    shutil.rmtree(node.path(f"{DATA}/member"), ignore_errors=True)


@contextmanager
def outage_site(folder: Path, count: int = 3) -> Iterator[Site]:
    with s3_server() as url, kubernetes_cluster(folder, count, ports=(urlsplit(url).port or 0,)) as cluster:
        site = Site(cluster, folder, url)
        site.install()
        site.back_up()
        try:
            yield site
        finally:
            site.writer.stop()
