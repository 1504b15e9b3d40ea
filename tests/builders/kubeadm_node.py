"""Control-plane nodes as kubeadm sets them up (holdfast_emulator.machines), with real cluster data from tests/data."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from builders.node import require_nodes
from builders.real_etcd import small_snapshot
from builders.ssh_keys import CLIENT
from holdfast_emulator.machines.kubeadm import DATA, KubeadmCluster, kubeadm_machines
from holdfast_emulator.machines.kubeadm import KubeadmMachine as KubeadmNode

__all__ = ["DATA", "KubeadmCluster", "KubeadmNode", "kubeadm_cluster"]


@contextmanager
def kubeadm_cluster(
    folder: Path, members: int = 3, *, encryption: bool = False, **options: Any
) -> Iterator[KubeadmCluster]:
    """Start the nodes n1, n2 and so on, with `small_snapshot` in their etcd.

    `options` go to KubeadmMachine. With api=True, each node runs a stand-in API server.
    """
    require_nodes()
    database = small_snapshot()
    with kubeadm_machines(folder, database, CLIENT.public, members, encryption=encryption, **options) as cluster:
        yield cluster
