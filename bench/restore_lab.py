"""The restore benchmark's setup: a real cluster, Holdfast on the embedded stack, and an external probe."""

import json
import subprocess
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from rich.console import Console

from bench.fill import fill
from bench.problem import BenchError
from bench.restore_probe import Probe
from builders import embedded
from builders.product import TEMPLATE, session_of
from builders.real_cluster import RealCluster
from builders.real_restore import RestoreDriver
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import load_manifest
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.models.cluster import ClusterSpec
from holdfast.models.credentials import EtcdTls
from holdfast.runs.services import Services
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from holdfast_emulator import stack
from holdfast_emulator.etcd_member import free_port
from holdfast_emulator.etcd_writer import EtcdWriter

CLUSTER, KEY = "bench", "holdfast/bench/ssh"
_URL_EXPIRY_S = 3600
_WIPE_SCRIPT = """systemctl stop kubelet
for name in etcd kube-apiserver; do
    for id in $(ctr -n k8s.io containers list -q "labels.\\"io.kubernetes.container.name\\"==$name"); do
        ctr -n k8s.io tasks kill --signal SIGKILL "$id" 2>/dev/null || :
    done
done
rm -rf /var/lib/etcd/member
"""


@dataclass(frozen=True)
class Backup:
    """A backup to restore. `environment` holds the variables that describe it to restore_by_hand.sh."""

    backup_id: str
    size: int
    environment: dict[str, str]


@dataclass(frozen=True)
class Lab:
    restoring: RestoreDriver
    probe: Probe
    step_functions: Any

    def wait_for_end(self, arn: str) -> dict[str, Any]:
        """Wait for the execution to end, polling once a second to limit load. Raises BenchError if it fails."""
        while (execution := self.describe(arn))["status"] == "RUNNING":
            time.sleep(1)
        return execution

    def describe(self, arn: str) -> dict[str, Any]:
        execution = dict(self.step_functions.describe_execution(executionArn=arn))
        if execution["status"] not in ("RUNNING", "SUCCEEDED"):
            raise BenchError(f"the run ended {execution['status']}: {execution.get('error')} {execution.get('cause')}")
        return execution

    def wait_for_backups(self) -> None:
        """Wait for the backup that follows a restore. It holds the cluster's lease, and would slow the next restore."""
        machine = self.restoring.info.outputs["StateMachineArn"]
        listing = self.step_functions.list_executions(stateMachineArn=machine, statusFilter="RUNNING")
        for execution in listing["executions"]:
            self.wait_for_end(execution["executionArn"])

    def wipe(self) -> None:
        """Delete every member's data, and kill etcd and the API servers.

        kubeadm's first member comes back empty. The others cannot rejoin, so they and their API servers keep crashing.
        """
        cluster = self.restoring.cluster
        # No kubelet starts until all data is gone, or its member would copy the data of another.
        for script in (_WIPE_SCRIPT, "systemctl start kubelet\n"):
            for node in cluster.nodes:
                cluster.ssh(node, script)

    def back_up(self) -> Backup:
        """Take a backup. Raises BenchError if the backup has no HashKV to check the restored members against."""
        arn = self.step_functions.start_execution(
            stateMachineArn=self.restoring.info.outputs["StateMachineArn"],
            name=f"bench-{uuid.uuid4()}",
            input=json.dumps({"cluster": CLUSTER}),
        )["executionArn"]
        backup_id = str(json.loads(self.wait_for_end(arn)["output"])["backup_id"])
        return describe_backup(self.restoring.services, backup_id)


def describe_backup(services: Services, backup_id: str) -> Backup:
    """Raises the same errors as `Lab.back_up`."""
    manifest, _ = load_manifest(services.reader, CLUSTER, backup_id)
    database = load_report(services.reader, CLUSTER, backup_id).database
    if database.hash_kv is None:
        raise BenchError("the backup has no HashKV: a compaction was in progress; run the benchmark again")
    environment = {
        "URL": services.grants.read_url(manifest.snapshot.key, expires_s=_URL_EXPIRY_S).get_secret_value(),
        "COMPRESSION": manifest.snapshot.compression,
        "SHA256": manifest.snapshot.sha256,
        "REVISION": str(database.head.revision),
        "HASH": str(database.hash_kv.hash),
        "KEYS": str(database.live_keys),
    }
    return Backup(backup_id, manifest.snapshot.raw_size, environment)


@dataclass(frozen=True)
class _TunneledEtcd:
    endpoint: str
    tls: EtcdTls

    def client(self) -> GrpcEtcdCluster:
        return GrpcEtcdCluster([self.endpoint], self.tls)

    def writer(self) -> EtcdWriter:
        return EtcdWriter(self.endpoint, self.tls)


def grow_database(cluster: RealCluster, megabytes: int) -> None:
    """Add Kubernetes-like values below a prefix that the API servers do not read."""
    port = free_port()
    etcd = _TunneledEtcd(f"https://127.0.0.1:{port}", EtcdTls.model_validate_json(cluster.etcd_secret()))
    forward = ("-o", "ExitOnForwardFailure=yes", "-L", f"127.0.0.1:{port}:127.0.0.1:2379")
    command = ["ssh", "-F", str(cluster.ssh_config), *forward, cluster.nodes[0], "echo; cat"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as tunnel:
        if tunnel.stdout is None or not tunnel.stdout.readline():
            raise BenchError(f"cannot forward a port to etcd on {cluster.nodes[0]}")
        fill(etcd, megabytes, prefix=b"/holdfast-bench")


@contextmanager
def start_lab(cluster: RealCluster, folder: Path, console: Console) -> Iterator[Lab]:
    """Deploy the stack into `folder` with IAM enforced, and register the cluster with the SSH transport."""
    home = embedded.home(folder, TEMPLATE)
    info = stack.up(home, lambda line: console.print(line, markup=False), iam="enforce")
    try:
        session = session_of(info)
        services = AwsServices(Settings.from_outputs(info.outputs), session, info.endpoint)
        secrets = session.client("secretsmanager", endpoint_url=info.endpoint)
        secrets.create_secret(Name=KEY, SecretString=cluster.ssh_secret())
        transport = cluster.ssh_transport(KEY)
        spec = ClusterSpec.model_validate({"id": CLUSTER, "driver": "kubeadm", "transport": transport})
        apply_cluster(services, spec)
        states = session.client("stepfunctions", endpoint_url=info.endpoint)
        with (
            cluster.reverse_tunnel(urlsplit(info.endpoint).port or 80),
            Probe(cluster.ssh_config, cluster.nodes) as probe,
        ):
            yield Lab(RestoreDriver(cluster, services, info, CLUSTER), probe, states)
    finally:
        stack.down(home)
