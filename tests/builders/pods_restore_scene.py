"""A user cluster whose control plane runs as pods of an admin cluster.

Holdfast reaches it through an admin workstation with a real sshd. The workstation's `kubectl` is either real or a
double, and the same assertions hold for both.
"""

import json
import random
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from builders.hosted_objects import CERTIFICATES, NAMESPACE, member_names, objects
from builders.machine import BackupMachine
from builders.node import require_nodes
from builders.node_services import CLUSTER, spec_over_ssh
from builders.restore_machine import ChangeMachine
from builders.restore_scene import RestoreServices
from builders.s3_server import s3_server
from builders.ssh_keys import CLIENT
from builders.waiting import wait_for
from doubles.gke import pods
from holdfast.errors import PermanentError
from holdfast.models.cluster import ClusterSpec, SshTransport
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import Outcome
from holdfast_emulator.machines.machine import Machine
from holdfast_emulator.pki import issue_ca

KUBECONFIG = "/home/ubuntu/kubeconfig"
_TLS = (
    "--cacert",
    f"{CERTIFICATES}/etcdCA.crt",
    "--cert",
    f"{CERTIFICATES}/etcd.crt",
    "--key",
    f"{CERTIFICATES}/etcd.key",
)

_PYTHON = """#!/bin/sh
exec env -i PYTHONHOME=/opt/python PYTHONPATH=/opt/holdfast LD_LIBRARY_PATH=/opt/python/lib \\
	/opt/python/bin/python3.[0-9]*[0-9] -S -B /usr/local/bin/{} "$@"
"""
_SHORT_SLEEP = b'#!/bin/sh\n[ "$1" != 1 ] || set -- 0.1\nexec /usr/bin/sleep "$@"\n'


@dataclass
class PodsScene:
    workstation: Machine
    services: RestoreServices
    runs: int = 0

    def kubectl(self, *arguments: str, text: str = "", timeout_s: float = 120) -> str:
        command = ("kubectl", "--kubeconfig", KUBECONFIG, "--namespace", NAMESPACE)
        return self.workstation.run(*command, *arguments, text=text, timeout_s=timeout_s)

    def in_member(self, member: str, *program: str) -> str:
        return self.kubectl("exec", member, "--container", "kube-etcd", "--", *program)

    def etcdctl(self, member: str, *arguments: str) -> str:
        return self.in_member(member, "etcdctl", "--endpoints", "https://127.0.0.1:2379", *_TLS, *arguments)

    def wait_until_healthy(self) -> None:
        def all_healthy() -> bool:
            try:
                return all(self.etcdctl(each, "endpoint", "health") is not None for each in member_names())
            except PermanentError:
                return False

        wait_for(all_healthy, "every member", 60)

    def put(self, key: str) -> None:
        self.etcdctl(member_names()[0], "put", key, "a value")

    def keys(self, prefix: str) -> set[str]:
        """Return the keys below `prefix`, read from each member locally, and assert that all members agree."""
        values = {
            self.etcdctl(each, "get", prefix, "--prefix", "--keys-only", "--consistency=s") for each in member_names()
        }
        assert len(values) == 1, values
        return set(values.pop().split())

    def back_up(self) -> Outcome:
        machine = BackupMachine(self.services, on_wait=lambda _seconds: time.sleep(0.3))
        return machine.execute(CLUSTER, datetime.now(UTC))

    def change(self, **request: Any) -> Outcome:
        """Start, resume or abort a restore."""
        self.runs += 1
        machine = ChangeMachine(self.services, on_wait=lambda _seconds: time.sleep(0.2))
        return machine.execute(f"night-{self.runs}", ChangeRequest.model_validate({"cluster": CLUSTER} | request))

    def spec(self, **gkectl: str) -> ClusterSpec:
        return spec_of(self.workstation, **gkectl)


def spec_of(workstation: Machine, **gkectl: str) -> ClusterSpec:
    plain = spec_over_ssh("kubeadm", [workstation]).model_dump(exclude_defaults=True)
    values = {"kubeconfig": KUBECONFIG, "user_cluster": NAMESPACE} | gkectl
    return ClusterSpec.model_validate(plain | {"driver": "gke-onprem-kubeception", "gkectl": values})


@contextmanager
def pods_scene(folder: Path, programs: Mapping[str, bytes], kubeconfig: str) -> Iterator[PodsScene]:
    """Start a workstation with this kubeconfig and these programs, which must include `kubectl`."""
    require_nodes()
    subnet = f"127.{random.randint(16, 250)}.{random.randint(0, 255)}"
    machine = Machine(folder, "ws", CLIENT.public, address=f"{subnet}.1")
    for name, content in programs.items():
        program = machine.path(f"/usr/local/bin/{name}")
        program.write_bytes(content)
        program.chmod(0o755)
    machine.write(KUBECONFIG, kubeconfig, mode=0o600)
    if "admin-cluster" in programs:
        machine.write("/etc/boot.d/admin-cluster", "#!/bin/sh\nexec /usr/local/bin/admin-cluster\n", mode=0o755)
    hosts = [f"{subnet}.{10 + number} {name}.kube-etcd" for number, name in enumerate(member_names())]
    machine.write("/etc/hosts", "\n".join(["127.0.0.1 localhost ws", *hosts, ""]))
    with s3_server() as url, machine:
        services = RestoreServices().with_s3(url)
        spec = spec_of(machine)
        assert isinstance(spec.transport, SshTransport)
        services.connect(spec.transport)
        services.clusters.put(spec, replace=True)
        try:
            yield PodsScene(machine, services)
        finally:
            services.ssh_nodes.disconnect()


@contextmanager
def fake_pods_scene(folder: Path) -> Iterator[PodsScene]:
    """Start a scene whose pods are simulated by processes on the workstation."""
    programs = {
        "kubectl": _PYTHON.format("client.py").encode(),
        "client.py": pods.CLIENT.encode(),
        "admin-cluster": _PYTHON.format("pods.py").encode(),
        "pods.py": Path(pods.__file__).read_bytes(),
        "sleep": _SHORT_SLEEP,
    }
    manifest = objects("ws", "registry.example/etcd:3.5.1-0", "", "", issue_ca("a user cluster"))
    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    labels = {"kubernetes.io/hostname": "ws"}
    manifest["items"].append({"kind": "Node", "metadata": {"name": "ws", "labels": labels}, "status": ready})
    with pods_scene(folder, programs, "kind: Config\n") as scene:
        wait_for(scene.workstation.path(str(pods.SOCKET)).exists, "the admin cluster's socket")
        scene.kubectl("apply", "-f", "-", text=json.dumps(manifest))
        scene.wait_until_healthy()
        yield scene
