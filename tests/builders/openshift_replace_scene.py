"""An OpenShift cluster whose members are lost and replaced by the in-process machine (builders/restore_machine.py).

It has three hosts with running operators, reached over SSH. This module also simulates the cloud provider and the node
controller, which update the objects of a host that is powered off.
"""

import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import timedelta
from pathlib import Path
from typing import Any

from builders.node_services import CLUSTER
from builders.openshift_node import OpenShiftCluster, OpenShiftNode, openshift_cluster
from builders.restore_faults import HANG_TIMEOUT_S, Fault
from builders.restore_scene import RestoreScene, RestoreServices, shorten_sleeps
from builders.s3_server import s3_server
from builders.waiting import wait_for
from doubles.oc.client import Api
from doubles.oc.failures import ApiStatusError, OcError
from doubles.openshift.operators import Operators, run_operators
from doubles.openshift.seed import MACHINE_NAMESPACE, require_kind
from holdfast.distributions.openshift.hosts import CRASH_LOOP_RESTARTS
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec, SshTransport
from holdfast.models.command import Command
from holdfast.models.restore import ChangeRequest, ChangeRun, ChangeState, ExecutionContext, RestorePlan
from holdfast.models.run import Outcome
from holdfast.restore.records.run_state import PLAN, put_with_hash, record_of
from holdfast.restore.started import preview

# How long a node must be lost before it is no longer expected back.
LOST_FOR = timedelta(hours=1)
_FAILURE_REPORT = '{"code":"restore_tool_failed","message":"the test says so"}'
# Corrupt the database as a failing disk would, and kill the etcd process.
_CORRUPT_DATABASE = """
corrupt() { dd if=/dev/zero of=/var/lib/etcd/member/snap/db bs=4096 count=8 conv=notrunc; }
corrupt
for each in /proc/[0-9]*; do
    read -r name <"$each/comm" && [ "$name" = etcd ] && kill -9 "${each#/proc/}"
done
corrupt
"""


@dataclass
class StepFault(Fault):
    """Makes a replacement step, which runs on one node, fail or hang either before or after doing its work."""

    after_work: bool = False

    def _with_fault(self, node: str, command: Command) -> Command:
        del node
        work = f"(\n{command.script}\n) >/dev/null\n" if self.after_work else ""
        if self.kind == "hangs":
            return replace(command, script=f"{work}exec tail -f /dev/null\n", timeout_s=HANG_TIMEOUT_S)
        return replace(command, script=f"{work}echo '{_FAILURE_REPORT}'\nexit 1\n")


@dataclass
class ReplaceScene(RestoreScene):
    """`lost` names the node whose member is lost. The name is the same in the cluster file and in Kubernetes."""

    operators: Operators | None = None
    lost: str = ""
    powered_off: list[str] = field(default_factory=list)

    @property
    def hosts(self) -> OpenShiftCluster:
        return self.cluster  # type: ignore[return-value]

    @property
    def api(self) -> Api:
        assert self.operators
        return self.operators.api.ready_client()

    @property
    def spec(self) -> ClusterSpec:
        return self.services.clusters.get(CLUSTER)

    def register_hosts(self) -> None:
        """Update the cluster file to list the current hosts, as the user would."""
        nodes = [
            {"name": each.name, "host": each.address, "port": each.ssh_port, "host_keys": list(each.fingerprints)}
            for each in self.hosts.nodes
        ]
        transport = {"kind": "ssh", "user": "core", "credentials": "holdfast/nodes/ssh", "nodes": nodes}
        spec = ClusterSpec.model_validate({"id": CLUSTER, "driver": "openshift", "transport": transport})
        assert isinstance(spec.transport, SshTransport)
        if hasattr(self.services, "ssh_nodes"):
            self.services.ssh_nodes.disconnect()
        self.services.connect(spec.transport)
        self.services.clusters.put(spec, replace=True)

    def lose_host(self, name: str) -> None:
        """Power off a host for good, and wait until the API reports it as lost."""
        self.lost = name
        self.hosts.node(name).stop()
        self.powered_off.append(name)
        wait_for(lambda: self._is_known_lost(name), f"{name} to be NotReady", 60)

    def _is_known_lost(self, name: str) -> bool:
        """Mark the machine as stopped, and return whether the node is NotReady. The API fails during an election."""
        try:
            for each in self.api.items(require_kind("machine"), MACHINE_NAMESPACE):
                if each.get("status", {}).get("nodeRef", {}).get("name") == name:
                    status = {"status": {"providerStatus": {"instanceState": "stopped"}}}
                    self.api.patch(
                        require_kind("machine"), MACHINE_NAMESPACE, each["metadata"]["name"], status, "status"
                    )
            if self.is_ready(name):
                return False
            self.collect_pods()
        except OcError:
            return False
        return True

    def break_etcd(self, name: str) -> None:
        """Corrupt the member's database, so that its pod crashes until the data is replaced."""
        self.lost = name
        self.hosts.node(name).run("sh", "-c", _CORRUPT_DATABASE)
        wait_for(lambda: self.restarts(name) >= CRASH_LOOP_RESTARTS, f"etcd on {name} to crash", 90)

    def is_ready(self, name: str) -> bool:
        conditions = self.api.get(require_kind("node"), "", name).get("status", {}).get("conditions", [])
        return any(each["type"] == "Ready" and each["status"] == "True" for each in conditions)

    def restarts(self, name: str) -> int:
        statuses = self._pod(name).get("status", {}).get("containerStatuses", [])
        return sum(int(each["restartCount"]) for each in statuses if each["name"] == "etcd")

    def _pod(self, name: str) -> dict[str, Any]:
        try:
            return self.api.get(require_kind("pod"), "openshift-etcd", f"etcd-{name}")
        except ApiStatusError:
            return {}

    def collect_pods(self) -> None:
        """Delete the pods of deleted nodes, as the pod garbage collector does."""
        for name in self.powered_off:
            try:
                self.api.get(require_kind("node"), "", name)
            except ApiStatusError as error:
                if error.reason != "NotFound":
                    raise
                for each in self.api.items(require_kind("pod")):
                    if each.get("spec", {}).get("nodeName") == name:
                        self.api.delete(require_kind("pod"), each["metadata"]["namespace"], each["metadata"]["name"])

    def request(self, **changes: Any) -> ChangeRequest:
        return ChangeRequest.model_validate({"cluster": CLUSTER, "replace": self.lost} | changes)

    def wait(self, seconds: int) -> None:
        super().wait(seconds)
        try:
            self.collect_pods()
        except OcError:
            return

    def make_plan(self, name: str) -> RestorePlan:
        """Return the plan that Started would make long after the member was lost. Assert that no check refuses it."""
        self.services.clock_offset += LOST_FOR
        plan = preview(self.services, self.spec, self.request(), name, wait=lambda _poll: time.sleep(0.2))
        self.services.clock_offset -= LOST_FOR
        refused = [each for each in plan.findings if each.level == "refuse"]
        assert refused == [], refused
        return plan

    def replace(self, fault: Fault | None = None) -> Outcome:
        """Run a replacement from the approval on, reusing the first plan made since the member was lost."""
        name = self.next_run_name()
        self.cached_plan = self.cached_plan or self.make_plan(name)
        names = {"run_id": name, "execution": name, "cluster_id": CLUSTER, "job": "replace-member"}
        run = ChangeRun.model_validate(names | {"started_at": self.services.clock()})
        self.services.runs.open(record_of(run))
        text = self.reusable(self.cached_plan).model_dump_json().replace(self.cached_plan.run_id, name)
        put_with_hash(self.services, run, PLAN, text.encode())
        execution_input = self.request().model_dump(mode="json", exclude_defaults=True)
        execution = ExecutionContext.model_validate(
            {"Name": name, "StartTime": run.started_at, "Input": execution_input}
        )
        return self._run_with_fault(fault, lambda: self.machine().resume(execution, ChangeState(run=run)))

    def delete_kept_data(self) -> None:
        """Delete the files that runs keep on the hosts, and the cached plan."""
        self.cached_plan = None
        for node in self.hosts.nodes:
            for path in {each.parent for each in kept_files(node)}:
                shutil.rmtree(path)

    def try_check(self, check: Callable[[], bool]) -> bool:
        """Return the result of `check`, or False if its target is currently unreachable."""
        try:
            return check()
        except HoldfastError, OcError:
            return False

    def guard_is_on(self) -> bool:
        return not self.api.get(require_kind("etcd"), "", "cluster")["spec"].get("unsupportedConfigOverrides")

    def member_names(self) -> set[str]:
        alive = [node.name for node in self.hosts.nodes if node.name not in self.powered_off]
        return {each.name for each in self.hosts.client(*alive).facts().members}

    def nodes(self) -> set[str]:
        return {each["metadata"]["name"] for each in self.api.items(require_kind("node"))}

    def machines(self) -> set[str]:
        return {each["metadata"]["name"] for each in self.api.items(require_kind("machine"), MACHINE_NAMESPACE)}


def kept_files(node: OpenShiftNode) -> list[Path]:
    """Return the files that runs have recorded or moved aside on the node."""
    return sorted((*node.path("/var/lib/holdfast-old").glob("*/*"), *node.path("/etc/kubernetes").glob("holdfast-*/*")))


@contextmanager
def replace_scene(folder: Path, **options: Any) -> Iterator[ReplaceScene]:
    with s3_server() as url, openshift_cluster(folder, **options) as cluster, run_operators(cluster) as operators:
        shorten_sleeps(cluster.nodes)
        services = RestoreServices().with_s3(url)
        scene = ReplaceScene(cluster, services, operators=operators)  # type: ignore[arg-type]
        scene.register_hosts()
        services.keep_records_in_memory()
        try:
            yield scene
            assert operators.failures == []
        finally:
            services.ssh_nodes.disconnect()
