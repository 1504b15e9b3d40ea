"""Run one drill or its baseline in a separate process, to isolate its CPU time and memory."""

import mmap
import os
import re
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import cast

from bench.database import write_snapshot
from bench.problem import BenchError
from builders.etcd_facts import etcd_facts, status
from builders.machine import BackupMachine
from builders.services import START, Clock, MemoryServices, services_with
from doubles.memory_etcd import FakeEtcdCluster
from doubles.memory_signing import MemorySigningKey
from holdfast.adapters.drill_sandbox.local import LocalTestbed
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.memory import StoredObject
from holdfast.catalogue.rules.drill_record_key import new_drill_id
from holdfast.common.naming import SNAPSHOT
from holdfast.fleet.drills.drill import Runner, run_drill
from holdfast.models.drill import DrillRequest
from holdfast.runtime.workstation.etcd_binaries import etcd_binary, etcd_version

CLUSTER = "prod-1"
_RAW_SNAPSHOT = "snapshot.db"
_TIMEOUT_S = 3600
_SAMPLE_INTERVAL_S = 0.1


@dataclass(frozen=True)
class Backup:
    """A verified backup. Its snapshot is in `folder`, both raw and compressed; its other objects are in memory."""

    folder: Path
    objects: dict[str, StoredObject]
    snapshot_key: str
    public_key: bytes


@dataclass(frozen=True)
class Usage:
    """Resource usage. Times include child processes.

    Memory is the peak of anonymous memory. Mapped files are not counted, because the kernel can evict them.
    """

    wall_s: float
    cpu_s: float
    own_mb: float
    children_mb: float


@dataclass
class _FileEtcd(FakeEtcdCluster):
    path: Path = Path()

    def _blobs(self) -> Iterator[bytes]:
        with self.path.open("rb") as file:
            yield from iter(lambda: file.read(1 << 20), b"")


def make_backup(folder: Path, size: int) -> Backup:
    """Generate a database, and let the product back it up and verify it."""
    write_snapshot(folder / _RAW_SNAPSHOT, size)
    services, key = services_with(), MemorySigningKey()
    services.signing = Signing(key)
    services.member = _FileEtcd(etcd_facts(status(1, version=etcd_version())), path=folder / _RAW_SNAPSHOT)
    if error := BackupMachine(services).execute(CLUSTER, START).error:
        raise BenchError(f"the backup failed: {error.message}")
    objects = services.bucket.objects
    name = next(each for each in objects if each.endswith(SNAPSHOT))
    (folder / SNAPSHOT).write_bytes(objects[name].body)
    return Backup(folder, objects | {name: replace(objects[name], body=b"")}, name, key.public_key())


def measure_drill(backup: Backup) -> dict[str, float]:
    services = _services_for(backup)
    runner = Runner("bench", backup.folder, (etcd_binary("etcd").parent,), _TIMEOUT_S)
    request, drill_id = DrillRequest(cluster=CLUSTER), new_drill_id(services.clock(), "bench")
    record, usage = _measure(lambda: run_drill(services, request, drill_id, runner))
    if record.error or record.restore_seconds is None:
        raise BenchError(f"the drill did not pass: {record.error}")
    return {
        "restore_s": record.restore_seconds,
        "drill_s": usage.wall_s,
        "drill_cpu_s": usage.cpu_s,
        "holdfast_mb": usage.own_mb,
        "etcd_mb": usage.children_mb,
        **{f"step_{step.name}_s": step.seconds for step in record.steps},
    }


def measure_baseline(backup: Backup) -> dict[str, float]:
    """Time `etcdutl snapshot restore` of the uncompressed local file, and the start of etcd."""
    with closing(LocalTestbed(backup.folder, _TIMEOUT_S)) as testbed:
        started = time.perf_counter()
        testbed.restore(etcd_binary("etcdutl"), backup.folder / _RAW_SNAPSHOT, token=CLUSTER, bump=0)
        testbed.start_etcd(etcd_binary("etcd"))
        seconds = time.perf_counter() - started
    times = os.times()
    return {"baseline_s": seconds, "baseline_cpu_s": times.children_user + times.children_system}


def _services_for(backup: Backup) -> MemoryServices:
    services = services_with()
    services.clock = _WallClock()
    services.signing = Signing(MemorySigningKey(), (backup.public_key,))
    with (backup.folder / SNAPSHOT).open("rb") as file:
        body = cast("bytes", mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ))
    snapshot = replace(backup.objects[backup.snapshot_key], body=body)
    services.bucket.objects = backup.objects | {backup.snapshot_key: snapshot}
    return services


class _WallClock(Clock):
    def __call__(self) -> datetime:
        return datetime.now(UTC)


def _measure[T](work: Callable[[], T]) -> tuple[T, Usage]:
    done = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        peaks = pool.submit(_peak_memory, done)
        started, cpu = time.perf_counter(), sum(os.times()[:4])
        try:
            result = work()
        finally:
            done.set()
        return result, Usage(time.perf_counter() - started, sum(os.times()[:4]) - cpu, *peaks.result())


def _peak_memory(done: threading.Event) -> tuple[float, float]:
    """Sample the memory of this process and of its etcd child processes until `done` is set."""
    own_mb = children_mb = 0.0
    unrelated: set[str] = set()
    while not done.wait(_SAMPLE_INTERVAL_S):
        own_mb = max(own_mb, _anonymous_mb(_status("self")))
        for pid in {each.name for each in os.scandir("/proc") if each.name.isdecimal()} - unrelated:
            text = _status(pid)
            if f"\nPPid:\t{os.getpid()}\n" not in text:
                unrelated.add(pid)
            elif text.startswith("Name:\tetcd"):
                children_mb = max(children_mb, _anonymous_mb(text))
    return own_mb, children_mb


def _status(pid: str) -> str:
    try:
        return Path(f"/proc/{pid}/status").read_text()
    except FileNotFoundError, ProcessLookupError:
        return ""  # it has just exited


def _anonymous_mb(process_status: str) -> float:
    match = re.search(r"RssAnon:\s+(\d+) kB", process_status)
    return int(match[1]) * 1024 / 1e6 if match else 0.0
