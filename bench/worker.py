"""Run one backup or verification in a separate process, to isolate its peak memory.

Reads a JSON `Job` from standard input and prints a JSON `Result`. The engine runs as in Lambda, but with the registry,
lease and run record in memory. etcd and the object store are real.
"""

import base64
import json
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Protocol

from bench.problem import BenchError
from bench.stores import Target
from doubles.memory_credentials import MemoryCredentials, MemoryDataKeys
from doubles.memory_executions import MemoryExecutions, MemoryFunction
from doubles.memory_identity import MemoryIdentity
from doubles.memory_notify import MemoryNotifier, MemoryWebhookSender
from doubles.memory_schedules import MemorySchedules
from doubles.memory_signing import MemorySigningKey
from doubles.memory_state import (
    MemoryAccess,
    MemoryCaptures,
    MemoryChatNotes,
    MemoryClusters,
    MemoryFreshnessNotes,
    MemoryLeases,
    MemoryRuns,
)
from holdfast.adapters.drill_sandbox.local import LocalTestbed
from holdfast.adapters.etcd.base import EtcdCluster
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.adapters.rancher.base import Rancher
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.slack.base import Chat
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.storage.probing import MemoryProbe
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.s3_grants import S3Grants
from holdfast.adapters.storage.s3_locks import S3Locks
from holdfast.adapters.transports.base import Transport
from holdfast.adapters.transports.cluster_api import DirectApi
from holdfast.backup import backup
from holdfast.backup.verification import verify_backup
from holdfast.common.naming import backup_id, run_id
from holdfast.models.cluster import ClusterSpec, EtcdTransport, KubernetesTransport, NodeTransport
from holdfast.models.credentials import EtcdTls, KubernetesAccess
from holdfast.models.eks import EksCluster
from holdfast.models.node import EtcdLayout
from holdfast.models.run import BackupRequest
from holdfast.models.storage import Buckets, StorageSpec
from holdfast.models.tags import TaggedInstance, Tags

CLUSTER, SECRET = "bench", "holdfast/bench/etcd"


@dataclass(frozen=True)
class Job:
    """A request to verify `backup_id`, or to take a backup if it is empty.

    `signed_by` is the public key from the `Result` of the process that took the backup.
    """

    target: dict[str, str]
    endpoints: list[str]
    tls: dict[str, str]
    backup_id: str = ""
    signed_by: str = ""


class Reachable(Protocol):
    @property
    def endpoints(self) -> tuple[str, ...]: ...

    @property
    def tls(self) -> EtcdTls: ...


def make_job(cluster: Reachable, target: Target, backup_name: str = "", signed_by: str = "") -> Job:
    tls = {name: getattr(cluster.tls, name).get_secret_value() for name in ("ca", "cert", "key")}
    return Job(asdict(target), list(cluster.endpoints), tls, backup_name, signed_by)


@dataclass(frozen=True)
class Result:
    """`seconds` covers only the work, and `phases` breaks it down. Sizes are in bytes."""

    backup_id: str
    seconds: float
    phases: dict[str, float]
    peak_rss_mb: int
    raw_size: int
    size: int
    signed_by: str = ""


class BenchServices:
    """Services for a backup directly from etcd. Such a backup has no secrets bundles, so one bucket is enough."""

    four_eyes = streams_snapshots = False
    folder = copy_log_function = None

    def __init__(self, job: Job) -> None:
        target = Target(**job.target)  # type: ignore[arg-type]
        self.bucket, self.grants = bucket_of(target), grants_of(target)
        self.reader = self.writer = self.remover = self.bucket
        self.secrets_reader = self.secrets_writer = self.secrets_remover = self.bucket
        self.locks = self.secrets_locks = S3Locks(target.client(), target.bucket)
        self.secrets_grants, self.buckets = self.grants, lambda _: Buckets(target.bucket, target.bucket)
        self.store_probe, self.default_storage = MemoryProbe(), StorageSpec()
        self.own_snapshots = lambda _: MemoryBucket()
        self.clusters, self.leases, self.runs = MemoryClusters(), MemoryLeases(), MemoryRuns()
        self.freshness_notes, self.access = MemoryFreshnessNotes(), MemoryAccess()
        self.captures = MemoryCaptures()
        self.data_keys = MemoryDataKeys()
        self.chat_notes, self.chat_channel = MemoryChatNotes(), ""
        self.credentials = MemoryCredentials({SECRET: json.dumps(job.tls)})
        self.schedules, self.executions = MemorySchedules(), MemoryExecutions()
        self.fleets, self.restore_executions = MemoryExecutions(), MemoryExecutions()
        self.drills, self.drill_tools, self.testbed = MemoryExecutions(), self.bucket, LocalTestbed
        self.notifier, self.identity = MemoryNotifier(), MemoryIdentity()
        self.diagnosis_function = lambda timeout_s: MemoryFunction(lambda _: "null")  # noqa: ARG005
        self.webhook_sender, self.retention_function = MemoryWebhookSender(), MemoryFunction(lambda _: "null")
        self.audit_trail, self.evidence_function = MemoryBucket(), MemoryFunction(lambda _: "null")
        self.signing_key = MemorySigningKey()
        self.signing = Signing(self.signing_key, (base64.b64decode(job.signed_by),) if job.signed_by else ())
        transport = {"kind": "etcd", "endpoints": job.endpoints, "credentials": SECRET}
        spec = ClusterSpec.model_validate({"id": CLUSTER, "driver": "kubeadm", "transport": transport})
        self.clusters.put(spec, replace=True)

    @property
    def signed_by(self) -> str:
        return base64.b64encode(self.signing_key.public_key()).decode()

    @property
    def clock(self) -> Callable[[], datetime]:
        return lambda: datetime.now(UTC)

    @property
    def etcd(self) -> Callable[[EtcdTransport | KubernetesTransport, EtcdTls], EtcdCluster]:
        def cluster(transport: EtcdTransport | KubernetesTransport, tls: EtcdTls) -> EtcdCluster:
            if isinstance(transport, KubernetesTransport):
                raise BenchError("no benchmark uses the kubernetes transport")
            return GrpcEtcdCluster(transport.endpoints, tls)

        return cluster

    def pin_storage(self, _spec: ClusterSpec) -> None:
        """Do nothing: there is only one bucket."""

    @property
    def copies(self) -> Callable[[str], S3Bucket | None]:
        return lambda _: None

    @property
    def secrets_copies(self) -> Callable[[str], S3Bucket | None]:
        return self.copies

    @property
    def cluster_api(self) -> Callable[[KubernetesAccess], DirectApi]:
        raise BenchError("no benchmark calls the Kubernetes API")

    @property
    def rancher(self) -> Callable[[KubernetesAccess], Rancher]:
        raise BenchError("no benchmark calls Rancher")

    @property
    def eks_api(self) -> Callable[[EksCluster], DirectApi]:
        raise BenchError("no benchmark calls EKS")

    @property
    def chat(self) -> Chat:
        raise BenchError("no benchmark uses the chat integration")

    @property
    def nodes(self) -> Callable[[NodeTransport], Transport]:
        raise BenchError("this benchmark connects to etcd directly; bench.node_path measures backups through nodes")

    def tagged_instances(
        self, tags: Tags, region: str | None = None, role: object = None
    ) -> tuple[TaggedInstance, ...]:
        raise BenchError(f"this benchmark has no machines tagged {tags} in {region}, as {role}")

    def listed_instances(
        self, instances: object, region: str | None = None, role: object = None
    ) -> tuple[TaggedInstance, ...]:
        raise BenchError(f"this benchmark has no machines {instances} in {region}, as {role}")

    @property
    def capture_nodes(self) -> Callable[[NodeTransport], Transport]:
        return self.nodes

    @property
    def etcd_tunnel(self) -> Callable[[Transport, str, EtcdLayout], EtcdCluster]:
        raise BenchError("no benchmark captures through nodes")


def bucket_of(target: Target) -> S3Bucket:
    # Among the benchmarked stores, the one without checksums also lacks conditional puts.
    return S3Bucket(
        target.client(), target.bucket, checksums=target.checksums, conditional_puts=target.checksums == "sha256"
    )


def grants_of(target: Target) -> S3Grants:
    return S3Grants(target.client(), target.bucket, checksums=target.checksums)


class Stopwatch:
    def __init__(self) -> None:
        self.phases: dict[str, float] = {}

    def time[T](self, phase: str, work: Callable[[], T]) -> T:
        started = time.perf_counter()
        result = work()
        self.phases[phase] = time.perf_counter() - started
        return result


def make_backup(services: BenchServices) -> Result:
    watch, now = Stopwatch(), services.clock()
    name = run_id(CLUSTER, backup_id(now, "manual", now.isoformat()))
    state = watch.time("start", lambda: backup.start(services, BackupRequest(cluster=CLUSTER), name, now))
    state = watch.time("snapshot", lambda: backup.take_snapshot(services, state))
    watch.time("seal", lambda: backup.seal(services, state))
    snapshot = state.snapshot
    if snapshot is None:
        raise RuntimeError("the backup directly from etcd did not return a snapshot on its first call")
    result = _result(state.run.backup_id, watch, snapshot.raw_size, snapshot.size)
    return replace(result, signed_by=services.signed_by)


def verify(services: BenchServices, backup_name: str) -> Result:
    watch = Stopwatch()
    with tempfile.TemporaryDirectory() as folder:
        report = watch.time(
            "verify",
            lambda: verify_backup(
                services.bucket,
                CLUSTER,
                backup_name,
                signing=services.signing,
                work_dir=Path(folder),
                clock=services.clock,
            ),
        )
    return _result(backup_name, watch, report.database.size, 0)


def _result(backup_name: str, watch: Stopwatch, raw_size: int, size: int) -> Result:
    # Not ru_maxrss, which a child inherits from its parent.
    peak = int(Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0]) // 1024
    return Result(backup_name, sum(watch.phases.values()), watch.phases, peak, raw_size, size)


def main() -> None:
    job = Job(**json.load(sys.stdin))
    services = BenchServices(job)
    result = verify(services, job.backup_id) if job.backup_id else make_backup(services)
    json.dump(asdict(result), sys.stdout)


if __name__ == "__main__":
    main()
