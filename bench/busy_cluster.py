"""Measure what each routine command costs a cluster of three members, beside `etcdctl snapshot save` and `zstd`.

python -m bench.busy_cluster --mb 1500 --repeat 1 -o json

A client on each member writes 20 times a second. Each round runs every command twice: on a quiet cluster, and just
after a compaction has begun. The figures are the worst of all rounds. `slowest_write_ms` is that of any client,
`elections` counts Raft terms, `scans` the full scans for a hash, and `etcd_growth_mb` is how far a member's anonymous
memory rose. `within_limit` says that the slowest write took at most twice as long as during the script, or 100 ms.
"""

import os
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path

import grpc
from rich.console import Console

from bench.command import describe_machine, run_benchmark
from bench.fill import MB, fill
from bench.node_folder import time_manual_backup
from bench.node_path import MEMBERS, raise_quota
from bench.node_watch import etcd_memory
from bench.problem import BenchError
from builders.etcd_load import Compactor, full_scans
from builders.folder_user import FolderUser
from builders.kubeadm_node import KubeadmCluster, kubeadm_cluster
from builders.node import why_no_nodes
from holdfast.adapters.etcd import methods
from holdfast.adapters.etcd.connection import open_channel
from holdfast.adapters.etcd.rpc_pb2 import PutRequest

SCRIPT = "etcdctl and zstd"
_INTERVAL_S = 0.05
_MIN_LIMIT_MS = 100
# A node whose curl lacks HTTP/2 cannot stream, so it saves the snapshot and uploads it, as it does on AWS.
_CURL = "/usr/local/bin/curl"
_OLD_CURL = '#!/bin/sh\ncase " $* " in *" --http2 "*) exit 4 ;; esac\nexec /usr/bin/curl "$@"\n'
_CAPTURE = """
import sys
from contextlib import closing
from pathlib import Path
from holdfast.continuous.capture import capture_once
from holdfast.runtime.data_folder.folder import DataFolder

with closing(DataFolder(Path(sys.argv[1]), print)) as folder:
    capture_once(folder.services, "prod-1", start_backup=False)
"""


@dataclass(frozen=True)
class Impact:
    seconds: float
    slowest_write_ms: int
    elections: int
    scans: int
    etcd_growth_mb: int


class Site:
    """A filled cluster, and a data folder that reaches it over SSH as prod-1 and over etcd's API as direct."""

    def __init__(self, cluster: KubeadmCluster, folder: Path) -> None:
        self.cluster, self.user = cluster, FolderUser(folder, cluster.nodes)
        self.user.register()
        self._holdfast(f"cluster init direct --transport etcd -F config --ssh {' '.join(self.user.nodes)}")
        self._holdfast("cluster apply -f direct.yaml")
        self.compactor = Compactor(cluster)
        self.compactor.compact()

    def commands(self) -> dict[str, Callable[[], object]]:
        follower = next(each.endpoint for each in self.cluster.client().facts().statuses if not each.is_leader)
        node = self.cluster.nodes[self.cluster.endpoints.index(follower)]
        capture = (sys.executable, "-c", _CAPTURE, self.user.data)
        return {
            "nothing, for 5 s": partial(time.sleep, 5),
            SCRIPT: partial(time_manual_backup, self.user, node),
            "backup, streamed": partial(self._back_up, "prod-1", is_streamed=True),
            "backup, saved on the node": self._back_up_on_node,
            "backup, directly from etcd": partial(self._back_up, "direct", is_streamed=False),
            "capture": partial(subprocess.run, capture, check=True, stdout=subprocess.DEVNULL),
            "member status": partial(self._holdfast, "member status prod-1"),
            "member status --ssh": partial(
                self._holdfast, f"member status -F config --ssh {' '.join(self.user.nodes)}"
            ),
            "restore plan": partial(self._holdfast, "restore plan prod-1 latest --allow cluster_healthy"),
            "cluster check": partial(self._holdfast, "cluster check prod-1"),
            "timeline": partial(self._holdfast, "timeline prod-1"),
        }

    def _holdfast(self, arguments: str) -> None:
        self.user.shell(f"holdfast {arguments}", timeout_s=3600)

    def _back_up(self, cluster_id: str, *, is_streamed: bool) -> None:
        self._holdfast(f"backup run {cluster_id} --wait")
        manifest = max(self.user.data.glob(f"snapshots/{cluster_id}/*/manifest.json")).read_text()
        if ('"streamed"' in manifest) != is_streamed:
            raise BenchError(f"the backup took another way than intended: {manifest[:2000]}")

    def _back_up_on_node(self) -> None:
        for node in self.cluster.nodes:
            node.write(_CURL, _OLD_CURL, mode=0o755)
        try:
            self._back_up("prod-1", is_streamed=False)
        finally:
            for node in self.cluster.nodes:
                node.path(_CURL).unlink()


@contextmanager
def filled_site(megabytes: int) -> Iterator[Site]:
    if reason := why_no_nodes():
        raise BenchError(reason)
    with (
        tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name,
        kubeadm_cluster(Path(name, "nodes"), MEMBERS, api=True) as cluster,
    ):
        raise_quota(cluster, max(3 * megabytes, 2000) * MB)
        fill(cluster, megabytes, prefix=b"/fill")
        yield Site(cluster, Path(name, "user"))


def measure(site: Site, work: Callable[[], object], *, compacts: bool) -> Impact:
    cluster, done = site.cluster, threading.Event()
    os.sync()  # flush the previous program's writes before timing the next
    term, scans = _raft_term(cluster), sum(full_scans(cluster))
    with ThreadPoolExecutor(MEMBERS + 1) as pool:
        clients = [pool.submit(_slowest_write_s, cluster, endpoint, done) for endpoint in cluster.endpoints]
        growth = pool.submit(_memory_growth, cluster, done)
        try:
            time.sleep(0.5)
            if compacts:
                site.compactor.begin()
            started = time.perf_counter()
            work()
            seconds = time.perf_counter() - started
        finally:
            done.set()
    if compacts:
        site.compactor.wait()
    return Impact(
        seconds=round(seconds, 1),
        slowest_write_ms=round(1000 * max(client.result() for client in clients)),
        elections=_raft_term(cluster) - term,
        scans=round(sum(full_scans(cluster)) - scans),
        etcd_growth_mb=round(growth.result() / MB),
    )


def _raft_term(cluster: KubeadmCluster) -> int:
    return max(status.raft_term for status in cluster.client().facts().statuses)


def _slowest_write_s(cluster: KubeadmCluster, endpoint: str, done: threading.Event) -> float:
    request, slowest = PutRequest(key=f"/client/{endpoint}".encode(), value=b"x" * 500), 0.0
    with open_channel(endpoint, cluster.tls, None) as channel:
        put = partial(methods.PUT.on(channel), request, timeout=60)
        put()  # connects
        while not done.wait(_INTERVAL_S):
            started = time.perf_counter()
            with suppress(grpc.RpcError):  # one that times out counts with its duration
                put()
            slowest = max(slowest, time.perf_counter() - started)
    return slowest


def _memory_growth(cluster: KubeadmCluster, done: threading.Event) -> int:
    before, growth = [etcd_memory(node) for node in cluster.nodes], 0
    while not done.wait(4 * _INTERVAL_S):
        growth = max(growth, *(etcd_memory(node) - start for node, start in zip(cluster.nodes, before, strict=True)))
    return growth


def summarize(rounds: dict[str, list[Impact]]) -> dict[str, dict[str, float]]:
    """Return each command's worst figures."""
    worst = {
        name: {figure: max(getattr(each, figure) for each in impacts) for figure in asdict(impacts[0])}
        for name, impacts in rounds.items()
    }
    limit_ms = max(2 * worst[SCRIPT]["slowest_write_ms"], _MIN_LIMIT_MS)
    return {name: each | {"within_limit": each["slowest_write_ms"] <= limit_ms} for name, each in worst.items()}


def run(megabytes: int, _store: str, repeat: int, console: Console) -> dict[str, object]:
    console.print(f"filling etcd with {megabytes} MB")
    figures: dict[str, object] = {"db_mb": megabytes, "s3": "folder", "repeat": repeat}
    with filled_site(megabytes) as site:
        for state in ("quiet", "compacting"):
            rounds: dict[str, list[Impact]] = {}
            for _ in range(repeat):
                for name, work in site.commands().items():
                    rounds.setdefault(name, []).append(measure(site, work, compacts=state == "compacting"))
                    console.print(f"{state}, {name}: {rounds[name][-1]}")
            figures |= {f"{state}: {name}": each for name, each in summarize(rounds).items()}
    return figures | {"machine": describe_machine()}


def main() -> int:
    return run_benchmark("measure what each routine command costs a busy cluster's clients", run)


if __name__ == "__main__":
    sys.exit(main())
