"""Compare backup time with `etcdctl snapshot save` and a typical backup script, alternating within one run.

python -m bench.backup --mb 400 --s3 ceph -o json

`holdfast_s` runs from choosing a member until the manifest is written; `holdfast_process_s` adds Python's startup.
`peer_s` is the script: `etcdctl snapshot save`, `zstd` and `aws s3 cp` with their defaults. `verify_s` is the time to
download, decompress, hash and parse the database. Load slows multithreaded Holdfast more than it slows etcdctl.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path
from statistics import median

from rich.console import Console

from bench.command import describe_machine, run_benchmark
from bench.fill import MB, fill
from bench.peers import etcdctl_save, require_peers, save_compress_copy
from bench.problem import BenchError
from bench.stores import Target, store
from bench.worker import Job, Result, make_job
from holdfast_emulator.etcd_cluster import LocalEtcd

QUOTA_BYTES = 8 * 1024**3


@dataclass
class Rounds:
    """Seconds per round. The reported figures are medians."""

    etcdctl: list[float] = field(default_factory=list)
    peer: list[float] = field(default_factory=list)
    backup: list[Result] = field(default_factory=list)
    backup_process: list[float] = field(default_factory=list)
    verify: list[Result] = field(default_factory=list)

    def figures(self) -> dict[str, float | int | dict[str, float]]:
        etcdctl, peer = median(self.etcdctl), median(self.peer)
        holdfast, verify = (median(result.seconds for result in results) for results in (self.backup, self.verify))
        last = self.backup[-1]
        phases = {name: round(median(each.phases[name] for each in self.backup), 3) for name in last.phases}
        return {
            "db_mb": round(last.raw_size / MB, 1),
            "etcdctl_save_s": round(etcdctl, 3),
            "holdfast_s": round(holdfast, 3),
            "holdfast_process_s": round(median(self.backup_process), 3),
            "phases_s": phases,
            "ratio": round(holdfast / etcdctl, 3),
            "peer_s": round(peer, 3),
            "peer_ratio": round(holdfast / peer, 3),
            "verify_s": round(verify, 3),
            "verify_mb_s": round(last.raw_size / MB / verify, 1),
            "peak_rss_mb": max(result.peak_rss_mb for result in self.backup),
            "verify_peak_rss_mb": max(result.peak_rss_mb for result in self.verify),
            "compressed_ratio": round(last.size / last.raw_size, 4),
        }


def measure(cluster: LocalEtcd, target: Target, folder: Path, repeat: int, console: Console) -> Rounds:
    rounds = Rounds()
    file = folder / "peer.db"
    etcdctl_save(cluster, file)  # warms the page cache for all measured programs
    for number in range(repeat):
        console.print(f"round {number + 1} of {repeat}")
        os.sync()  # flush the previous program's writes before timing the next
        rounds.etcdctl.append(etcdctl_save(cluster, file))
        os.sync()
        started = time.perf_counter()
        result = run_worker(make_job(cluster, target))
        rounds.backup_process.append(time.perf_counter() - started)
        rounds.backup.append(result)
        os.sync()
        rounds.peer.append(save_compress_copy(cluster, file, target, f"peer/{number}.db.zst"))
        os.sync()
        rounds.verify.append(run_worker(make_job(cluster, target, result.backup_id, result.signed_by)))
        empty_bucket(target)
    return rounds


def run_worker(job: Job) -> Result:
    command = [sys.executable, "-m", "bench.worker"]
    process = subprocess.run(command, input=json.dumps(asdict(job)), capture_output=True, text=True, check=False)
    if process.returncode != 0:
        raise BenchError(f"the measured process failed:\n{process.stderr[-3000:]}")
    return Result(**json.loads(process.stdout))


def empty_bucket(target: Target) -> None:
    """Empty the bucket, because in-memory stores would fill up."""
    client = target.client()
    for entry in client.list_objects_v2(Bucket=target.bucket).get("Contents", ()):
        client.delete_object(Bucket=target.bucket, Key=entry["Key"])


def run(megabytes: int, store_name: str, repeat: int, console: Console) -> dict[str, object]:
    require_peers()
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name:
        folder = Path(name)
        console.print(f"starting etcd and {store_name}")
        with (
            LocalEtcd.start(folder / "etcd", members=1, quota_bytes=QUOTA_BYTES) as cluster,
            store(store_name, folder) as target,
        ):
            console.print(f"filling etcd with {megabytes} MB")
            keys = fill(cluster, megabytes)
            rounds = measure(cluster, target, folder, repeat, console)
    return {"s3": target.name, "machine": describe_machine(), "repeat": repeat, "keys": keys, **rounds.figures()}


def main() -> int:
    return run_benchmark("compare a backup with etcdctl alone, and with etcdctl followed by zstd and aws s3 cp", run)


if __name__ == "__main__":
    sys.exit(main())
