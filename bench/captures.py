"""Estimate how many clusters one data folder can capture every minute.

python -m bench.captures

A folder captures one real etcd again and again, as its scheduler would: each time over a new connection, and with a
minute's writes of a small cluster. The scheduler's Python code has one core, so `clusters` is a minute divided by the
CPU time of a capture. Backups, drills and the encrypted copy need their share too.
"""

import argparse
import json
import tempfile
import time
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path

from bench.command import describe_machine
from bench.values import objects
from builders.data_folders import data_folder
from builders.folder_user import FolderUser
from builders.kubeadm_node import KubeadmCluster, kubeadm_cluster

_WRITES_PER_MINUTE = 250


def _measure(cluster: KubeadmCluster, user: FolderUser, transport: str, captures: int) -> dict[str, float]:
    user.shell(f"holdfast cluster init prod-1 -F config --ssh n1 --transport {transport}")
    user.shell("holdfast cluster apply -f prod-1.yaml")
    values, cpu_s = objects(), list[float]()
    with data_folder(user.data) as folder:
        for _ in range(captures + 1):
            cluster.writer().put_many(islice(values, _WRITES_PER_MINUTE))
            started = time.process_time()
            folder.functions.call("capture", {"cluster": "prod-1", "scheduled_time": datetime.now(UTC).isoformat()}, 60)
            cpu_s.append(time.process_time() - started)
            folder.runner.wait()  # for the backup that the first capture starts
    mean_s = sum(cpu_s[1:]) / captures
    return {"cpu_s": round(mean_s, 3), "clusters": int(60 / mean_s)}


def run(captures: int) -> dict[str, dict[str, float]]:
    with tempfile.TemporaryDirectory() as name, kubeadm_cluster(Path(name, "nodes"), members=1, api=True) as cluster:
        return {
            transport: _measure(cluster, FolderUser(Path(name, transport), cluster.nodes), transport, captures)
            for transport in ("ssh", "etcd")
        }


def main() -> None:
    parser = argparse.ArgumentParser(description="estimate how many clusters a data folder can capture every minute")
    parser.add_argument("--captures", type=int, default=30, help="captures for each transport (default 30)")
    print(json.dumps({**run(parser.parse_args().captures), "machine": describe_machine()}, indent=2))


if __name__ == "__main__":
    main()
