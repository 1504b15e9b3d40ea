"""The distribution-specific part of the demo: its nodes, the disaster and the checks after the restore."""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import ClassVar, NamedTuple

from holdfast.adapters.etcd.base import EtcdCluster
from holdfast.models.cluster import Driver
from holdfast.models.restore_options import RestoreMode
from holdfast_emulator.demo.objects import ConfigMaps
from holdfast_emulator.demo.view import DemoView
from holdfast_emulator.machines.machine import Machine

MEMBERS = 3


class ConfigMapName(NamedTuple):
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


ADDED = ConfigMapName("default", "made-after-the-backup")


class Scene(ABC):
    """A cluster of `MEMBERS` nodes. `mode` is the restore mode to use after the simulated disaster."""

    driver: ClassVar[Driver]
    node_term: ClassVar[str]  # the term for its nodes, such as "control-plane nodes"
    node_description: ClassVar[str]  # what is real on each node, and what is simulated
    stand_in: ClassVar[str] = ""  # a note for the demo's summary about which program is simulated
    mode: ClassVar[RestoreMode] = "etcd"
    keeps_writes: ClassVar[bool] = False  # the disaster spares the nodes' logs, so the restore names no backup
    deleted: ClassVar[ConfigMapName]  # the ConfigMap that is deleted after the backup

    machines_lost = 0  # the number of destroyed machines

    @classmethod
    @abstractmethod
    def start(cls, folder: Path, snapshot: bytes) -> AbstractContextManager["Scene"]:
        """Start a healthy cluster from the raw database `snapshot`, with its files in `folder`."""

    @property
    @abstractmethod
    def nodes(self) -> Sequence[Machine]: ...

    @property
    @abstractmethod
    def endpoints(self) -> Sequence[str]:
        """The members' endpoints, in the order of `nodes`."""

    @abstractmethod
    def client(self) -> EtcdCluster: ...

    @abstractmethod
    def change_config_maps(self) -> None:
        """Create the ConfigMap `ADDED`, and delete the one named by `self.deleted`."""

    @abstractmethod
    def delete_config_map(self) -> None:
        """Delete the ConfigMap named by `self.deleted`."""

    def kubeconfig(self) -> str:
        """Return the admin kubeconfig, or "" if the cluster has no API server."""
        return ""

    def config_maps(self) -> ConfigMaps | None:
        """Return a client of the API server, or None if the cluster has none."""
        return None

    @abstractmethod
    def destroy(self, view: DemoView) -> None:
        """Announce and cause the disaster. Return once the cluster is down and its machines are ready for a restore."""

    @abstractmethod
    def is_new_config_map_gone(self) -> bool:
        """Return whether `ADDED` is absent."""

    @abstractmethod
    def is_deleted_config_map_back(self) -> bool:
        """Return whether `deleted` is back, unchanged."""

    def run_extra_checks(self) -> str:
        """Check anything else that was restored, and return a note or "". Raises DamagedError `demo_mismatch`."""
        return ""

    def instances(self) -> dict[str, Machine]:
        """Return the nodes by instance id. A replacement machine gets a new id, even with the same name."""
        return {f"mi-{number:017x}": node for number, node in enumerate(self.nodes, start=self.machines_lost + 1)}
