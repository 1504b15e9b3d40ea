"""A cluster with continuous backup in memory: a model of its etcd, and the log and backups taken from it."""

import io
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta

from builders.machine import BackupMachine, fail_compare
from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.common.log_keys import timeline_id
from holdfast.continuous.log import store_segment
from holdfast.continuous.rules.heads import next_state
from holdfast.formats.snapshot.events import Event, delete_event, put_event
from holdfast.formats.snapshot.log_file import first_link
from holdfast.formats.snapshot.writer import write_snapshot
from holdfast.models.continuous import LogHeader, Poll, TimelineReason
from holdfast.models.continuous_spec import ContinuousSpec

CLUSTER = "prod-1"


@dataclass
class LoggedCluster:
    """Write with `put` and `delete`, and then call `capture` or `backup`. `history` has every event."""

    services: MemoryServices
    revision: int = 1
    history: list[Event] = field(default_factory=list)
    _versions: dict[bytes, tuple[int, int]] = field(default_factory=dict)

    def put(self, key: str, value: bytes = b"v", *, lease: int = 0) -> int:
        self.revision += 1
        created, version = self._versions.get(key.encode(), (self.revision, 0))
        self._versions[key.encode()] = created, version + 1
        event = put_event(key.encode(), value, self.revision, created=created, version=version + 1, lease=lease)
        self.history.append(event)
        return self.revision

    def delete(self, *keys: str) -> int:
        """Delete the keys in one revision."""
        self.revision += 1
        for sub, key in enumerate(keys):
            del self._versions[key.encode()]
            self.history.append(delete_event(key.encode(), self.revision, sub=sub))
        return self.revision

    def snapshot(self, revision: int = 0) -> bytes:
        """Return the snapshot of a revision; by default, the current one."""
        revision = revision or self.revision
        newest = {event.key: event for event in self.history if event.revision <= revision}
        kept = [event.record for event in newest.values() if not event.deleted or event.revision == revision]
        file = io.BytesIO()
        write_snapshot(file, sorted(kept, reverse=True), revision=revision)
        return file.getvalue()

    def backup(self, capture: Callable[[timedelta], object] | None = None) -> str:
        """Take a backup through the state machine, and return its id.

        Every wait calls `capture`, so that Compare can prove the log. Without it, Compare fails instead of waiting.
        """
        if capture:
            machine = BackupMachine(self.services, on_wait=lambda seconds: capture(timedelta(seconds=seconds)))
        else:
            machine = BackupMachine(self.services, on_phase=fail_compare)
        self.services.member.snapshot_file = self.snapshot()
        self.services.clock.advance(timedelta(seconds=1))
        outcome = machine.execute(CLUSTER, self.services.clock())
        assert outcome.status == "succeeded", outcome
        assert outcome.backup_id is not None
        return outcome.backup_id

    def start_timeline(self, reason: TimelineReason = "start") -> LogHeader:
        """Start a timeline at the current revision. Writes since the last capture are lost."""
        self.services.clock.advance(timedelta(seconds=1))
        timeline = timeline_id(self.services.clock(), reason, self.revision)
        return self._store(timeline, self.revision, first_link(CLUSTER, timeline, self.revision))

    def capture(self, after: timedelta = timedelta(minutes=1)) -> LogHeader:
        """Advance the clock, and store a segment with the writes since the last one."""
        self.services.clock.advance(after)
        state = self.services.captures.get(CLUSTER)
        assert state is not None
        return self._store(state.timeline, state.revision, state.chain)

    def _store(self, timeline: str, after: int, chain: str) -> LogHeader:
        now = self.services.clock()
        header = LogHeader(
            cluster_id=CLUSTER,
            timeline=timeline,
            etcd_cluster_id="cdf818194e3a8c32",
            etcd_version="3.5.16",
            after=after,
            chain_before=chain,
            until=now,
            polls=(Poll(revision=self.revision, started_at=now, finished_at=self.services.clock()),),
        )
        header = store_segment(self.services.bucket, header, (each for each in self.history if each.revision > after))
        assert self.services.captures.advance(next_state(self.services.captures.get(CLUSTER), header))
        return header


def logged_cluster(**continuous: str) -> LoggedCluster:
    """Return a cluster with a few ConfigMaps, whose log has just started. It has no backup yet."""
    spec = cluster_spec().model_copy(update={"continuous": ContinuousSpec.model_validate(continuous)})
    cluster = LoggedCluster(services_with(spec))
    cluster.services.bucket = MemoryBucket(clock=lambda: cluster.services.clock.now)
    cluster.put("/registry/namespaces/kube-system")
    for number in range(9):
        cluster.put(f"/registry/configmaps/default/c{number}", b"x" * 100)
    cluster.start_timeline()
    return cluster
