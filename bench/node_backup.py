"""Run a backup through nodes as the state machine would, timing every function call.

The registry, lease, run record and key are in memory. The nodes, sshd, etcd and the object store are real.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from bench.stores import Target
from bench.worker import CLUSTER, BenchServices, Job, bucket_of, grants_of
from holdfast.adapters.transports.base import Transport
from holdfast.adapters.transports.ssh.transport import SshNodes
from holdfast.backup import backup
from holdfast.common.naming import backup_id, run_id
from holdfast.models.backup import Manifest
from holdfast.models.cluster import ClusterSpec, NodeTransport, SshTransport
from holdfast.models.credentials import SshKey
from holdfast.models.run import BackupRequest, BackupState, Pending
from holdfast.models.storage import Buckets


class NodeServices(BenchServices):
    """Services for a backup over SSH, with the nodes' real keys. `secrets` is the bucket for secrets bundles."""

    def __init__(self, job: Job, secrets: Target, transport: SshTransport, key: SshKey) -> None:
        super().__init__(job)
        self.secrets_reader = self.secrets_writer = self.secrets_remover = bucket_of(secrets)
        self.secrets_grants = grants_of(secrets)
        self.buckets = lambda _: Buckets(job.target["bucket"], secrets.bucket)
        self._key = key
        self.clusters.put(ClusterSpec(id=CLUSTER, driver="kubeadm", transport=transport), replace=True)

    @property
    def nodes(self) -> Callable[[NodeTransport], Transport]:
        def transport(spec: NodeTransport) -> Transport:
            if not isinstance(spec, SshTransport):
                raise TypeError(f"the benchmark supports only SSH, not {spec.kind}")
            return SshNodes(spec, self._key, self._key)

        return transport


@dataclass
class HandlerTimer:
    """Records the seconds of each function call, by phase. Waits between calls cost nothing and are not counted."""

    calls: dict[str, list[float]] = field(default_factory=dict)
    waited_s: int = 0

    @property
    def seconds(self) -> float:
        return sum(sum(calls) for calls in self.calls.values())

    def time[T](self, phase: str, work: Callable[[], T]) -> T:
        started = time.perf_counter()
        result = work()
        self.calls.setdefault(phase, []).append(time.perf_counter() - started)
        return result

    def phase(self, name: str, work: Callable[[BackupState | None], BackupState]) -> BackupState:
        """Call a phase with its previous result until nothing is pending. Sleep for `wait_s` between calls."""
        state: BackupState | None = None
        while True:
            result = self.time(name, partial(work, state))
            # State passes between functions as JSON.
            state = BackupState.model_validate_json(result.model_dump_json())
            if state.pending is None:
                return state
            self.waited_s += state.pending.wait_s
            time.sleep(state.pending.wait_s)


def back_up(services: NodeServices) -> tuple[Manifest, HandlerTimer]:
    handlers, now = HandlerTimer(), services.clock()
    name = run_id(CLUSTER, backup_id(now, "manual", now.isoformat()))
    request = BackupRequest(cluster=CLUSTER)

    def start(state: BackupState | None) -> BackupState:
        pending: Pending | None = state.pending if state else None
        return backup.start(services, request, name, now, pending)

    started = handlers.phase("started", start)
    stored = handlers.phase("snapshot", lambda state: backup.take_snapshot(services, state or started))
    bundled = handlers.phase("secrets", lambda state: backup.take_secrets(services, state or stored))
    manifest = handlers.time("seal", lambda: backup.seal(services, bundled))
    services.leases.release(CLUSTER, name)
    return manifest, handlers
