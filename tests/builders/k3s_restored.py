"""K3s or RKE2 servers with a verified backup, restored by the in-process machine (builders/restore_machine.py)."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from builders.k3s_services import K3sScene, k3s_scene
from builders.node_services import CLUSTER
from builders.restored import KEPT, MADE, RestoreScene, RestoreServices, shorten_sleeps
from builders.specs import cluster_spec
from holdfast.local.machines.k3s import ConfigStyle, Product, ServerCluster
from holdfast.models.cluster import SshTransport


@dataclass
class ServerScene(RestoreScene):
    cluster: ServerCluster  # type: ignore[assignment]
    made: K3sScene | None = None

    def reach(self) -> None:
        """Connect to the servers using their current host keys."""
        assert self.made
        spec = self.made.spec()
        assert isinstance(spec.transport, SshTransport)
        if hasattr(self.services, "reached"):
            self.services.reached.disconnect()
        self.services.reach(spec.transport)
        self.services.clusters.put(spec, replace=True)
        shorten_sleeps(self.cluster.nodes)

    def take_backup_over_etcd(self) -> str:
        """Take a backup over the etcd transport. The server token comes from the secret rather than from a server."""
        writer = self.cluster.writer()
        writer.delete_prefix(MADE.encode())
        writer.put_many([(f"{KEPT}{number}".encode(), b"kept") for number in range(3)])
        name = f"holdfast/{CLUSTER}/etcd"
        secret = {each: getattr(self.cluster.tls, each).get_secret_value() for each in ("ca", "cert", "key")}
        self.services.credentials.put(name, json.dumps(secret | {"server_token": self.cluster.nodes[0].token()}))
        self.services.member = self.cluster.client()  # type: ignore[assignment]
        transport = {"kind": "etcd", "endpoints": self.cluster.endpoints, "credentials": name}
        self.services.clusters.put(cluster_spec(CLUSTER, driver="k3s", transport=transport), replace=True)
        try:
            return self.back_up()
        finally:
            self.reach()

    def is_restored(self) -> None:
        self.cluster.wait_until_healthy()
        assert self.counts(MADE) == {0}
        assert self.counts(KEPT) == {3}

    def heal(self) -> None:
        self.cluster.wait_until_healthy()


@contextmanager
def server_scene(
    folder: Path, members: int = 3, *, product: Product = "k3s", form: ConfigStyle = "shared", **options: Any
) -> Iterator[ServerScene]:
    with k3s_scene(folder, members, product=product, form=form, **options) as backup_scene:
        scene = ServerScene(backup_scene.cluster, RestoreServices().at(backup_scene.url), made=backup_scene)
        try:
            scene.reach()
            scene.take_backup()
            yield scene
        finally:
            scene.services.reached.disconnect()


__all__ = ["CLUSTER", "KEPT", "MADE", "ServerScene", "server_scene"]
