"""K3s or RKE2 servers with a verified backup, restored by the in-process machine (builders/restore_machine.py)."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from builders.k3s_services import K3sScene, k3s_scene
from builders.node_services import CLUSTER
from builders.restore_scene import ADDED_PREFIX, BACKED_UP_PREFIX, RestoreScene, RestoreServices, shorten_sleeps
from builders.runbook_reader import RunbookReader
from builders.specs import cluster_spec
from holdfast.models.cluster import SshTransport
from holdfast_emulator.machines.k3s import ConfigStyle, Product, Server, ServerCluster


@dataclass
class ServerScene(RestoreScene):
    cluster: ServerCluster  # type: ignore[assignment]
    backup_scene: K3sScene | None = None

    def connect(self) -> None:
        """Connect to the servers using their current host keys."""
        assert self.backup_scene
        spec = self.backup_scene.spec()
        assert isinstance(spec.transport, SshTransport)
        if hasattr(self.services, "ssh_nodes"):
            self.services.ssh_nodes.disconnect()
        self.services.connect(spec.transport)
        self.services.clusters.put(spec, replace=True)
        shorten_sleeps(self.cluster.nodes)

    def take_backup_over_etcd(self) -> str:
        """Take a backup over the etcd transport. The server token comes from the secret rather than from a server."""
        writer = self.cluster.writer()
        writer.delete_prefix(ADDED_PREFIX.encode())
        writer.put_many([(f"{BACKED_UP_PREFIX}{number}".encode(), b"kept") for number in range(3)])
        name = f"holdfast/{CLUSTER}/etcd"
        secret = {each: getattr(self.cluster.tls, each).get_secret_value() for each in ("ca", "cert", "key")}
        self.services.credentials.put(name, json.dumps(secret | {"server_token": self.cluster.nodes[0].token()}))
        self.services.member = self.cluster.client()  # type: ignore[assignment]
        transport = {"kind": "etcd", "endpoints": self.cluster.endpoints, "credentials": name}
        self.services.clusters.put(cluster_spec(CLUSTER, driver="k3s", transport=transport), replace=True)
        try:
            return self.back_up()
        finally:
            self.connect()

    def assert_restored(self) -> None:
        self.cluster.wait_until_healthy()
        assert self.counts(ADDED_PREFIX) == {0}
        assert self.counts(BACKED_UP_PREFIX) == {3}

    def repair(self) -> None:
        self.cluster.wait_until_healthy()


@dataclass(frozen=True)
class ServerRunbookReader(RunbookReader):
    """Runs each block in a root shell on a server that already has everything that *Prepare* fetches."""

    servers: dict[str, Server]

    def _paste(self, node: str, block: str) -> tuple[str, Any]:
        output = self.servers[node].run("sh", text=block, timeout_s=120)
        return node, json.loads(output.splitlines()[-1])


@contextmanager
def server_scene(
    folder: Path, members: int = 3, *, product: Product = "k3s", form: ConfigStyle = "shared", **options: Any
) -> Iterator[ServerScene]:
    with k3s_scene(folder, members, product=product, form=form, **options) as backup_scene:
        scene = ServerScene(
            backup_scene.cluster, RestoreServices().with_s3(backup_scene.url), backup_scene=backup_scene
        )
        try:
            scene.connect()
            scene.take_backup()
            yield scene
        finally:
            scene.services.ssh_nodes.disconnect()


__all__ = ["ADDED_PREFIX", "BACKED_UP_PREFIX", "CLUSTER", "ServerRunbookReader", "ServerScene", "server_scene"]
