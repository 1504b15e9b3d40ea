"""A real kubeadm cluster whose machines get lost and replaced, with encrypted Secrets and a worker that runs a pod."""

import json
import os
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import repeat
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from builders.command_line import holdfast
from builders.machine import BackupMachine
from builders.node_services import CLUSTER, spec_over_ssh
from builders.restore_machine import ChangeMachine
from builders.restore_scene import RestoreServices
from builders.s3_server import s3_server
from holdfast.errors import HoldfastError
from holdfast.models.cluster import SshTransport
from holdfast.models.restore import ChangeRequest
from holdfast.models.run import Outcome
from holdfast_emulator.machines.kubeadm_files import encryption_config
from holdfast_emulator.machines.machine import Machine
from holdfast_emulator.machines.waiting import wait_for
from lab.cluster import KubernetesCluster, Site
from lab.node import REGISTRY, KubernetesNode
from lab.release import SHELL

ROLE = "node-role.kubernetes.io/control-plane"
_ENCRYPTION = "/etc/kubernetes/pki/encryption.yaml"
_TIMEOUT_S = 300


@dataclass
class MovingCluster:
    """`nodes` are the machines with an API server. Set them after a move."""

    site: Site
    nodes: tuple[KubernetesNode, ...] = ()
    worker: KubernetesNode = field(init=False)
    _encryption: str = field(default_factory=lambda: encryption_config(os.urandom(32)))
    _old_pods: set[str] = field(default_factory=set)

    def create(self, *nodes: KubernetesNode, **configuration: Any) -> None:
        """`configuration` overrides fields of kubeadm's ClusterConfiguration."""
        for node in nodes:
            node.write(_ENCRYPTION, self._encryption)
        api = {"certSANs": ["127.0.0.1"], "extraArgs": [{"name": "encryption-provider-config", "value": _ENCRYPTION}]}
        networking = {"podSubnet": "198.18.0.0/16"}
        self.nodes = self.site.create_cluster(nodes, apiServer=api, networking=networking, **configuration).nodes
        self.worker = self.join("w9")
        self.kubectl("create", "secret", "generic", "login", "--from-literal=password=swordfish")
        self.deploy("shop")
        self._old_pods = self._pod_processes()

    def join(self, name: str) -> KubernetesNode:
        (node,) = self.site.machines(name)
        node.write(_ENCRYPTION, self._encryption)
        self.site.join(node, self.endpoint)
        wait_for(lambda: name in self.node_objects(), f"the Node {name}", _TIMEOUT_S)  # kubeadm does not wait for it
        return node

    def wait_for_members(self) -> None:
        """A Deployment needs only a quorum, but `kubeadm join` needs every member."""

        def all_answer() -> bool:
            try:
                return all(each["health"] for each in self.lab.etcdctl("endpoint", "health", "--cluster"))
            except HoldfastError:
                return False

        wait_for(all_answer, "every etcd member", _TIMEOUT_S)

    @property
    def lab(self) -> KubernetesCluster:
        return KubernetesCluster(self.nodes, self.site.api_port)

    @property
    def endpoint(self) -> str:
        return self.kubectl("config", "view", "-o=jsonpath={..server}").removeprefix("https://")

    def kubectl(self, *arguments: str) -> str:
        return self.lab.kubectl(*arguments)

    def node_objects(self) -> dict[str, Any]:
        return {each["metadata"]["name"]: each for each in json.loads(self.kubectl("get", "nodes", "-o=json"))["items"]}

    def deploy(self, name: str, **placement: Any) -> None:
        """Create a Deployment, and wait until its pod runs."""
        container = {"name": "c", "image": f"{REGISTRY}/{SHELL}", "command": ["/bin/sleep", "99999"]}
        pod = {"hostNetwork": True, "terminationGracePeriodSeconds": 0, "containers": [container], **placement}
        labels = {"app": name}
        spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
        deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}
        self.nodes[0].write("/root/deployment.json", json.dumps(deployment))

        def runs() -> bool:
            time.sleep(1)
            try:
                return self.kubectl("apply", "-f=/root/deployment.json", "-o=jsonpath={.status.readyReplicas}") == "1"
            except HoldfastError:
                return False

        wait_for(runs, f"the pod of {name}", _TIMEOUT_S)

    def _pod_processes(self) -> set[str]:
        return set(self.worker.run("pgrep", "-f", "sleep 9999[9]").split())

    def assert_works(self) -> None:
        """Let Kubernetes and kubeadm judge the cluster."""
        self.deploy(f"after-{time.monotonic_ns()}")
        assert self._old_pods <= self._pod_processes(), "the worker's pod was restarted"
        assert self.kubectl("get", "secret", "login", "-o=go-template={{.data.password | base64decode}}") == "swordfish"
        control_plane = {name: each for name, each in self.node_objects().items() if ROLE in each["metadata"]["labels"]}
        assert set(control_plane) == {each.name for each in self.nodes}
        assert all(ROLE in str(each["spec"]["taints"]) for each in control_plane.values())
        self.nodes[-1].rehearse_upgrade()


@dataclass
class InProcess:
    """Holdfast with its state machines in this process, reaching the machines over SSH."""

    services: RestoreServices

    def register(self, *nodes: Machine) -> None:
        spec = spec_over_ssh("kubeadm", nodes)
        assert isinstance(spec.transport, SshTransport)
        self.services.connect(spec.transport)
        self.services.clusters.put(spec, replace=True)

    def back_up(self) -> str:
        outcome = BackupMachine(self.services, on_wait=_pause).execute(CLUSTER, datetime.now(UTC))
        assert outcome.status == "succeeded", outcome.error
        assert outcome.backup_id
        return outcome.backup_id

    def run(self, **request: Any) -> Outcome:
        change = ChangeRequest.model_validate({"cluster": CLUSTER, **request})
        return ChangeMachine(self.services, on_wait=_pause).execute(f"restore-{datetime.now(UTC):%H%M%S%f}", change)

    def succeed(self, **request: Any) -> Outcome:
        outcome = self.run(**request)
        assert outcome.status == "succeeded", outcome.error
        return outcome

    def output(self, line: str) -> str:
        """Run a command that starts no run. ID stands for the cluster's id."""
        words = line.replace("ID", CLUSTER).split()
        result = holdfast(*words, services=self.services, while_waiting=repeat(lambda: time.sleep(0.3)))
        return result.stdout + result.stderr


def _pause(seconds: int) -> None:
    time.sleep(min(seconds, 1))


@contextmanager
def moving_cluster(folder: Path) -> Iterator[tuple[MovingCluster, InProcess]]:
    with s3_server() as url, ExitStack() as stack:
        site = Site(stack, folder, (urlsplit(url).port or 80,))
        yield MovingCluster(site), InProcess(RestoreServices().with_s3(url))
