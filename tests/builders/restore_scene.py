"""Three kubeadm nodes with a verified backup, restored by the in-process machine (builders/restore_machine.py).

Each node runs an API server and is reached over SSH. On the nodes, `sleep 1` is shortened so that scripts poll more
often; their timeouts are unchanged.
"""

import shutil
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from builders.kubeadm_node import DATA, KubeadmCluster, kubeadm_cluster
from builders.machine import BackupMachine
from builders.node_services import CLUSTER, NodeServices, ssh_spec
from builders.restore_faults import Fault
from builders.restore_machine import ChangeMachine, Stopped
from builders.s3_server import s3_server
from builders.ssh_keys import client_key
from doubles.memory_state import MemoryLeases
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.transports.base import Running, Transport
from holdfast.adapters.transports.ssh.connection import SshDeadlines
from holdfast.adapters.transports.ssh.transport import SshNodes
from holdfast.backup.verification import load_report
from holdfast.catalogue.rules.restore_history import history_prefix
from holdfast.common.naming import initial_cluster_token, merged_snapshots_prefix
from holdfast.models.cluster import ClusterSpec, NodeTransport, SshTransport
from holdfast.models.command import Command, CommandResult
from holdfast.models.restore import ChangeRequest, ChangeRun, ChangeState, ExecutionContext, RestorePlan
from holdfast.models.run import Outcome
from holdfast.restore.records.run_state import PLAN, load_plan, put_with_hash, record_of, run_of
from holdfast_emulator.machines.kubeadm_files import MANIFESTS
from holdfast_emulator.machines.machine import Machine

# A poll costs up to 0.1 s of CPU on each node: shorter pauses only starve what the script is waiting for.
_SHORT_SLEEP = '#!/bin/sh\ncase $1 in 1) set -- 0.4 ;; 3) set -- 0.05 ;; esac\nexec /usr/bin/sleep "$@"\n'
# Each round of approving certificate requests seems to take half a minute, so that its quiet period ends sooner.
_FAST_ROUNDS = "skipped_s=$((30 * ${count:-1}))\ndate() { echo $(($(command date +%s) + skipped_s)); }\n"
_DEADLINES = SshDeadlines(connect_s=2.0, handshake_s=5.0, exchange_s=60.0)
ADDED_PREFIX = "/registry/configmaps/made-since/"
BACKED_UP_PREFIX = "/registry/configmaps/kept/"
OPENSHIFT_PERIODS = ("stable_s", "every_s", "pause_s")


class RestoreNodes(SshNodes):
    """Shares SSH connections between hundreds of polls, whereas a real function closes them after each one."""

    fault: Fault | None = None
    short_periods: tuple[str, ...] = ()  # the variables that become one second

    def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:
        def run(changed: Command) -> Running | CommandResult:
            return SshNodes.run(self, node, key, changed, handle)

        command = replace(command, values={**command.values, **dict.fromkeys(self.short_periods, "1")})
        if "pause_s" in self.short_periods and "quiet_s" in command.values:
            command = replace(command, script=_FAST_ROUNDS + command.script)
        return self.fault.run(node, command, run) if self.fault and self.fault.matches(key) else run(command)

    def close(self) -> None:
        """Keep the connections open until `disconnect`."""

    def disconnect(self) -> None:
        super().close()


class RestoreServices(NodeServices):
    """Services whose clock runs `clock_offset` of real time."""

    clock_offset = timedelta()
    s3_store: Any = None

    def with_s3(self, url: str, node_url: str = "") -> "RestoreServices":
        super().with_s3(url, node_url)
        self.clock = lambda: datetime.now(UTC) + self.clock_offset  # type: ignore[assignment]
        return self

    def keep_records_in_memory(self) -> None:
        """Move records to memory, since a run writes hundreds of small objects. Files that nodes fetch stay on S3."""
        bucket, self.s3_store = MemoryBucket(), self.store
        for each in self.store.list(""):  # type: ignore[union-attr]
            bucket.put(each.key, self.store.read(each.key))  # type: ignore[union-attr]
        self.store = bucket

    def connect(self, spec: SshTransport) -> RestoreNodes:
        self.ssh_nodes = RestoreNodes(spec, client_key(), client_key(), deadlines=_DEADLINES)
        return self.ssh_nodes

    @property
    def nodes(self) -> Callable[[NodeTransport], Transport]:
        return lambda _spec: self.ssh_nodes


@dataclass
class RestoreScene:
    """Drives restores of `backup`. Later plans are copied from `cached_plan`, the plan that Started made."""

    cluster: KubeadmCluster
    services: RestoreServices
    backup: str = ""
    cached_plan: RestorePlan | None = None
    runs: int = 0
    unreachable_node: str = ""

    def take_backup(self) -> None:
        """Take the backup to restore. It contains keys that `change` later deletes."""
        self.cluster.writer().put_many([(f"{BACKED_UP_PREFIX}{number}".encode(), b"kept") for number in range(3)])
        self.backup = self.back_up()

    def back_up(self, running: Sequence[str] = ()) -> str:
        """Take a verified backup on the S3 server, where nodes can upload it, and return its id.

        Its hash is compared with that of the `running` endpoints, by default all.
        """
        records = self.services.store
        self.services.store = self.services.s3_store or records
        try:
            outcome = BackupMachine(self.services, on_wait=lambda _seconds: time.sleep(0.2)).execute(
                CLUSTER, datetime.now(UTC)
            )
            assert outcome.status == "succeeded", outcome.error
            report = load_report(self.services.reader, CLUSTER, outcome.backup_id or "")
        finally:
            self.services.store = records
        assert report.database.hash_kv
        revision, expected_hashes = report.database.hash_kv.revision, {report.database.hash_kv.hash}
        assert {
            self.cluster.client().hash_kv(each, revision).hash for each in running or self.cluster.endpoints
        } == expected_hashes
        return outcome.backup_id or ""

    def change(self) -> None:
        """Make changes that a restore will undo: add some keys and delete others."""
        writer = self.cluster.writer()
        writer.put_many([(f"{ADDED_PREFIX}{number}".encode(), b"since") for number in range(3)])
        writer.delete_prefix(BACKED_UP_PREFIX.encode())

    def counts(self, prefix: str) -> set[int]:
        """Return the members' key counts below `prefix`."""
        return {self.cluster.client().key_count(each, prefix) for each in self.cluster.endpoints}

    def request(self, **changes: Any) -> ChangeRequest:
        fields = {"cluster": CLUSTER, "backup": self.backup, "allow": ("cluster_healthy",)}
        return ChangeRequest.model_validate(fields | changes)

    def machine(self) -> ChangeMachine:
        return ChangeMachine(self.services, on_wait=self.wait)

    def wait(self, seconds: int) -> None:
        """Sleep briefly. While a node is disconnected, also advance the clock by the real wait."""
        if self.unreachable_node:
            self.services.clock_offset += timedelta(seconds=seconds)
        time.sleep(0.02 if self.unreachable_node else 0.2)

    def next_run_name(self) -> str:
        """Return a new, unique run name."""
        self.runs += 1
        return f"restore-{self.runs}"

    def restore(self, fault: Fault | None = None) -> Outcome:
        """Run a restore from the Started state on."""
        name = self.next_run_name()
        outcome = self._run_with_fault(fault, lambda: self.machine().execute(name, self.request()))
        self.cached_plan = self.cached_plan or load_plan(self.services, run_of(self.services.runs.get(CLUSTER, name)))
        return outcome

    def restore_as_planned(self, fault: Fault) -> Outcome:
        """Run a restore from the approval on, reusing the first plan with a new run id and cluster token."""
        plan, request = self.plan(), self.request()
        name = self.next_run_name()
        names = {"run_id": name, "execution": name, "cluster_id": CLUSTER, "job": request.job}
        run = ChangeRun.model_validate(names | {"backup_id": request.backup, "started_at": self.services.clock()})
        text = (
            self.reusable(plan)
            .model_dump_json()
            .replace(initial_cluster_token(plan.run_id), initial_cluster_token(name))
        )
        self.services.runs.open(record_of(run, self.services.clusters.get(CLUSTER).model_dump_json()))
        merged_snapshots = merged_snapshots_prefix(CLUSTER)  # the first run has written the mixture
        text = text.replace(plan.run_id, name).replace(merged_snapshots + name, merged_snapshots + plan.run_id)
        put_with_hash(self.services, run, PLAN, text.encode())
        execution_input = request.model_dump(mode="json", exclude_defaults=True)
        execution = ExecutionContext.model_validate(
            {"Name": name, "StartTime": run.started_at, "Input": execution_input}
        )
        return self._run_with_fault(fault, lambda: self.machine().resume(execution, ChangeState(run=run)))

    def reusable(self, plan: RestorePlan) -> RestorePlan:
        """Return a cached plan as if no restore had run since: it assumes nothing, and the restore history is empty."""
        if entries := [each.key for each in self.services.reader.list(history_prefix(CLUSTER))]:
            self.services.remover.remove(entries)
        return plan.model_copy(update={"assumes": None})

    def resume_or_abort(self, run: str, number: int, action: str, fault: Fault | None = None) -> Outcome:
        """Do what `holdfast restore resume` or `abort` does, depending on `action`."""
        request = ChangeRequest.model_validate({"cluster": CLUSTER, action: run})
        return self._run_with_fault(fault, lambda: self.machine().execute(f"{run}-{number}", request))

    def plan(self) -> RestorePlan:
        """Return the plan that Started makes, from a run that is stopped at its approval."""
        if self.cached_plan is None:
            name = self.next_run_name()
            outcome = ChangeMachine(self.services, on_wait=self.wait, approve=_stop).execute(name, self.request())
            assert outcome.error, outcome
            assert outcome.error.code == "run_aborted", outcome.error
            self.cached_plan = load_plan(self.services, run_of(self.services.runs.get(CLUSTER, name)))
            self.services.keep_records_in_memory()
        return self.cached_plan

    def disconnect(self, node: str) -> None:
        """Make the node unreachable until `reconnect` is called. Its processes keep running."""
        self.cluster.node(node).run("systemctl", "stop", "sshd")
        self.services.ssh_nodes.disconnect()
        self.unreachable_node = node

    def reconnect(self) -> None:
        if self.unreachable_node:
            self.cluster.node(self.unreachable_node).run("systemctl", "start", "sshd")
        self.unreachable_node = ""

    def delete_kept_data(self) -> None:
        """Delete the data that restores keep on the nodes, so that it does not pile up between cases."""
        for node in self.cluster.nodes:
            for kept in node.path(DATA).parent.glob("etcd.holdfast-*"):
                shutil.rmtree(kept)

    def repair(self) -> None:
        """Repair the cluster after a failed case: drop leases, move the manifests back and wait for etcd."""
        self.services.leases = MemoryLeases()
        for node in self.cluster.nodes:
            for aside in node.path("/etc/kubernetes").glob("holdfast-*"):
                for manifest in aside.iterdir():
                    manifest.rename(node.path(MANIFESTS) / manifest.name)
                aside.rmdir()
        self.cluster.wait_until_healthy()

    def _run_with_fault(self, fault: Fault | None, work: Callable[[], Outcome]) -> Outcome:
        self.services.ssh_nodes.fault = fault
        try:
            return work()
        finally:
            self.services.ssh_nodes.fault = None
            self.reconnect()


def _stop(*_: object) -> None:
    raise Stopped


def shorten_sleeps(nodes: Iterable[Machine]) -> None:
    """Shorten `sleep 1` and `sleep 3` on these nodes, so that scripts poll more often."""
    for node in nodes:
        node.write("/usr/local/bin/sleep", _SHORT_SLEEP, mode=0o755)


def data_inodes(node: Machine) -> set[int]:
    """Return the inodes of all data directories on the node, live or moved aside. Renaming keeps the inode."""
    folder = node.path(DATA).parent
    return {path.stat().st_ino for path in (*folder.glob("etcd/member"), *folder.glob("etcd.holdfast-*/old/member"))}


@contextmanager
def restore_scene(folder: Path, **options: Any) -> Iterator[RestoreScene]:
    with s3_server() as url, kubeadm_cluster(folder, 3, encryption=True, api=True, **options) as cluster:
        shorten_sleeps(cluster.nodes)
        with scene_with_backup(RestoreScene, cluster, ssh_spec(cluster), url) as scene:
            yield scene


@contextmanager
def scene_with_backup[S: RestoreScene](kind: type[S], cluster: Any, spec: ClusterSpec, url: str) -> Iterator[S]:
    """Yield a scene for a cluster of any distribution, with a backup to restore."""
    services = RestoreServices().with_s3(url)
    assert isinstance(spec.transport, SshTransport)
    services.connect(spec.transport)
    services.clusters.put(spec, replace=True)
    scene = kind(cluster, services)
    try:
        scene.take_backup()
        yield scene
    finally:
        services.ssh_nodes.disconnect()
