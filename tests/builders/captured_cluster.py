"""A cluster whose log is written by the product's own captures, roll-ups and proofs."""

import tempfile
from collections.abc import Collection
from contextlib import suppress
from datetime import timedelta
from pathlib import Path
from typing import Any

from builders.continuous_log import CLUSTER, LoggedCluster
from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.backup.readback import database_in
from holdfast.catalogue.catalog import load_manifest
from holdfast.continuous.capture import capture_once
from holdfast.continuous.log import list_log
from holdfast.continuous.merged import merged_file
from holdfast.continuous.points import resolve_point
from holdfast.continuous.rollup import roll_up
from holdfast.continuous.timeline import report_timeline
from holdfast.errors import DamagedError
from holdfast.fleet.status.freshness import check_freshness
from holdfast.fleet.status.rules.metrics import freshness_metrics
from holdfast.formats.snapshot.events import Event
from holdfast.formats.snapshot.merge import merged_records
from holdfast.models.continuous import CaptureState, LogFile, RecoveryPoint, RecoveryTarget
from holdfast.models.timeline import TimelineReport

MINUTE, HOUR = timedelta(minutes=1), timedelta(hours=1)


class CapturedCluster(LoggedCluster):
    def write(self) -> int:
        return self.put(f"/registry/configmaps/shop/c{self.revision % 3}", b"%d" % self.revision)

    def poll(self, after: timedelta = MINUTE) -> CaptureState:
        self.services.clock.advance(after)
        return capture_once(self.services, CLUSTER, start_backup=False)

    def proved_backup(self) -> str:
        return self.backup(self.poll)

    def hours(self, count: int) -> None:
        """Write, capture and roll up once an hour."""
        for _ in range(count):
            self.write()
            self.poll(HOUR)
            with suppress(DamagedError):
                roll_up(self.services, CLUSTER)

    def wipe(self) -> None:
        """Start again with an empty etcd that has the same cluster id."""
        self.history.clear()
        self._versions.clear()
        self.revision = 1
        self.write()

    def files(self, kind: str) -> list[LogFile]:
        return [file for file in list_log(self.services.reader, CLUSTER) if file.kind == kind]

    def damage(self, file: LogFile) -> None:
        bucket = self.services.bucket
        bucket.put(file.key, bucket.read(file.key)[:-5] + b"12345")

    def timeline(self) -> TimelineReport:
        return report_timeline(self.services, CLUSTER)

    def gaps(self) -> list[str]:
        return [gap.reason for gap in self.timeline().gaps]

    def has_alarm(self) -> bool:
        values = next(freshness_metrics("holdfast", check_freshness(self.services)))
        return bool(values["ClustersStale"] or values["DrillsFailed"])

    def point(self, **target: Any) -> RecoveryPoint:
        return resolve_point(self.services, CLUSTER, RecoveryTarget(**target))

    def offered(self) -> list[int]:
        """Return the revisions in the ranges, after checking that each one merges to what the cluster held."""
        ranges = self.timeline().ranges
        revisions = [revision for each in ranges for revision in range(each.first_revision, each.last_revision + 1)]
        for revision in revisions:
            assert content_of(self.services, self.point(revision=revision)) == content_at(self.history, revision)
        return revisions


def content_at(history: list[Event], revision: int) -> dict[bytes, bytes]:
    newest = {event.key: event for event in history if event.revision <= revision}
    return {key: event.value for key, event in newest.items() if not event.deleted}


def content_of(services: MemoryServices, point: RecoveryPoint, allow: Collection[str] = ()) -> dict[bytes, bytes]:
    base = load_manifest(services.reader, CLUSTER, point.base)[0].snapshot
    with merged_file(services, point, base, Path(tempfile.gettempdir()), allow) as file:
        records = merged_records(database_in(file), (), point.revision)
        events = [Event(0, 0, False, data) for position, data in records if not position.endswith(b"t")]
    return {event.key: event.value for event in events}


def captured_cluster(keys: int = 3, **changes: Any) -> CapturedCluster:
    """Return a cluster whose log has started, with a first backup."""
    settings: dict[str, Any] = {"continuous": True, "schedule": None} | changes
    cluster = CapturedCluster(services_with(cluster_spec(**settings)))
    cluster.services.bucket = MemoryBucket(clock=lambda: cluster.services.clock.now)
    cluster.services.member.events = cluster.history
    for number in range(keys):
        cluster.put(f"/registry/configmaps/shop/c{number}")
    cluster.poll()
    cluster.proved_backup()
    return cluster
