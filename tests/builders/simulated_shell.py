"""`holdfast demo --shell` in memory: the real command line and engine, on the simulation's nodes and clock."""

import io
import json
import shlex
from collections.abc import Iterator
from contextlib import chdir, contextmanager, redirect_stderr, redirect_stdout
from pathlib import Path
from typing import Any

from builders.live_cluster import live_cluster
from builders.manual_samples import Shell
from builders.services import MemoryServices
from holdfast.cli.context import Session
from holdfast.cli.main import main
from holdfast_emulator.demo.shell import cluster_file
from holdfast_emulator.demo.workspace import CLUSTER_ID
from simulation.story import Setup
from simulation.world.cluster import Host
from simulation.world.installation import Installation
from simulation.world.nodes import Nodes, Report, Values
from simulation.world.world import World

# The simulation's name for its kubeadm cluster.
_CLUSTER = "prod-1"
_CORRUPTED = {"member": ("n3",), "quorum": ("n2", "n3"), "etcd": ("n1", "n2", "n3"), "restore": ("n1", "n2", "n3")}


class _Nodes(Nodes):
    """Adds the scripts that replace a member. The new member has the old one's id."""

    def _remove_member(self, _host: Host, _: Values) -> Report:
        return {"removed": True}

    def _put_aside(self, host: Host, values: Values) -> Report:
        host.data = None
        return {"kept": f"{values['keep']}/old/member"}

    def _add_learner(self, host: Host, values: Values) -> Report:
        assert host.data
        return {"member_id": f"{host.data.member_id(values['name']):x}"}

    def _join_files(self, host: Host, _: Values) -> Report:
        host.data, host.crashed = self.cluster.etcd, False
        return {"changed": True}

    def _promote(self, _host: Host, _: Values) -> Report:
        return {"promoted": True}


class _Installation(Installation):
    @property
    def cluster_api(self) -> Any:
        return lambda _: self.api_server


class _World(World):
    def __init__(self, folder: Path) -> None:
        super().__init__(Setup((_CLUSTER,), hosts=3), folder)
        self.cluster = self.clusters[_CLUSTER]
        self.services.transport = self._nodes = _Nodes(
            self.cluster, lambda: self.services, self.observe, self.faults.fails_script, bumps=True, slow=False
        )
        assert self.cluster.etcd
        objects = [json.loads(each.data) for key, each in self.cluster.etcd.keys.items() if "/secrets/" not in key]
        self.api = live_cluster(self.services, objects)

    def install(self) -> None:
        self.services = _Installation(self)
        self.model.use_buckets(self.services.snapshots.objects, self.services.bundles.objects)

    def observe(self, moment: str, **facts: Any) -> None:
        """Check no rules: the model is not told about the commands."""

    def run(self, line: str) -> str:
        program, *words = shlex.split(line.replace(CLUSTER_ID, _CLUSTER))
        assert program in ("holdfast", "disaster"), line
        output = self._holdfast(*words) if program == "holdfast" else self._disaster(*words)
        self.scheduler.settle()
        self.sleep(60)
        return output.replace(_CLUSTER, CLUSTER_ID)

    def _holdfast(self, *words: str) -> str:
        def ask(question: str) -> str:
            screen.write(f"{question}: {_CLUSTER}\n")
            return _CLUSTER

        session = Session(connect=lambda _: self.services, sleep=self.sleep, is_interactive=lambda: True, ask=ask)
        with redirect_stdout(io.StringIO()) as screen, redirect_stderr(screen):
            main(words, session)
        return screen.getvalue()

    def _disaster(self, kind: str) -> str:
        """Do what holdfast_emulator/demo/disaster.sh does. It prints nothing here."""
        hosts = self.cluster.hosts
        if kind == "objects":
            del self.api.objects["ConfigMap", "kube-system", "kubeadm-config"]
        elif kind in ("kubelet", "repair"):
            for host in hosts.values():
                host.has_kubelet = kind == "repair"
            self._nodes.readable_files = set(hosts) if kind == "kubelet" else set()
        elif kind == "wipe":
            self.cluster.install(hosts, "etcd-cluster", new_keys=False)
        elif kind == "machines":
            for host in hosts.values():
                host.data, host.encryption_keys = None, ()
        else:
            for name in _CORRUPTED[kind]:
                hosts[name].crashed = True
            self._nodes.readable_logs = set(hosts)
        if kind == "restore":
            self.faults.failing_scripts.append(("swap", "n2"))
            self._holdfast("restore", "run", _CLUSTER, "latest", "--wait")
        return ""


@contextmanager
def simulated_shell(folder: Path) -> Iterator[Shell]:
    with simulated_installation(folder) as (run, _):
        yield run


@contextmanager
def simulated_installation(folder: Path) -> Iterator[tuple[Shell, MemoryServices]]:
    """Yield the shell, and the services on which its commands work."""
    world = _World(folder)
    instances = {f"mi-{number:017x}": name for number, name in enumerate(world.cluster.hosts, start=1)}
    (folder / "cluster.yaml").write_text(cluster_file(instances).replace(CLUSTER_ID, _CLUSTER))
    try:
        with chdir(folder):
            yield world.run, world.services
    finally:
        world.scheduler.cancel_tasks()
