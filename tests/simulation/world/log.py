"""Continuous backup: etcd's watch, and the schedules of the functions capture and rollup.

A real log has 1,440 captures a day, nearly all of them alike. Here, one runs before anything happens, unless the last
is under a minute old, and another a minute later. Each is followed by the next two hourly roll-ups.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING, Any, Literal

from builders.restore_machine import Killed
from holdfast.adapters.etcd.base import Changes
from holdfast.continuous.rollup import roll_up
from holdfast.continuous.scheduled_capture import ScheduledCaptures
from holdfast.errors import HoldfastError, TransientError
from holdfast.formats.snapshot.events import delete_event, put_event
from holdfast.models.continuous import CaptureEvent
from holdfast.models.etcd import EtcdHead
from simulation.world.cluster import Cluster
from simulation.world.endpoints import etcd_port
from simulation.world.etcd import Change, Etcd, lease_of

if TYPE_CHECKING:
    from simulation.world.world import World

type Function = Literal["capture", "rollup"]

# The endpoint of the `capture_transport` of the cluster that is otherwise reached over SSH.
NODE_ENDPOINT = "https://10.78.0.11:2379"
# So many revisions stand for the 16 MiB that one poll reads.
POLL_REVISIONS = 12
_MINUTE, _HOUR = timedelta(minutes=1), timedelta(hours=1)
_LEASE_TTL_S = 3600


class Logs:
    """`stopped` has the functions that EventBridge does not invoke at present."""

    def __init__(self, world: "World") -> None:
        self._world = world
        self.stopped: set[str] = set()
        self.stall_s = 0  # how long the next poll's answer takes to arrive
        self.started_backups: set[str] = set()  # the runs that a capture has started
        self._captured_at: datetime | None = None
        self._timers: set[tuple[Function, datetime]] = set()
        self._reads: set[str] = set()

    def catch_up(self) -> None:
        """Run the captures that precede and follow something that is about to happen."""
        world = self._world
        if not world.setup.log or world.clock.ahead:
            return
        if self._captured_at is None or world.now - self._captured_at >= _MINUTE:
            self._invoke("capture")
        self._schedule("capture", (world.now + _MINUTE).replace(second=30, microsecond=0))

    def capture(self, cluster: Cluster) -> None:
        world, log, struck = self._world, cluster.model.log, self._world.faults.struck
        event, polls = CaptureEvent(cluster=cluster.id, scheduled_time=world.now), len(log.polls)
        was_up, error, runs = cluster.etcd is not None, None, {*world.services.executions.payloads}
        try:
            state = ScheduledCaptures(world.sleep).run(world.services, event)
        except (HoldfastError, Killed) as caught:
            error = getattr(caught, "code", "killed")
            world.tell(f"the capture of {cluster.id} fails: {error}")
        else:
            if state is None:
                return
            world.tell(f"{cluster.id} is captured up to revision {state.revision} of {state.timeline}")
            # A capture that was overtaken returns the other one's state.
            for poll in [each for each in log.polls[polls:] if each.at == state.until - world.clock.ahead][-1:]:
                cluster.model.captured(poll)
                log.was_dated_ahead = False
        self.started_backups |= world.services.executions.payloads.keys() - runs
        world.count("capture failed" if error else "capture succeeded")
        for hours in (1, 2):
            self._schedule("rollup", world.now.replace(minute=5, second=0, microsecond=0) + hours * _HOUR)
        if was_up and cluster.etcd and world.faults.struck == struck:
            world.observe("captured", cluster=cluster, error=error)

    def roll_up(self, cluster: Cluster) -> None:
        with self.reading(cluster), suppress(HoldfastError, Killed):
            result = roll_up(self._world.services, cluster.id)
            if result.written or result.deleted:
                self._world.count("segments rolled up" if result.written else "segments deleted")
                self._world.tell(f"{len(result.written)} roll-ups written, {result.deleted} segments deleted")

    @contextmanager
    def reading(self, cluster: Cluster) -> Iterator[None]:
        """Note that Holdfast has seen the damage in whatever the block reads, unless a fault gets in its way."""
        struck, self._reads = self._world.faults.struck, set()
        try:
            yield
        finally:
            log = cluster.model.log
            if self._world.faults.struck == struck and log.unseen_damage & self._reads:
                self._world.count("damage to the log is seen")
                log.unseen_damage -= self._reads
                log.harms += 1

    def read(self, key: str) -> None:
        self._reads.add(key)

    def _schedule(self, function: Function, due: datetime) -> None:
        if (function, due) not in self._timers:
            self._timers.add((function, due))
            self._world.scheduler.at(due, partial(self._invoke, function))

    def _invoke(self, function: Function) -> None:
        world = self._world
        if function in self.stopped or world.clock.ahead:
            return
        self._captured_at = world.now if function == "capture" else self._captured_at
        for cluster in world.clusters.values():
            with world.faults.suspended():
                schedule = world.services.schedules.get(cluster.id, function)
            if schedule and schedule.enabled:
                (self.capture if function == "capture" else self.roll_up)(cluster)


class EtcdPort:
    """A connection to a cluster's etcd that can also watch it."""

    def __init__(self, world: "World", cluster: Cluster, endpoint: str) -> None:
        self._world, self._cluster, self._endpoint = world, cluster, endpoint
        self._port: Any = None

    def __getattr__(self, name: str) -> Any:
        self._port = self._port or self._world.faults.guard("node", etcd_port(self._cluster))
        return getattr(self._port, name)

    @property
    def endpoints(self) -> tuple[str, ...]:
        return (self._endpoint,)

    @contextmanager
    def watch(self, _endpoint: str) -> Iterator["EtcdPort"]:
        yield self

    def poll(self, first: int, clock: Callable[[], datetime], _previous_size: int = 0) -> Changes:
        world = self._world
        changes = world.faults.call("node", partial(self._poll, first, clock))
        if world.logs.stall_s and world.scheduler.current:
            seconds, world.logs.stall_s = world.logs.stall_s, 0
            world.scheduler.wait(seconds)
        return changes

    def _poll(self, first: int, clock: Callable[[], datetime]) -> Changes:
        etcd, model = self._cluster.etcd, self._cluster.model
        if etcd is None:
            raise TransientError("etcd_unreachable", "connection refused")
        head, first = _head(etcd, clock), first or etcd.revision
        compacted = max(etcd.started_at, etcd.compacted_to)
        has_lost_data = bool(model.state_of(etcd).loss)
        now = head.started_at - self._world.clock.ahead
        model.log.polled(etcd, now, is_compacted=first < compacted, has_lost_data=has_lost_data)
        if not compacted <= first <= etcd.revision:
            return Changes(head, compacted=first < compacted)
        last = min(etcd.revision, first + POLL_REVISIONS)
        changes = [each for each in etcd.history if first < each.revision <= last]
        if first == compacted:  # only a put can be left of that revision
            kept = [(key, value) for key, value in etcd.keys_at(first).items() if value.revision == first]
            changes[:0] = [
                Change(first, key, value.data, head.started_at, value.created, value.version) for key, value in kept
            ]
        else:
            changes[:0] = [each for each in etcd.history if each.revision == first]
        events = [
            put_event(
                each.key.encode(),
                each.data,
                each.revision,
                created=each.created,
                version=each.version,
                lease=lease_of(each.key),
            )
            if each.data is not None
            else delete_event(each.key.encode(), each.revision)
            for each in changes
        ]
        leases = {lease_of(each.key): _LEASE_TTL_S for each in changes if lease_of(each.key) and each.key in etcd.keys}
        return Changes(head, events, last, at_compaction=first == compacted, lease_ttls=leases)


def _head(etcd: Etcd, clock: Callable[[], datetime]) -> EtcdHead:
    head = EtcdHead(
        cluster_id=f"{etcd.cluster_id:x}",
        member_id=f"{etcd.member_id(etcd.members[0]):x}",
        version="3.5.16",
        revision=etcd.revision,
        started_at=clock(),
        finished_at=clock(),
    )
    index = etcd.revision - etcd.started_at + 4  # a restore starts a new Raft log
    return head.model_copy(update={"raft_index_before": index, "raft_index_after": index})
