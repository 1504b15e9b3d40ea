"""`Services` for backups through real nodes: a real sshd, a real etcd, the real scripts, and an S3 server."""

import os
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property, partial
from pathlib import Path
from typing import Any

from builders.kubeadm_node import KubeadmCluster, kubeadm_cluster
from builders.machine import BackupMachine
from builders.s3_server import client_of, new_bucket, s3_server, unfinished_uploads
from builders.services import MemoryServices
from builders.ssh_keys import client_key
from holdfast.adapters.storage.relayed import RelayedRequests
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.adapters.storage.s3_grants import S3Grants
from holdfast.adapters.transports.base import Transport
from holdfast.adapters.transports.relay import Relay
from holdfast.adapters.transports.ssh.connection import SshDeadlines
from holdfast.adapters.transports.ssh.transport import SshNodes
from holdfast.models.cluster import ClusterSpec, NodeTransport, SshTransport
from holdfast.models.run import Outcome
from holdfast_emulator.machines.machine import Machine

CLUSTER = "nodes"
_SHORT_DEADLINES = SshDeadlines(connect_s=2.0, handshake_s=3.0, exchange_s=30.0)

# With HOLDFAST_TEST_RELAY=yes, the nodes reach the S3 server through the relay, which then uses no folder.
_RELAY = Relay(RelayedRequests(Path(os.devnull))) if os.environ.get("HOLDFAST_TEST_RELAY") == "yes" else None


def ssh_spec(cluster: KubeadmCluster, **changes: Any) -> ClusterSpec:
    return spec_over_ssh("kubeadm", cluster.nodes, **changes)


def spec_over_ssh(driver: str, machines: Sequence[Machine], **changes: Any) -> ClusterSpec:
    """Return a spec for these machines. `changes` override fields of the transport."""
    nodes = [
        {"name": node.name, "host": node.address, "port": node.ssh_port, "host_keys": list(node.fingerprints)}
        for node in machines
    ]
    transport: dict[str, Any] = {"kind": "ssh", "user": "core", "credentials": "holdfast/nodes/ssh", "nodes": nodes}
    return ClusterSpec.model_validate({"id": CLUSTER, "driver": driver, "transport": transport | changes})


class NodeServices(MemoryServices):
    """Keeps objects on a real S3 server and everything else in memory, and uses the real clock."""

    def with_s3(self, url: str, node_url: str = "") -> "NodeServices":
        """Use the S3 server at `url`. Nodes reach it at `node_url`, which lets a test break it for nodes only."""
        client = client_of(url, checksums="none")
        self._client, self._buckets = client, (new_bucket(client, versioned=True), new_bucket(client, versioned=True))
        self._signer = client_of(node_url or url, checksums="none")
        self.store = S3Bucket(client, self._buckets[0], checksums="none")
        self.clock = lambda: datetime.now(UTC)  # type: ignore[assignment]
        return self

    @cached_property
    def grants(self) -> S3Grants:  # type: ignore[override]
        return _NodeHostGrants(self._client, self._signer, self._buckets[0])

    @cached_property
    def secrets_grants(self) -> S3Grants:  # type: ignore[override]
        return _NodeHostGrants(self._client, self._signer, self._buckets[1])

    @property
    def secrets_reader(self) -> S3Bucket:  # type: ignore[override]
        return S3Bucket(self._client, self._buckets[1], checksums="none")

    @property
    def secrets_writer(self) -> S3Bucket:  # type: ignore[override]
        return self.secrets_reader

    @property
    def secrets_remover(self) -> S3Bucket:  # type: ignore[override]
        return self.secrets_reader

    @property
    def nodes(self) -> Callable[[NodeTransport], Transport]:
        def transport(spec: NodeTransport) -> Transport:
            assert isinstance(spec, SshTransport)
            connect = partial(SshNodes, spec, client_key(), client_key(), deadlines=_SHORT_DEADLINES)
            return self.transport or (_RELAY.transport(connect) if _RELAY else connect())

        return transport

    def stored_keys(self, bucket: int = 0) -> list[str]:
        return [entry.key for entry in S3Bucket(self._client, self._buckets[bucket]).list("")]

    def unfinished_uploads(self) -> list[str]:
        return unfinished_uploads(self._client, self._buckets[0])


class _NodeHostGrants(S3Grants):
    """Signs the nodes' URLs for a different host than the one that the functions use."""

    def __init__(self, client: Any, signer: Any, bucket: str) -> None:
        super().__init__(client, bucket, checksums="none")
        self._signing = S3Grants(signer, bucket, checksums="none")
        self.part_urls = self._signing.part_urls  # type: ignore[method-assign]
        self.put_url = self._signing.put_url  # type: ignore[method-assign]
        self.read_url = self._signing.read_url  # type: ignore[method-assign]


@dataclass
class Scene:
    cluster: KubeadmCluster
    url: str

    def services(self, *, node_url: str = "", **changes: Any) -> NodeServices:
        services = NodeServices().with_s3(self.url, node_url)
        services.clusters.put(ssh_spec(self.cluster, **changes), replace=True)
        return services

    def backup(
        self,
        services: NodeServices,
        *,
        on_phase: Callable[[str], None] = lambda _: None,
        on_wait: Callable[["BackupMachine"], None] = lambda _: None,
        **options: Any,
    ) -> Outcome:
        """Run a backup, with the machine's waits shortened to suit a small database."""
        machine = BackupMachine(services, on_phase=on_phase, **options)

        def wait(seconds: int) -> None:
            on_wait(machine)
            time.sleep(min(seconds, 1) * 0.3)

        machine.on_wait = wait
        return machine.execute(CLUSTER, datetime.now(UTC))


@contextmanager
def scene(folder: Path, members: int = 3, **options: Any) -> Iterator[Scene]:
    with s3_server() as url, kubeadm_cluster(folder, members, **options) as cluster:
        yield Scene(cluster, url)
