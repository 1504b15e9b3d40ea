"""The K3s demo: every machine is lost, and the cluster is restored onto new ones from the bucket alone."""

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from holdfast.adapters.etcd.base import EtcdCluster
from holdfast.errors import DamagedError, HoldfastError, PermanentError
from holdfast_emulator.demo.scene import ADDED, MEMBERS, ConfigMapName, Scene
from holdfast_emulator.demo.view import DemoView
from holdfast_emulator.machines.k3s import Server, ServerCluster, server_cluster


class K3sScene(Scene):
    """The K3s stand-in has no API, so objects are written directly to their keys in etcd."""

    driver = "k3s"
    node_term = "K3s servers"
    node_description = "with a real etcd member and a stand-in for the k3s program"
    stand_in = "simulated the k3s program on a real etcd; no real K3s ran"
    mode = "new-hosts"
    deleted = ConfigMapName("kube-system", "extension-apiserver-authentication")

    def __init__(self, cluster: ServerCluster) -> None:
        self._cluster = cluster
        self._token = ""

    @classmethod
    @contextmanager
    def start(cls, folder: Path, snapshot: bytes) -> Iterator[Scene]:
        with server_cluster(folder, snapshot, "", MEMBERS) as cluster:
            yield cls(cluster)

    @property
    def nodes(self) -> Sequence[Server]:
        return self._cluster.nodes

    @property
    def endpoints(self) -> Sequence[str]:
        return self._cluster.endpoints

    def client(self) -> EtcdCluster:
        return self._cluster.client()

    def change_config_maps(self) -> None:
        namespace, name = ADDED
        config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": namespace, "name": name}}
        self._cluster.writer().put(_key(ADDED).encode(), json.dumps(config_map).encode())
        self.delete_config_map()

    def delete_config_map(self) -> None:
        if self._cluster.writer().delete_prefix(_key(self.deleted).encode()) != 1:
            raise PermanentError("demo_api_failed", f"the cluster has no ConfigMap {self.deleted}")

    def destroy(self, view: DemoView) -> None:
        view.step(f"Disaster: all {len(self.nodes)} machines are destroyed, with everything on their disks")
        self._token = self.nodes[0].token()
        self._cluster.destroy()
        self.machines_lost += len(self.nodes)
        view.note(
            f"{', '.join(node.name for node in self.nodes)} are gone; etcd is unreachable ({self._etcd_error_code()})"
        )
        view.step(
            f"{len(self.nodes)} new machines with the old names and addresses: k3s is installed but was never started"
        )
        view.progress("booting the new machines")
        self._cluster.replace()
        for node in self.nodes:
            release = node.run("k3s", "--version").split("(")[0].strip()
            view.note(f"{node.name}: {release}; no server token, no configuration, no database")

    def is_new_config_map_gone(self) -> bool:
        return self._count(ADDED) == 0

    def is_deleted_config_map_back(self) -> bool:
        """Check only that the key exists; the members' hash covers its content."""
        return self._count(self.deleted) == 1

    def run_extra_checks(self) -> str:
        if mismatched := [node.name for node in self.nodes if node.token() != self._token]:
            raise DamagedError(
                "demo_mismatch", f"{', '.join(mismatched)}: the server token differs from the original one"
            )
        return "the server token was restored to the new machines from the backup's secrets bundle"

    def _count(self, name: ConfigMapName) -> int:
        return self.client().key_count(self.endpoints[-1], _key(name))

    def _etcd_error_code(self) -> str:
        try:
            self.client().facts()
        except HoldfastError as error:
            return error.code
        raise PermanentError("machine_failed", "etcd still responds although its machine was destroyed")


def _key(name: ConfigMapName) -> str:
    return f"/registry/configmaps/{name}"
