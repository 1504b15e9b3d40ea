"""`bench.node_path --s3 folder`: time `holdfast backup run` on a data folder, and the same work done over `ssh`."""

import json
import os
import re
import shlex
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from math import inf
from pathlib import Path
from statistics import median

import grpc
from rich.console import Console

from bench.fill import MB
from bench.node_watch import written_bytes
from bench.problem import BenchError
from builders.folder_user import FolderUser
from builders.kubeadm_node import DATA, KubeadmCluster, KubeadmNode
from holdfast.adapters.etcd import methods
from holdfast.adapters.etcd.connection import open_channel
from holdfast.adapters.etcd.rpc_pb2 import PutRequest
from holdfast.models.backup import Manifest
from holdfast_emulator.machines.kubeadm_files import PKI

_WRITE_INTERVAL_S = 0.1


@dataclass(frozen=True)
class _Backup:
    manifest: Manifest
    snapshot_s: float
    start_to_sealed_s: float
    typed_to_sealed_s: float
    typed_to_end_s: float
    peak_bytes: int
    sealed_at: float


@dataclass
class _Impact:
    """What a backup costs the cluster, with one value for each round."""

    written_bytes: list[int] = field(default_factory=list)
    writes: list[dict[float, float]] = field(default_factory=list)  # a client's: their durations by start time

    @contextmanager
    def measure(self, cluster: KubeadmCluster) -> Iterator[None]:
        os.sync()  # flush the previous program's writes before timing the next
        before, done = sum(map(written_bytes, cluster.nodes)), threading.Event()
        with ThreadPoolExecutor(1) as pool:
            client = pool.submit(_keep_writing, cluster, done)
            try:
                yield
            finally:
                done.set()
        self.writes.append(client.result())
        self.written_bytes.append(sum(map(written_bytes, cluster.nodes)) - before)

    @property
    def written_mb(self) -> float:
        return round(median(self.written_bytes) / MB, 1)

    def slowest_write_ms(self, ends: Sequence[float] = ()) -> int:
        """Count only the writes that began before each round's end in `ends`, if any."""
        slowest = (
            max((seconds for started, seconds in writes.items() if started < end), default=0)
            for writes, end in zip(self.writes, ends or [inf] * len(self.writes), strict=True)
        )
        return round(1000 * median(slowest))


def _keep_writing(cluster: KubeadmCluster, done: threading.Event) -> dict[float, float]:
    writes = {}
    with open_channel(cluster.endpoints[0], cluster.tls, None) as channel:
        put = partial(methods.PUT.on(channel), PutRequest(key=b"/bench/client", value=b"x"), timeout=60)
        put()  # connects
        while not done.wait(_WRITE_INTERVAL_S):
            started = time.time()
            with suppress(grpc.RpcError):  # one that times out counts with its duration
                put()
            writes[started] = time.time() - started
    return writes


def save_argv(node: KubeadmNode, file: str) -> Sequence[str]:
    """Return `etcdctl snapshot save` in the member's container, as an operator runs it."""
    container = node.run("crictl", "ps", "--name", "^etcd$", "-q").strip()
    tls = ("--cacert", f"{PKI}/etcd/ca.crt", "--cert", f"{PKI}/etcd/server.crt", "--key", f"{PKI}/etcd/server.key")
    return ("crictl", "exec", container, "etcdctl", "--endpoints", node.member.endpoint, *tls, "snapshot", "save", file)


def measure_folder(cluster: KubeadmCluster, folder: Path, repeat: int, console: Console) -> dict[str, object]:
    user = FolderUser(folder / "user", cluster.nodes)
    user.register()
    for node in cluster.nodes:
        time_manual_backup(user, node)  # warms the page cache
    backups, manual = [], []
    impact, manual_impact = _Impact(), _Impact()
    for number in range(repeat):
        console.print(f"round {number + 1} of {repeat}")
        with impact.measure(cluster):
            backups.append(_back_up(user))
        with manual_impact.measure(cluster):
            manual.append(time_manual_backup(user, cluster.node(backups[-1].manifest.source.node)))
    snapshot, rounds = backups[-1].manifest.snapshot, list(zip(backups, manual, strict=True))
    return {
        "db_mb": round(snapshot.raw_size / MB, 1),
        "manual_s": round(median(manual), 2),
        "snapshot_s": round(median(each.snapshot_s for each in backups), 2),
        "start_to_sealed_s": round(median(each.start_to_sealed_s for each in backups), 2),
        "ratio": round(median(each.start_to_sealed_s / seconds for each, seconds in rounds), 2),
        "typed_to_sealed_s": round(median(each.typed_to_sealed_s for each in backups), 2),
        "typed_ratio": round(median(each.typed_to_sealed_s / seconds for each, seconds in rounds), 2),
        "typed_to_end_s": round(median(each.typed_to_end_s for each in backups), 2),
        "peak_mb": round(max(each.peak_bytes for each in backups) / MB, 1),
        "compressed_ratio": round(snapshot.size / snapshot.raw_size, 4),
        "streamed_rounds": sum(backup.manifest.snapshot.streamed for backup in backups),
        "node_written_mb": impact.written_mb,
        "manual_node_written_mb": manual_impact.written_mb,
        "slowest_write_ms": impact.slowest_write_ms([backup.sealed_at for backup in backups]),
        "slowest_write_to_end_ms": impact.slowest_write_ms(),
        "manual_slowest_write_ms": manual_impact.slowest_write_ms(),
    }


def _back_up(user: FolderUser) -> _Backup:
    typed_at, peak_bytes = time.time(), 0
    with user.start("backup run prod-1 --wait") as process:
        while process.poll() is None:
            if peak := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
                peak_bytes = int(peak[1]) * 1024
            time.sleep(0.1)
    end_s = time.time() - typed_at
    if process.returncode:
        raise BenchError(f"the backup failed: {(user.folder / 'output').read_text()[-2000:]}")
    file = max(user.data.glob("snapshots/prod-1/*/manifest.json"))
    manifest = Manifest.model_validate_json(file.read_bytes())
    stored_at = (user.data / "snapshots" / manifest.snapshot.key).stat().st_mtime
    snapshot_s = stored_at - manifest.snapshot.started_at.timestamp()
    report = json.loads((user.data / f"snapshots/prod-1/runs/{manifest.run_id}/report.json").read_bytes())
    started_at, sealed_at = datetime.fromisoformat(report["started_at"]).timestamp(), file.stat().st_mtime
    return _Backup(manifest, snapshot_s, sealed_at - started_at, sealed_at - typed_at, end_s, peak_bytes, sealed_at)


def time_manual_backup(user: FolderUser, node: KubeadmNode) -> float:
    """Return the seconds that it takes to save a snapshot, and to bring it to this machine's disk compressed."""
    file = f"{DATA}/bench.db"
    script = f"{shlex.join(save_argv(node, file))} >&2 && zstd -q -c {file} && rm {file}"
    remote = shlex.join(("sudo", "/bin/sh", "-c", script))
    started = time.perf_counter()
    user.shell(f"ssh -F config {node.name} {shlex.quote(remote)} >manual.zst && sync manual.zst", timeout_s=3600)
    return time.perf_counter() - started
