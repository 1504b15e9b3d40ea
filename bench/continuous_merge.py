"""Measure the merge of a snapshot and a log, and the replay of the same events into etcd that it avoids."""

import multiprocessing
import os
import random
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from datetime import UTC, datetime, timedelta
from itertools import islice
from pathlib import Path

from bench.database import write_snapshot
from bench.problem import BenchError
from bench.values import objects
from holdfast.adapters.etcd import methods
from holdfast.adapters.etcd import rpc_pb2 as rpc
from holdfast.adapters.etcd.connection import open_channel
from holdfast.adapters.storage.base import ObjectInfo
from holdfast.common.log_keys import log_key, timeline_id
from holdfast.continuous.log import Log, list_log
from holdfast.continuous.merging import merge_log
from holdfast.formats.snapshot.events import Event, delete_event, put_event
from holdfast.formats.snapshot.head import read_head
from holdfast.formats.snapshot.log_file import encode_log_file, first_link
from holdfast.formats.snapshot.source import FileSource
from holdfast.models.continuous import LogHeader
from holdfast_emulator.etcd_cluster import LocalEtcd

CLUSTER = "bench"
# A cluster of 100 nodes with constant rollouts. Half of its events renew Leases.
BUSY_EVENTS_PER_MINUTE = 2600
_LEASES, _CHANGING_OBJECTS = 110, 5000
_START = datetime(2026, 1, 1, tzinfo=UTC)

type Figures = dict[str, float]


def busy_events(after: int) -> Iterator[Event]:
    """Yield one event per revision: Lease renewals, and objects that are created, updated and deleted."""
    rng = random.Random(after)  # noqa: S311 - repeatable, not used for security
    samples = list(islice(objects(), 3000))
    lease = next(value for key, value in samples if b"/leases/" in key)
    changing: list[tuple[bytes, bytes]] = []
    for revision in range(after + 1, 1 << 62):
        choice = rng.random()
        if choice < 0.5:
            yield put_event(b"/registry/leases/kube-node-lease/node-%d" % rng.randrange(_LEASES), lease, revision)
        elif choice < 0.6 or not changing:
            key, value = rng.choice(samples)
            changing.append((b"%s-new-%d" % (key, revision), value))
            yield put_event(*changing[-1], revision)
        elif len(changing) > _CHANGING_OBJECTS:
            yield delete_event(changing.pop(0)[0], revision)
        else:
            yield put_event(*rng.choice(changing[-200:]), revision)


def measure_merge(folder: Path, megabytes: int, hours: float) -> dict[str, Figures]:
    """Merge a generated database with `hours` of a busy log, and with ten times as much."""
    write_snapshot(folder / "base.db", megabytes * 10**6)
    with (folder / "base.db").open("rb") as file:
        start = read_head(_source(file.fileno())).revision
    count = round(hours * 60 * BUSY_EVENTS_PER_MINUTE)
    _write_log(folder, start, 10 * count)
    figures = {}
    for name, events in (("base_alone", 0), ("merge", count), ("merge_ten_times", 10 * count)):
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
            figures[name] = {"events": events} | pool.submit(_merge, folder, start + events).result()
    return figures


def measure_replay(etcd: LocalEtcd, count: int) -> Figures:
    """Replay the busy log into an empty etcd. Counts only etcd's CPU time."""
    events, before = list(islice(busy_events(1), count)), etcd_cpu_seconds(etcd)
    if (revision := replay(etcd, events)) != events[-1].revision:
        raise BenchError(f"the replay ended at revision {revision}, not {events[-1].revision}")
    return {"events": count, "cpu_seconds": round(etcd_cpu_seconds(etcd) - before, 2)}


def replay(etcd: LocalEtcd, events: list[Event]) -> int:
    """Send one transaction per event, and return etcd's revision."""
    revision = 0
    with open_channel(etcd.endpoints[0], etcd.tls, None) as channel:
        send = methods.TXN.on(channel)
        for event in events:
            if event.deleted:
                operation = rpc.RequestOp(request_delete_range=rpc.DeleteRangeRequest(key=event.key))
            else:
                operation = rpc.RequestOp(request_put=rpc.PutRequest(key=event.key, value=event.value))
            revision = send(rpc.TxnRequest(success=[operation]), timeout=60).header.revision
    return revision


def etcd_cpu_seconds(etcd: LocalEtcd) -> float:
    """Return the CPU time of the first member's threads."""
    threads = Path(f"/proc/{etcd.members[0].pid}/task").iterdir()
    return sum(int((thread / "schedstat").read_text().split()[0]) for thread in threads) / 1e9


def peak_mb(pid: int | str = "self") -> int:
    """Return a running process's peak resident memory."""
    return round(int(Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0]) * 1024 / 1e6)


def _write_log(folder: Path, start: int, count: int) -> None:
    timeline = timeline_id(_START, "start", start)
    header = LogHeader(
        cluster_id=CLUSTER,
        timeline=timeline,
        etcd_cluster_id="0",
        etcd_version="3.5",
        after=start,
        chain_before=first_link(CLUSTER, timeline, start),
        until=_START,
    )
    events = busy_events(start)
    while (left := start + count - header.after) > 0:
        header, body = encode_log_file(header, islice(events, min(left, 60 * BUSY_EVENTS_PER_MINUTE)))
        path = folder / log_key(CLUSTER, timeline, "segment", header.after, header.last, header.until)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(body)
        later = {"after": header.last, "chain_before": header.chain, "until": header.until + timedelta(hours=1)}
        header = header.model_copy(update=later)


def _merge(folder: Path, revision: int) -> Figures:
    reader = _FolderReader(folder)
    started = time.process_time()
    with (folder / "base.db").open("rb") as base, (folder / "merged.db").open("w+b") as merged:
        merge_log(merged, _source(base.fileno()), Log(reader, CLUSTER, list_log(reader, CLUSTER)), revision)
        seconds = time.process_time() - started
        if read_head(_source(merged.fileno())).revision != revision:
            raise BenchError(f"the merged file is not at revision {revision}")
    return {"cpu_seconds": round(seconds, 2), "peak_mb": peak_mb()}


def _source(descriptor: int) -> FileSource:
    return FileSource(descriptor, os.fstat(descriptor).st_size - 32)


class _FolderReader:
    """An ObjectReader on a folder, so that the log counts towards neither the memory nor the CPU time of a store."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def head(self, key: str) -> ObjectInfo:
        return ObjectInfo(key, (self._folder / key).stat().st_size, _START)

    def read(self, key: str, *, start: int = 0, end: int | None = None) -> bytes:
        with (self._folder / key).open("rb") as file:
            file.seek(start)
            return file.read(-1 if end is None else end - start)

    def list(self, prefix: str) -> Iterator[ObjectInfo]:
        paths = sorted(path for path in (self._folder / prefix).rglob("*") if path.is_file())
        return (self.head(str(path.relative_to(self._folder))) for path in paths)

    def folders(self, prefix: str) -> Iterator[str]:
        return (f"{prefix}{path.name}/" for path in sorted((self._folder / prefix).iterdir()) if path.is_dir())
