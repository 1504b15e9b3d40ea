"""An OpenShift cluster with a verified backup, restored by the in-process machine (builders/restore_machine.py).

Its hosts run a real sshd, and its operators are running. The plan's waits, which are meant for slow real clusters, are
shortened (`with_short_waits`) but never removed: operators must be stable for a second instead of minutes. The host
names differ from the node names in the spec.
"""

import json
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from builders.machine import BackupMachine
from builders.node_services import CLUSTER
from builders.openshift_node import (
    RELEASES,
    OpenShiftCluster,
    OpenShiftNode,
    Operators,
    openshift_cluster,
    run_operators,
)
from builders.restore_scene import RestoreScene, RestoreServices, shorten_sleeps
from builders.s3_server import s3_server
from builders.waiting import wait_for
from doubles.memory_state import MemoryLeases
from doubles.oc.failures import OcError
from doubles.openshift.layout import MANIFESTS
from doubles.openshift.pods import DATA
from doubles.openshift.seed import OPERATORS, require_kind
from holdfast.models.cluster import ClusterSpec, SshTransport
from holdfast.models.restore import ChangeRequest, RestorePlan, RestoreStep
from holdfast_emulator.machines.machine import Machine

ADDED_PREFIX = "/kubernetes.io/configmaps/made-since/"
BACKED_UP_PREFIX = "/kubernetes.io/configmaps/kept/"
OLD_DATA_DIR = "/var/lib/holdfast-old"
_ASIDE = "/home/core/assets/manifests-stopped"


def openshift_spec(cluster: OpenShiftCluster, **changes: Any) -> ClusterSpec:
    nodes = [
        {"name": f"n{number}", "host": node.address, "port": node.ssh_port, "host_keys": list(node.fingerprints)}
        for number, node in enumerate(cluster.nodes, start=1)
    ]
    transport: dict[str, Any] = {"kind": "ssh", "user": "core", "credentials": "holdfast/nodes/ssh", "nodes": nodes}
    return ClusterSpec.model_validate({"id": CLUSTER, "driver": "openshift", "transport": transport | changes})


@dataclass
class OpenShiftScene(RestoreScene):
    cluster: OpenShiftCluster  # type: ignore[assignment]
    operators: Operators | None = None
    request_fields: dict[str, Any] = field(default_factory=dict)

    def request(self, **changes: Any) -> ChangeRequest:
        """Return a request to restore the backup, or the request that `request_fields` describes."""
        if not self.request_fields:
            return super().request(**changes)
        return ChangeRequest.model_validate({"cluster": CLUSTER, **self.request_fields, **changes})

    def host(self, node: str) -> OpenShiftNode:
        """Return the host for a node name from the spec."""
        return self.cluster.nodes[int(node.removeprefix("n")) - 1]

    def take_backup(self) -> None:
        self.cluster.writer().put_many(
            [(f"{BACKED_UP_PREFIX}{number}".encode(), _config_map(number)) for number in range(3)]
        )
        machine = BackupMachine(self.services, on_wait=lambda _seconds: time.sleep(0.2))
        outcome = machine.execute(CLUSTER, datetime.now(UTC))
        assert outcome.status == "succeeded", outcome.error
        self.backup = outcome.backup_id or ""

    def change(self) -> None:
        writer = self.cluster.writer()
        writer.put_many([(f"{ADDED_PREFIX}{number}".encode(), _config_map(number)) for number in range(3)])
        writer.delete_prefix(BACKED_UP_PREFIX.encode())

    def plan(self) -> RestorePlan:
        """Return the plan that Started makes, with shortened waits. No step is run."""
        if self.cached_plan is None:
            self.cached_plan = with_short_waits(super().plan())
        return self.cached_plan

    def disconnect(self, node: str) -> None:
        self.host(node).run("systemctl", "stop", "sshd")
        self.services.ssh_nodes.disconnect()
        self.unreachable_node = node

    def reconnect(self) -> None:
        if self.unreachable_node:
            self.host(self.unreachable_node).run("systemctl", "start", "sshd")
        self.unreachable_node = ""

    def delete_kept_data(self) -> None:
        """Delete the data that restores keep on the hosts, so that it does not pile up between cases."""
        for node in self.cluster.nodes:
            for folder in (OLD_DATA_DIR, "/var/lib/etcd-backup"):
                shutil.rmtree(node.path(folder), ignore_errors=True)
        self.clear_archives()

    def clear_archives(self) -> None:
        """Move away the data that a host archived when it rejoined a restored cluster.

        The next restore is refused until the user does this.
        """
        for node in self.cluster.nodes:
            for archive in node.path(DATA).glob("member-removed-archive-*"):
                archive.rename(node.path("/root") / archive.name)

    def repair(self) -> None:
        """Repair the cluster after a failed case, so that the next one can run."""
        self.services.leases = MemoryLeases()
        for node in self.cluster.nodes:
            for aside in (*node.path("/etc/kubernetes").glob("holdfast-*"), node.path(_ASIDE)):
                for manifest in aside.glob("*.yaml") if aside.exists() else ():
                    if not (node.path(MANIFESTS) / manifest.name).exists():
                        manifest.rename(node.path(MANIFESTS) / manifest.name)
        self.settle()

    def settle(self, within_s: float = 90) -> None:
        """Wait until every member and every operator is healthy."""
        self.cluster.wait_until_healthy(within_s=within_s)
        wait_for(self.is_settled, "healthy operators", within_s)

    def is_settled(self) -> bool:
        assert self.operators
        try:
            api = self.operators.api.ready_client()
            operators = {each["metadata"]["name"]: each for each in api.items(require_kind("clusteroperator"))}
        except OcError:
            return False
        expected = {"Available": "True", "Progressing": "False", "Degraded": "False"}
        return all(
            expected.items()
            <= {each["type"]: each["status"] for each in operators[name]["status"]["conditions"]}.items()
            for name in OPERATORS
        )


def with_short_waits(plan: RestorePlan) -> RestorePlan:
    """Return the plan with its quiet, stability and polling periods shortened to one second."""
    return plan.model_copy(update={"steps": tuple(map(_with_short_waits, plan.steps))})


def _with_short_waits(step: RestoreStep) -> RestoreStep:
    shorter = {"quiet_s": "1"} if step.rounds else {"stable_s": "1"} if step.name == "wait-stable" else {}
    shorter |= {"every_s": "1"} if step.script.startswith("openshift/") else {}
    commands = tuple(each.model_copy(update={"values": each.values | shorter}) for each in step.commands)
    return step.model_copy(update={"commands": commands})


def _config_map(number: int) -> bytes:
    metadata = {
        "name": str(number),
        "namespace": "default",
        "uid": str(number),
        "creationTimestamp": "2026-11-01T00:00:00Z",
    }
    return json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}).encode()


def data_inodes(node: Machine) -> set[int]:
    """Return the inodes of all data directories on the host, live or moved aside. Renaming keeps the inode."""
    root = node.path("/var/lib")
    paths = [*root.glob("etcd/member*"), *root.glob("etcd-backup/member*"), *root.glob("holdfast-old/**/member*")]
    paths += node.path("/root").glob("member*")
    return {path.stat().st_ino for path in paths if path.is_dir()}


@contextmanager
def openshift_scene(
    folder: Path, version: str = RELEASES["4.18"], members: int = 3, **options: Any
) -> Iterator[OpenShiftScene]:
    with (
        s3_server() as url,
        openshift_cluster(folder, version, members, **options) as cluster,
        run_operators(cluster) as operators,
    ):
        shorten_sleeps(cluster.nodes)
        services = RestoreServices().with_s3(url)
        spec = openshift_spec(cluster)
        assert isinstance(spec.transport, SshTransport)
        services.connect(spec.transport)
        services.clusters.put(spec, replace=True)
        scene = OpenShiftScene(cluster, services, operators=operators)
        try:
            scene.settle()
            scene.take_backup()
            yield scene
            assert not operators.failures, "\n".join(operators.failures)
        finally:
            services.ssh_nodes.disconnect()
