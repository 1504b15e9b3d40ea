"""Compare a node's backup time with a local `etcdctl snapshot save`, and measure the functions' time.

python -m bench.node_path --mb 400 --s3 ceph -o json

`step_s` is the node's save, check, compression and upload, and `beyond` is (step_s - etcdctl_save_s) / etcdctl_save_s.
`node_peak_mb` is the proportional set size of each kind of step, including etcdctl but not etcd. `handler…` covers the
functions from Started to Seal. `waited_s` is spent in the state machine's Wait states, which AWS does not bill.

python -m bench.node_path --mb 400 --s3 folder

This runs `holdfast backup run` on a data folder. `manual_s` is `etcdctl snapshot save` and `zstd` over `ssh`. `ratio`
compares `start_to_sealed_s` with it, and `typed_ratio` adds the command line's startup. `snapshot_s` is the part in
which the snapshot is taken and stored, and `peak_mb` is the command's resident memory, verification included.
`node_written_mb` is what all nodes write to disk besides etcd. `slowest_write_ms` is the slowest of a client's ten
writes a second until the backup is sealed; `slowest_write_to_end_ms` includes verification and the members' comparison.
"""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

import yaml
from rich.console import Console

from bench.backup import empty_bucket, run_worker
from bench.command import describe_machine, run_benchmark
from bench.fill import MB, fill
from bench.node_backup import HandlerTimer, NodeServices, back_up
from bench.node_folder import measure_folder, save_argv
from bench.node_watch import MemoryMonitor, newest_step, step_seconds
from bench.problem import BenchError
from bench.stores import Target, store, with_bucket
from bench.worker import Result, make_job
from builders.kubeadm_node import DATA, KubeadmCluster, KubeadmNode, kubeadm_cluster
from builders.node import USER, why_no_nodes
from builders.ssh_keys import client_key
from holdfast.models.backup import Manifest
from holdfast.models.cluster import SshNode, SshTransport

MEMBERS = 3
# A larger database exceeds etcd's default quota, and gets only one member to save time and disk space.
_LARGE_MB = 2000


@dataclass
class Rounds:
    """Measurements per round. Times are reported as medians, and memory as the maximum."""

    save: list[float] = field(default_factory=list)
    step: list[float] = field(default_factory=list)
    bundle: list[float] = field(default_factory=list)
    handlers: list[HandlerTimer] = field(default_factory=list)
    total: list[float] = field(default_factory=list)
    verify: list[Result] = field(default_factory=list)
    peaks: dict[str, int] = field(default_factory=dict)
    last: Manifest | None = None

    def figures(self) -> dict[str, object]:
        if self.last is None:
            raise BenchError("no round was run")
        snapshot = self.last.snapshot
        overhead = median((step - save) / save for step, save in zip(self.step, self.save, strict=True))
        verify = median(result.seconds for result in self.verify)
        return {
            "db_mb": round(snapshot.raw_size / MB, 1),
            "etcdctl_save_s": round(median(self.save), 3),
            "step_s": round(median(self.step), 3),
            "beyond": round(overhead, 3),
            "node_peak_mb": {name: round(peak / MB, 1) for name, peak in sorted(self.peaks.items())},
            "bundle_s": round(median(self.bundle), 3),
            "handlers_s": round(median(each.seconds for each in self.handlers), 3),
            "handler_phases_s": self._by_phase(sum, 3),
            "handler_calls": self._by_phase(len, 0),
            "waited_s": median(each.waited_s for each in self.handlers),
            "start_to_sealed_s": round(median(self.total), 3),
            "verify_s": round(verify, 3),
            "verify_mb_s": round(snapshot.raw_size / MB / verify, 1),
            "compressed_ratio": round(snapshot.size / snapshot.raw_size, 4),
        }

    def _by_phase(self, aggregate: Callable[[list[float]], float], digits: int) -> dict[str, float]:
        phases = self.handlers[-1].calls
        return {name: round(median(aggregate(each.calls[name]) for each in self.handlers), digits) for name in phases}


def measure(cluster: KubeadmCluster, target: Target, repeat: int, console: Console) -> Rounds:
    rounds, secrets = Rounds(), with_bucket(target)
    services = NodeServices(make_job(cluster, target), secrets, _transport(cluster), client_key())
    for node in cluster.nodes:
        _time_save(node)  # warms the page cache
    for number in range(repeat):
        console.print(f"round {number + 1} of {repeat}")
        os.sync()  # flush the previous program's writes before timing the next
        started = time.perf_counter()
        with MemoryMonitor(cluster.nodes) as watch:
            manifest, handlers = back_up(services)
        rounds.total.append(time.perf_counter() - started)
        rounds.last = manifest
        rounds.handlers.append(handlers)
        rounds.peaks = {name: max(peak, rounds.peaks.get(name, 0)) for name, peak in watch.peaks.items()}
        node = cluster.node(manifest.source.node)
        rounds.step.append(step_seconds(newest_step(node, "snapshot")))
        rounds.bundle.append(max(step_seconds(newest_step(each, "bundle")) for each in cluster.nodes))
        os.sync()
        rounds.save.append(_time_save(node))
        os.sync()
        rounds.verify.append(run_worker(make_job(cluster, target, manifest.backup_id, services.signed_by)))
        empty_bucket(target)
        empty_bucket(secrets)
    return rounds


def _transport(cluster: KubeadmCluster) -> SshTransport:
    nodes = tuple(
        SshNode(name=node.name, host=node.address, port=node.ssh_port, host_keys=node.fingerprints)
        for node in cluster.nodes
    )
    return SshTransport(kind="ssh", user=USER, credentials="holdfast/bench/ssh", nodes=nodes)


def _time_save(node: KubeadmNode) -> float:
    """Return the seconds that `etcdctl snapshot save` takes in the member's container, as an operator runs it."""
    file = f"{DATA}/bench.db"
    save = save_argv(node, file)
    started = time.perf_counter()
    process = subprocess.run([*node.enter(), *save], capture_output=True, text=True, check=False)
    seconds = time.perf_counter() - started
    if process.returncode != 0:
        raise BenchError(f"etcdctl snapshot save on {node.name}: {process.stderr.strip()[-500:]}")
    node.path(file).unlink()
    return seconds


def raise_quota(cluster: KubeadmCluster, quota_bytes: int) -> None:
    for node in cluster.nodes:
        file = node.path("/etc/kubernetes/manifests/etcd.yaml")
        manifest = yaml.safe_load(file.read_text())
        manifest["spec"]["containers"][0]["command"].append(f"--quota-backend-bytes={quota_bytes}")
        file.write_text(yaml.safe_dump(manifest, sort_keys=False))
        node.reboot()
    cluster.wait_until_healthy()


def run(megabytes: int, store_name: str, repeat: int, console: Console) -> dict[str, object]:
    if reason := why_no_nodes():
        raise BenchError(reason)
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name:
        folder = Path(name)
        members = 1 if megabytes > _LARGE_MB else MEMBERS
        console.print(f"starting the nodes and {store_name}")
        with kubeadm_cluster(folder, members, encryption=True) as cluster:
            if megabytes > _LARGE_MB:
                raise_quota(cluster, 2 * megabytes * MB)
            console.print(f"filling etcd with {megabytes} MB")
            keys = fill(cluster, megabytes)
            if store_name == "folder":
                label, figures = store_name, measure_folder(cluster, folder, repeat, console)
            else:
                with store(store_name, folder) as target:
                    label, figures = target.name, measure(cluster, target, repeat, console).figures()
    return {"s3": label, "machine": describe_machine(), "repeat": repeat, "keys": keys, **figures}


def main() -> int:
    return run_benchmark("compare a backup through a node with etcdctl snapshot save on that node", run)


if __name__ == "__main__":
    sys.exit(main())
