"""A real kubeadm cluster whose owner has only a CronJob's files, and types nothing but what Holdfast prints."""

import re
import shlex
import shutil
from itertools import count
from pathlib import Path

from builders.serving_cluster import ServingCluster
from builders.stranger import Stranger
from holdfast_emulator.machines.machine import Machine
from holdfast_emulator.machines.waiting import wait_for
from lab.node import KubernetesNode

_PKI = "/etc/kubernetes/pki/etcd"
_SAVE = (
    f"/opt/etcd/etcdctl --cacert {_PKI}/ca.crt --cert {_PKI}/healthcheck-client.crt "
    f"--key {_PKI}/healthcheck-client.key snapshot save /root/snapshot.db"
)
_ROUTE = re.compile(r"holdfast (?:cluster (?:init|apply)|backup import) [^;\n]*?(?=;|\n|\. )")
_RESTORE = re.compile(r"holdfast restore run .*? --wait")


class Owner(Stranger):
    """`typed` has the commands so far, without the one that sets the data folder."""

    def __init__(self, folder: Path, node: Machine, programs: Path) -> None:
        super().__init__(folder, [node], programs)
        self.typed: list[str] = []

    def type(self, line: str) -> str:
        """Return the output, whatever the exit code. An approval needs a terminal."""
        self.typed.append(line)
        if " restore run " in line:
            line = f"echo my-cluster | script -qec {shlex.quote(f'stty cols 500; {line}')} /dev/null"
        setting = "unset AWS_PROFILE; export HOLDFAST_DATA=~/holdfast-data COLUMNS=500"
        output = self.shell(f"{setting}; {line} 2>&1 || :", 900)
        print(f"$ {self.typed[-1]}\n{output}")  # noqa: T201 - pytest shows it after a failure
        return output

    def register_and_import(self, keys: str = "") -> str:
        """Follow the first verdict, and return what the import says."""
        output = self.type(f"holdfast member status -F config --ssh {' '.join(self.nodes)}")
        for line in _ROUTE.findall(output):
            own = line.replace("SNAPSHOT", "snapshot.db").replace(" --with FOLDER", f" --with {keys}" if keys else "")
            output = self.type(own)
            if "backup import" in line:  # the cure for those without a snapshot may follow
                break
        return output

    def restore(self, advice: str) -> str:
        return self.type(_RESTORE.findall(advice)[-1])


class OwnSnapshotSite:
    """The workers know the control plane by its machine's own address, which is kubeadm's default."""

    def __init__(self, cluster: ServingCluster, folder: Path, programs: Path) -> None:
        self.cluster, self._folder, self._programs, self._numbers = cluster, folder, programs, count()

    @property
    def node(self) -> KubernetesNode:
        return self.cluster.lab.nodes[0]

    @property
    def workers(self) -> tuple[KubernetesNode, ...]:
        return self.cluster.client, self.cluster.worker

    def save(self) -> Path:
        """Return a new folder with `snapshot.db`, `kubernetes` and `pki`."""
        folder = self._folder / f"laptop-{next(self._numbers)}"
        shutil.copytree(self.node.path("/etc/kubernetes"), folder / "kubernetes")
        shutil.copytree(folder / "kubernetes/pki", folder / "pki")
        self.node.run("sh", "-c", _SAVE)
        shutil.move(self.node.path("/root/snapshot.db"), folder)
        return folder

    def owner(self, folder: Path) -> Owner:
        return Owner(folder, self.node, self._programs)

    def assert_serves(self) -> None:
        """A new Service proves that kubelet and kube-proxy follow the API again."""
        self.cluster.deploy(f"after-{next(self._numbers)}")
        self.cluster.settle()

        def are_ready() -> bool:
            states = [line.split()[1] for line in self.cluster.kubectl("get nodes --no-headers").splitlines()]
            return states == ["Ready"] * (1 + len(self.workers))

        wait_for(are_ready, "every Node to be Ready", 120)
