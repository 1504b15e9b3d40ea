"""The kubeadm demo: a power cut damages etcd's database on every node, and the write-ahead logs survive."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

from holdfast.adapters.etcd.base import EtcdCluster
from holdfast.errors import HoldfastError, PermanentError
from holdfast_emulator.demo.objects import ConfigMaps
from holdfast_emulator.demo.scene import ADDED, MEMBERS, ConfigMapName, Scene
from holdfast_emulator.demo.view import DemoView
from holdfast_emulator.machines.kubeadm import DATA, KubeadmCluster, KubeadmMachine, kubeadm_machines
from holdfast_emulator.machines.waiting import wait_for

_OVERWRITE = f"dd if=/dev/zero of={DATA}/member/snap/db bs=4096 count=64 conv=notrunc"
# The first field in /run/containers/etcd is the PID of etcd's container (see machines/programs/runtime.sh).
_KILL = "read -r pid _ </run/containers/etcd && kill -KILL $pid"
API_TIMEOUT_S, SHUTDOWN_TIMEOUT_S = 30.0, 60.0


class KubeadmScene(Scene):
    """The kubeadm scene. Raises PermanentError `demo_api_failed` if an API server rejects a request."""

    driver = "kubeadm"
    node_term = "control-plane nodes"
    node_description = "with a real etcd member"
    deleted = ConfigMapName("kube-system", "kubeadm-config")
    keeps_writes = True

    def __init__(self, cluster: KubeadmCluster) -> None:
        self._cluster = cluster
        self._deleted_data: dict[str, str] = {}  # the deleted ConfigMap's data

    @classmethod
    @contextmanager
    def start(cls, folder: Path, snapshot: bytes) -> Iterator[Scene]:
        with kubeadm_machines(folder, snapshot, "", MEMBERS, encryption=True, api=True) as cluster:
            yield cls(cluster)

    @property
    def nodes(self) -> Sequence[KubeadmMachine]:
        return self._cluster.nodes

    @property
    def endpoints(self) -> Sequence[str]:
        return self._cluster.endpoints

    def client(self) -> EtcdCluster:
        return self._cluster.client()

    def wait_for_heartbeats(self) -> None:
        """A write-ahead log continues only a backup that has some of its writes."""
        since = datetime.now(UTC) - timedelta(minutes=1)
        for node in self.nodes:
            wait_for(partial(ConfigMaps(node).has_heartbeat, since), f"a heartbeat of {node.name}", API_TIMEOUT_S)

    def add_config_map(self) -> None:
        """Create the ConfigMap `ADDED`."""
        config_maps = ConfigMaps(self.nodes[0])
        wait_for(config_maps.ready, "the API server", API_TIMEOUT_S)
        config_maps.create(*ADDED, {"note": "not in the backup"})

    def change_config_maps(self) -> None:
        self.add_config_map()
        data = ConfigMaps(self.nodes[0]).read(*self.deleted)
        if not data:
            raise PermanentError("demo_api_failed", f"the cluster has no ConfigMap {self.deleted}")
        self._deleted_data = data
        self.delete_config_map()

    def delete_config_map(self) -> None:
        ConfigMaps(self.nodes[0]).delete(*self.deleted)

    def kubeconfig(self) -> str:
        return self.nodes[0].path("/etc/kubernetes/admin.conf").read_text()

    def config_maps(self) -> ConfigMaps:
        return ConfigMaps(self.nodes[0])

    def destroy(self, view: DemoView) -> None:
        """Kubelet is stopped meanwhile, or it could restart etcd before the damage is complete."""
        view.step(f"Disaster: a power cut kills etcd and damages its database on all {len(self.nodes)} nodes")
        view.note(f"on each node: {_OVERWRITE}")
        for node in self.nodes:
            node.run("sh", "-c", f"systemctl stop kubelet; {_KILL}; {_OVERWRITE} && systemctl start kubelet")
        view.progress("waiting for the cluster to go down")
        code = wait_for(self._error_code_if_down, "etcd to stop", SHUTDOWN_TIMEOUT_S)
        view.note(f"the cluster is down: etcd is unreachable ({code}), and no API server is ready")

    def is_new_config_map_gone(self) -> bool:
        return ConfigMaps(self.nodes[-1]).read(*ADDED) is None

    def is_deleted_config_map_back(self) -> bool:
        return ConfigMaps(self.nodes[-1]).read(*self.deleted) == self._deleted_data

    def _error_code_if_down(self) -> str:
        """Return etcd's error code once everything is down, or "" until then."""
        try:
            self.client().facts()
        except HoldfastError as error:
            return "" if any(ConfigMaps(node).ready() for node in self.nodes) else error.code
        return ""
