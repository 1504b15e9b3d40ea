"""K3s and RKE2 with etcd's folders and ports as their manuals describe them, and with agents."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import yaml

from builders.folder_user import FolderUser
from builders.messages import mentions
from builders.node import why_no_nodes
from builders.real_etcd import small_snapshot
from builders.restore_scene import shorten_sleeps
from builders.ssh_keys import CLIENT
from builders.stranger import Stranger
from holdfast.distributions.k3s.agents import reconnect_command
from holdfast_emulator.machines.k3s import Product, Server, ServerCluster, server_cluster

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.timeout(900),
    pytest.mark.skipif(bool(why_no_nodes()), reason=why_no_nodes()),
]


@contextmanager
def site(folder: Path, product: Product, members: int = 1) -> Iterator[tuple[FolderUser, ServerCluster]]:
    with server_cluster(
        folder / "nodes", small_snapshot(), CLIENT.public, members, product=product, form="unit"
    ) as cluster:
        for server in cluster.nodes:
            server.write(f"/etc/rancher/{product}/{product}.yaml", "apiVersion: v1\nkind: Config\n")
        yield FolderUser(folder / "laptop", cluster.nodes), cluster


def machine(cluster: ServerCluster, name: str, last_digit: int) -> Server:
    old = cluster.nodes[0]
    new = Server(cluster.folder / "more", name, f"{old.address}{last_digit}", old.product, old.data, CLIENT.public)
    new.install(cluster.authority)
    return new


def settings_of(agent: Server) -> str:
    return agent.run("sh", "-c", "cat /etc/systemd/system/*-agent.service.env /etc/rancher/*/config.yaml; true")


@pytest.mark.parametrize(("product", "data"), [("k3s", ""), ("rke2", "/var/lib/etcd/data")])
def test_moved_folders_are_backed_up_with_a_warning_and_not_restored(
    tmp_path: Path, product: Product, data: str
) -> None:
    with site(tmp_path, product) as (user, cluster):
        (server,) = cluster.nodes
        server.stop()
        server.move_etcd(wal="/var/lib/etcd/wal", data=data)
        server.start()
        cluster.wait_until_healthy()
        user.register()

        backup = " ".join(user.shell("holdfast backup run prod-1 --wait 2>&1").split())

        assert mentions(backup, "a restore would be refused", data or "/var/lib/etcd/wal")
        assert user.verified_backups()
        assert user.diagnose().cause == "healthy"
        assert "layout_unknown" in user.shell("! holdfast restore plan prod-1 latest --allow cluster_healthy 2>&1")


@pytest.mark.parametrize("product", ["k3s", "rke2"])
def test_a_move_uses_the_first_listed_machine_and_reconnects_the_agents(tmp_path: Path, product: Product) -> None:
    with site(tmp_path, product) as (user, cluster):
        (old,) = cluster.nodes
        new, spare, listed, unlisted = (
            machine(cluster, name, number) for number, name in enumerate(("z1", "a1", "w1", "w2"))
        )
        for agent in (listed, unlisted):
            agent.install_agent(old.address)
        with new, spare, listed, unlisted:
            shorten_sleeps([new])
            user.register()
            user.shell("holdfast backup run prod-1 --wait")
            cluster.stop()
            Stranger(user.folder, [new, spare, listed])
            user.shell("holdfast cluster init prod-1 --update -F config --ssh w1 z1 a1")
            transport: Any = yaml.safe_load((user.folder / "prod-1.yaml").read_text())["transport"]
            assert [[host["name"] for host in transport[role]] for role in ("nodes", "workers")] == [
                ["z1", "a1"],
                ["w1"],
            ]
            user.shell("holdfast cluster apply --replace -f prod-1.yaml")
            assert "does not use a1" in user.shell("holdfast restore plan prod-1 --new-hosts")

            user.shell("holdfast restore run prod-1 --new-hosts")
            outcome = user.shell("holdfast restore approve latest --confirm prod-1 --wait")

            assert (bool(new.token()), spare.token(), listed.token()) == (True, "", "")
            assert f"https://{new.address}:" in settings_of(listed)
            command = reconnect_command(product, {old.address: new.address})
            assert command in outcome
            unlisted.run("sh", "-c", command)
            assert f"https://{new.address}:" in settings_of(unlisted)
