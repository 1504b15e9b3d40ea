"""`Services` built from the shipped doubles, with one small cluster whose etcd double serves a real database."""

import io
import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import cached_property, lru_cache
from pathlib import Path
from threading import Lock
from typing import cast

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.etcd_facts import etcd_facts
from builders.specs import cluster_spec
from doubles.memory_credentials import MemoryCredentials, MemoryDataKeys
from doubles.memory_etcd import FakeEtcdCluster
from doubles.memory_executions import MemoryExecutions, MemoryFunction
from doubles.memory_grants import MemoryGrants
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
from doubles.storage_faults import FaultyBucket, FaultyLocks
from holdfast.adapters.drill_sandbox.base import Testbed
from holdfast.adapters.drill_sandbox.local import LocalTestbed
from holdfast.adapters.etcd.base import EtcdCluster
from holdfast.adapters.rancher.base import Rancher
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.slack.base import Chat
from holdfast.adapters.storage.base import Bucket, ObjectLocks
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.storage.probing import MemoryProbe
from holdfast.adapters.transports.base import Transport
from holdfast.adapters.transports.cluster_api import ClusterApi, DirectApi
from holdfast.backup.inspect import inspect_stream
from holdfast.catalogue.retention import apply_on_request
from holdfast.errors import PermanentError
from holdfast.fleet.evidence.issue import handle_event
from holdfast.models.cluster import ClusterSpec, EtcdTransport, KubernetesTransport, NodeTransport
from holdfast.models.credentials import EtcdTls, KubernetesAccess
from holdfast.models.eks import EksCluster
from holdfast.models.etcd import HashKV
from holdfast.models.evidence import EvidenceEvent, InstallationFacts
from holdfast.models.node import EtcdLayout
from holdfast.models.own_snapshots import OwnSnapshotsSpec
from holdfast.models.retain import RetainEvent
from holdfast.models.storage import Buckets, RoleSpec, StorageSpec
from holdfast.models.tags import TaggedInstance, Tags
from holdfast.runs.services import DataFolder
from holdfast.runtime.wiring.rancher import rancher_client
from holdfast_emulator.pki import issue_ca

START = datetime(2026, 11, 20, 15, 43, 0, tzinfo=UTC)


class Clock:
    """A clock that tests control. Every reading advances it by a millisecond, so that durations are never zero."""

    _lock = Lock()  # threads read it too, and must not lose a tick

    def __init__(self, now: datetime = START) -> None:
        self.now = now

    def __call__(self) -> datetime:
        with self._lock:
            self.now += timedelta(milliseconds=1)
            return self.now

    def advance(self, by: timedelta) -> None:
        self.now += by


def small_snapshot() -> bytes:
    """Return a valid snapshot with a few Kubernetes keys."""
    records = [put(number, f"/registry/configmaps/default/c{number}".encode(), b"x" * 900) for number in range(3, 40)]
    return with_checksum(etcd_database([put(2, b"/registry/namespaces/kube-system", b"x" * 900), *records]))


class HealthyEtcd(FakeEtcdCluster):
    """A cluster whose members hold the same data as its snapshot."""

    def hash_kv(self, endpoint: str, revision: int) -> HashKV:
        self.hash = _hash_of(self.snapshot_file) or self.hash
        return super().hash_kv(endpoint, revision)


@lru_cache(maxsize=4)
def _hash_of(snapshot: bytes) -> HashKV | None:
    return inspect_stream(io.BytesIO(snapshot)).hash_kv


@dataclass
class MemoryServices:
    """Tests inspect `bucket`. The engine uses `store` if it is set, typically to a FaultyBucket around `bucket`."""

    clock: Clock = field(default_factory=Clock)
    clusters: MemoryClusters = field(default_factory=MemoryClusters)
    access: MemoryAccess = field(default_factory=MemoryAccess)
    leases: MemoryLeases = field(default_factory=MemoryLeases)
    runs: MemoryRuns = field(default_factory=MemoryRuns)
    freshness_notes: MemoryFreshnessNotes = field(default_factory=MemoryFreshnessNotes)
    bucket: MemoryBucket = field(default_factory=MemoryBucket)
    store: Bucket | None = None
    secrets: MemoryBucket = field(default_factory=lambda: MemoryBucket("secrets"))
    credentials: MemoryCredentials = field(default_factory=MemoryCredentials)
    schedules: MemorySchedules = field(default_factory=MemorySchedules)
    executions: MemoryExecutions = field(default_factory=MemoryExecutions)
    restore_executions: MemoryExecutions = field(default_factory=MemoryExecutions)
    fleets: MemoryExecutions = field(default_factory=MemoryExecutions)
    drills: MemoryExecutions = field(default_factory=MemoryExecutions)
    drill_tools: MemoryBucket = field(default_factory=MemoryBucket)
    testbed: Callable[[Path, float], Testbed] = LocalTestbed
    notifier: MemoryNotifier = field(default_factory=MemoryNotifier)
    webhook_sender: MemoryWebhookSender = field(default_factory=MemoryWebhookSender)
    identity: MemoryIdentity = field(default_factory=MemoryIdentity)
    four_eyes: bool = False
    folder: DataFolder | None = None
    streams_snapshots: bool = False
    copy_log_function: MemoryFunction | None = None
    chat_notes: MemoryChatNotes = field(default_factory=MemoryChatNotes)
    chat_channel: str = ""
    captures: MemoryCaptures = field(default_factory=MemoryCaptures)
    data_keys: MemoryDataKeys = field(default_factory=MemoryDataKeys)
    chat_client: Chat | None = None
    diagnoses: MemoryFunction | None = None
    member: FakeEtcdCluster = field(
        default_factory=lambda: HealthyEtcd(facts_result=etcd_facts(), snapshot_file=small_snapshot())
    )

    audit_trail: MemoryBucket = field(default_factory=MemoryBucket)
    copy_bucket: MemoryBucket | None = None
    secrets_copy_bucket: MemoryBucket | None = None
    own_bucket: MemoryBucket = field(default_factory=lambda: MemoryBucket("own-snapshots"))
    signing: Signing = field(default_factory=lambda: Signing(MemorySigningKey()))
    store_probe: MemoryProbe = field(default_factory=MemoryProbe)
    default_storage: StorageSpec = field(default_factory=StorageSpec)
    transport: Transport | None = None
    api_server: ClusterApi | None = None  # a backup through the API needs a DirectApi
    other_api_servers: dict[str, ClusterApi] = field(default_factory=dict)  # by URL
    pinned_specs: dict[str, ClusterSpec] = field(default_factory=dict)

    def pin_storage(self, spec: ClusterSpec) -> None:
        self.pinned_specs[spec.id] = spec

    @property
    def buckets(self) -> Callable[[str], Buckets]:
        return lambda _cluster_id: Buckets("snapshots", "secrets")

    @cached_property
    def grants(self) -> MemoryGrants:
        return MemoryGrants(self.bucket, clock=self.clock)

    @cached_property
    def secrets_grants(self) -> MemoryGrants:
        return MemoryGrants(self.secrets, clock=self.clock)

    @property
    def copies(self) -> Callable[[str], MemoryBucket | None]:
        return lambda _: self.copy_bucket

    @property
    def secrets_copies(self) -> Callable[[str], MemoryBucket | None]:
        return lambda _: self.secrets_copy_bucket

    @property
    def own_snapshots(self) -> Callable[[OwnSnapshotsSpec], MemoryBucket]:
        return lambda _spec: self.own_bucket

    @property
    def secrets_reader(self) -> MemoryBucket:
        return self.secrets

    secrets_remover = secrets_writer = secrets_reader

    @property
    def locks(self) -> ObjectLocks:
        return FaultyLocks(self.store, self.bucket) if isinstance(self.store, FaultyBucket) else self.bucket

    @property
    def secrets_locks(self) -> MemoryBucket:
        return self.secrets

    @cached_property
    def retention_function(self) -> MemoryFunction:
        """The retention function, running its real code in this process."""

        def work(payload: str) -> str:
            request = RetainEvent.model_validate_json(payload).request
            assert request, "only the state machine calls the function without a request"
            return apply_on_request(self, request).model_dump_json()

        return MemoryFunction(work)

    def diagnosis_function(self, _timeout_s: int) -> MemoryFunction:
        if self.diagnoses is None:
            raise PermanentError("functions_refused", "these services have no function diagnose")
        return self.diagnoses

    @cached_property
    def evidence_function(self) -> MemoryFunction:
        def work(payload: str) -> str:
            installation = InstallationFacts(stack_name="holdfast", snapshots_key_arn="memory:snapshots-key")
            issued = handle_event(self, EvidenceEvent.model_validate_json(payload), installation)
            return issued.model_dump_json() if issued else "null"

        return MemoryFunction(work)

    @property
    def chat(self) -> Chat:
        assert self.chat_client, "the test has no chat"
        return self.chat_client

    @property
    def rancher(self) -> Callable[[KubernetesAccess], Rancher]:
        return rancher_client

    @property
    def eks_api(self) -> Callable[[EksCluster], DirectApi]:
        return lambda cluster: cast("DirectApi", self.other_api_servers[cluster.endpoint])

    @property
    def cluster_api(self) -> Callable[[KubernetesAccess], DirectApi]:
        def connect(access: KubernetesAccess) -> DirectApi:
            server = self.other_api_servers.get(access.server, self.api_server)
            assert server, "the test has no API server"
            return cast("DirectApi", server)

        return connect

    @property
    def nodes(self) -> Callable[[NodeTransport], Transport]:
        """A factory that returns the test's transport, regardless of the spec."""

        def transport(_spec: NodeTransport) -> Transport:
            assert self.transport, "the test has no transport"
            return self.transport

        return transport

    def tagged_instances(
        self, tags: Tags, region: str | None = None, role: RoleSpec | None = None
    ) -> tuple[TaggedInstance, ...]:
        raise AssertionError(f"the test has no machines tagged {tags} in {region}, as {role}")

    def listed_instances(
        self, instances: Sequence[str], region: str | None = None, role: RoleSpec | None = None
    ) -> tuple[TaggedInstance, ...]:
        raise AssertionError(f"the test has no machines {instances} in {region}, as {role}")

    @property
    def capture_nodes(self) -> Callable[[NodeTransport], Transport]:
        return self.nodes

    @property
    def etcd_tunnel(self) -> Callable[[Transport, str, EtcdLayout], EtcdCluster]:
        from holdfast.adapters.transports.etcd_tunnel import tunneled_etcd  # most tests need no gRPC

        return tunneled_etcd

    @property
    def _store(self) -> Bucket:
        return self.store or self.bucket

    reader = writer = remover = _store

    @property
    def etcd(self) -> Callable[[EtcdTransport | KubernetesTransport, EtcdTls], EtcdCluster]:
        return lambda _transport, _tls: self.member


def client_secret() -> str:
    ca = issue_ca()
    client = ca.issue_client()
    return json.dumps({"ca": ca.certificate, "cert": client.certificate, "key": client.key})


_SECRET = client_secret()


def services_with(spec: ClusterSpec | None = None) -> MemoryServices:
    """Return services with one registered cluster (default: "prod-1") and its secret."""
    services = MemoryServices()
    spec = spec or cluster_spec()
    if isinstance(spec.transport, EtcdTransport):
        services.credentials.put(spec.transport.credentials, _SECRET)
    services.clusters.put(spec, replace=True)
    return services
