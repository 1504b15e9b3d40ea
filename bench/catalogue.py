"""Measure listing and retention for 10,000 backups of one cluster, and freshness checks for 1,000 clusters.

python -m bench.catalogue -o json

Takes no backups, but writes the same S3 keys as the Seal and Verify phases. Requests are counted in botocore, so a call
that it retries counts once. The cluster registry, locks and the secrets bucket are in memory.

`list_…` is `holdfast backup list`, and `objects_look_…` the same with `--objects`. `retention_look_…` is `holdfast
retention plan`, and `retention_plan_s` its decision alone. `freshness_…` is one check of all clusters.
"""

import argparse
import json
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, cast

from rich.console import Console
from rich.table import Table

from bench.command import describe_machine
from bench.problem import BenchError
from bench.stores import Target, store, with_bucket
from builders.services import services_with
from builders.specs import cluster_spec
from doubles.memory_state import MemoryClusters
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.adapters.storage.s3 import S3Bucket
from holdfast.catalogue.catalog import scan_objects
from holdfast.catalogue.listing import backups_of
from holdfast.catalogue.retention import plan_retention
from holdfast.catalogue.rules.catalog_key import catalog_key
from holdfast.catalogue.rules.retention import decide
from holdfast.catalogue.rules.suspicion import suspicions
from holdfast.common.naming import MANIFEST, SNAPSHOT, VERIFIED, backup_id, backup_key
from holdfast.fleet.status.freshness import check_freshness
from holdfast.models.backup import BackupEntry
from holdfast.models.cluster import ClusterSpec
from holdfast.models.retention import RetentionSpec
from holdfast.runs.services import Services

LARGE_CLUSTER = "bench-many"
# A rule with every kind of period, so that planning has to evaluate all of them.
RULE = RetentionSpec(keep_last=50, keep_hourly=48, keep_daily=30, keep_weekly=12, keep_monthly=24, keep_yearly=5)
SNAPSHOT_BYTES = 1_000
UPLOAD_THREADS = 16


class RequestCounter:
    """Counts a client's requests by operation, across all threads."""

    def __init__(self, client: Any) -> None:
        self._counts: Counter[str] = Counter()
        self._lock = threading.Lock()
        client.meta.events.register("before-call.s3", self._count)

    def _count(self, model: Any, **_: Any) -> None:
        with self._lock:
            self._counts[model.name] += 1

    def measure[T](self, work: Callable[[], T]) -> tuple[T, float, dict[str, int]]:
        """Return the result of `work`, its duration in seconds, and its request counts by operation."""
        with self._lock:
            self._counts.clear()
        started = time.perf_counter()
        result = work()
        seconds = time.perf_counter() - started
        with self._lock:
            return result, seconds, dict(self._counts)


@dataclass(frozen=True)
class FreshnessServices:
    """The services for a freshness check. The registry is in memory, to exclude DynamoDB from the measurement."""

    clusters: MemoryClusters
    reader: S3Bucket
    audit_trail: MemoryBucket = field(default_factory=MemoryBucket)
    folder: None = None

    @staticmethod
    def clock() -> datetime:
        return datetime.now(UTC)


def generate_backups(cluster: str, count: int, newest: datetime) -> list[BackupEntry]:
    """Generate hourly verified backups, newest first."""
    times = [newest - timedelta(hours=hours) for hours in range(count)]
    return [
        BackupEntry(
            cluster_id=cluster,
            backup_id=backup_id(taken_at, "recurring", cluster),
            kind="recurring",
            taken_at=taken_at.replace(microsecond=0),
            size=SNAPSHOT_BYTES,
            state="verified",
            raw_size=400_000_000,
            live_keys=40_000,
            resources="ff0a1b",
        )
        for taken_at in times
    ]


def objects_of(entry: BackupEntry) -> Iterator[tuple[str, bytes]]:
    for name in (SNAPSHOT, MANIFEST, VERIFIED):
        body = b"x" * SNAPSHOT_BYTES if name == SNAPSHOT else b"{}"
        yield backup_key(entry.cluster_id, entry.backup_id, name), body


def fill(target: Target, objects: Iterable[tuple[str, bytes]], console: Console, label: str) -> float:
    """Write the keys directly, bypassing Holdfast, and return the seconds taken."""
    client = target.client()
    started = time.perf_counter()

    def put(item: tuple[str, bytes]) -> None:
        client.put_object(Bucket=target.bucket, Key=item[0], Body=item[1])

    with ThreadPoolExecutor(UPLOAD_THREADS) as pool:
        for done, _ in enumerate(pool.map(put, objects), start=1):
            if done % 5_000 == 0:
                console.print(f"{label}: {done} objects")
    return time.perf_counter() - started


def measure_one_cluster(target: Target, count: int, console: Console) -> dict[str, object]:
    """Measure listing and retention for one cluster.

    Every backup has a catalogue entry and a manifest. The newest hundred have all their objects.
    """
    entries = generate_backups(LARGE_CLUSTER, count, datetime.now(UTC))
    console.print(f"filling one cluster with {count} backups")
    fill(target, ((catalog_key(entry), b"") for entry in entries), console, "catalogue")
    fill(
        target,
        ((backup_key(LARGE_CLUSTER, each.backup_id, MANIFEST), b"{}") for each in entries[100:]),
        console,
        "manifests",
    )
    fill(target, (each for entry in entries[:100] for each in objects_of(entry)), console, "objects")
    client = target.client()
    bucket, calls = S3Bucket(client, target.bucket, checksums=target.checksums), RequestCounter(client)
    services = services_with(cluster_spec().model_copy(update={"id": LARGE_CLUSTER, "retention": RULE}))
    services.store, services.clock.now = bucket, datetime.now(UTC)
    listed, list_s, list_calls = calls.measure(lambda: backups_of(services, LARGE_CLUSTER).entries)
    if len(listed) != count:
        raise BenchError(f"expected {count} backups in the listing, got {len(listed)}")
    started = time.perf_counter()
    verdicts = decide(listed, RULE, now=datetime.now(UTC), findings=suspicions(listed))
    decide_s = time.perf_counter() - started
    plan, plan_s, plan_calls = calls.measure(lambda: plan_retention(services, LARGE_CLUSTER).plan)
    _, objects_s, objects_calls = calls.measure(lambda: scan_objects(bucket, LARGE_CLUSTER))
    return {
        "backups": count,
        "list_calls": list_calls,
        "list_s": round(list_s, 3),
        "retention_plan_s": round(decide_s, 3),
        "retention_removes": sum(not verdict.keep for verdict in verdicts),
        "retention_look_calls": plan_calls,
        "retention_look_s": round(plan_s, 3),
        "retention_sees": len(plan.verdicts),
        "objects_look_calls": objects_calls,
        "objects_look_s": round(objects_s, 3),
    }


def measure_many_clusters(target: Target, count: int, backups_each: int, console: Console) -> dict[str, object]:
    """Measure freshness checks with `backups_each` catalogue entries per cluster. Only the newest has objects."""
    newest = datetime.now(UTC) - timedelta(minutes=30)
    names = [f"bench-{number:04}" for number in range(count)]
    catalogues = [generate_backups(name, backups_each, newest) for name in names]
    console.print(f"filling {count} clusters with {backups_each} backups each")
    fill(target, ((catalog_key(entry), b"") for entries in catalogues for entry in entries), console, "catalogues")
    fill(target, (item for entries in catalogues for item in objects_of(entries[0])), console, "objects")
    client = target.client()
    bucket, calls = S3Bucket(client, target.bucket, checksums=target.checksums), RequestCounter(client)
    services = FreshnessServices(MemoryClusters(), bucket)
    for name in names:
        services.clusters.put(_spec(name), replace=True)
    report, seconds, call_counts = calls.measure(lambda: check_freshness(cast("Services", services)))
    not_fresh = [item.cluster_id for item in report.clusters if item.state != "fresh"]
    if not_fresh or len(report.clusters) != count:
        raise BenchError(
            f"{len(not_fresh)} of {len(report.clusters)} clusters are not fresh, for example {not_fresh[:3]}"
        )
    return {
        "clusters": count,
        "backups_each": backups_each,
        "freshness_s": round(seconds, 3),
        "freshness_calls": call_counts,
        "freshness_calls_per_cluster": round(sum(call_counts.values()) / count, 2),
    }


def _spec(name: str) -> ClusterSpec:
    transport = {"kind": "etcd", "endpoints": ["https://192.0.2.10:2379"], "credentials": "holdfast/bench/etcd"}
    fields = {"id": name, "driver": "kubeadm", "transport": transport, "schedule": {"rate": "1 hour"}}
    return ClusterSpec.model_validate(fields)


def main() -> int:
    parser = argparse.ArgumentParser(description="measure listing, retention and freshness of many backups")
    parser.add_argument("--backups", type=int, default=10_000, help="backups of the large cluster (default 10000)")
    parser.add_argument("--clusters", type=int, default=1_000, help="clusters in the freshness check (default 1000)")
    parser.add_argument("--each", type=int, default=8, help="backups per cluster in the freshness check (default 8)")
    parser.add_argument("--s3", default="localstack", help="localstack, ceph, or the URL of an S3 server")
    parser.add_argument("-o", "--output", choices=("table", "json"), default="table")
    arguments = parser.parse_args()
    console = Console(stderr=True)
    try:
        with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name, store(arguments.s3, Path(name)) as target:
            figures: dict[str, object] = {"s3": target.name}
            figures |= measure_one_cluster(target, arguments.backups, console)
            # Use a separate bucket: unlike S3, LocalStack sorts all of a bucket's keys for every LIST.
            figures |= measure_many_clusters(with_bucket(target), arguments.clusters, arguments.each, console)
            figures["machine"] = describe_machine()
    except BenchError as error:
        console.print(f"error: {error}", style="red", markup=False)
        return 1
    if arguments.output == "json":
        print(json.dumps(figures, indent=2))
        return 0
    table = Table("figure", "value", title="listing and checking many backups")
    for figure, value in figures.items():
        table.add_row(figure, str(value))
    Console().print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main())
