"""Most members are lost, Holdfast restores onto the rest, and the lost ones boot again. A real etcd judges the cure."""

import json
import shlex
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from builders.folder_user import FolderUser
from builders.kubeadm_node import kubeadm_cluster
from builders.messages import mentions
from builders.moving_cluster import moving_cluster
from builders.node import why_no_nodes
from builders.node_services import CLUSTER
from builders.real_etcd import small_snapshot
from builders.restore_scene import shorten_sleeps
from builders.ssh_keys import CLIENT
from builders.waiting import wait_for
from holdfast.errors import HoldfastError
from holdfast.models.health import Diagnosis
from holdfast_emulator.etcd_writer import EtcdWriter
from holdfast_emulator.machines.k3s import server_cluster
from lab.cluster import why_no_kubernetes

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(1500)]
SINCE, ASTRAY = "/registry/configmaps/since/", "/registry/configmaps/astray/"


@contextmanager
def machines(folder: Path, driver: str, count: int) -> Iterator[Any]:
    if driver == "kubeadm":
        with kubeadm_cluster(folder, count, api=True) as cluster:
            yield cluster
    else:
        with server_cluster(folder, small_snapshot(), CLIENT.public, count, form="shared") as servers:
            servers.nodes[0].write("/etc/rancher/k3s/k3s.yaml", "apiVersion: v1\nkind: Config\n")
            yield servers


def accepts(writer: EtcdWriter, key: str) -> bool:
    try:
        return bool(writer.put(key.encode(), b"written"))
    except HoldfastError:
        return False


@pytest.mark.skipif(bool(why_no_nodes()), reason=why_no_nodes())
@pytest.mark.parametrize(("driver", "count"), [("kubeadm", 3), ("kubeadm", 5), ("k3s", 3), ("k3s", 5)])
def test_the_cure_keeps_every_write_since_the_restore(tmp_path: Path, driver: str, count: int) -> None:
    with machines(tmp_path / "nodes", driver, count) as cluster:
        shorten_sleeps(cluster.nodes)
        kept, lost = cluster.nodes[: count // 2], cluster.nodes[count // 2 :]
        user = FolderUser(tmp_path / "laptop", cluster.nodes)
        user.register()
        user.shell("holdfast backup run prod-1 --wait")
        for node in lost:
            node.stop()
        user.shell("holdfast restore run prod-1 && holdfast restore approve latest --confirm prod-1 --wait")
        cluster.writer().put_many([(f"{SINCE}{number}".encode(), b"kept") for number in range(3)])
        for node in lost:
            node.start()
        wait_for(lambda: accepts(EtcdWriter(lost[0].endpoint, cluster.tls), f"{ASTRAY}one"), "the old quorum", 60)

        run = user.json("backup run prod-1 --wait")["run"]["run_id"]
        compared = json.loads((user.data / f"snapshots/prod-1/runs/{run}/comparison.json").read_text())["members"]
        assert {member["member"] for member in compared} == {node.name for node in kept}
        shown = user.shell("holdfast backup show prod-1 latest -o json")
        assert any(f'"endpoint": "{node.endpoint}"' in shown for node in kept), shown

        guess = user.diagnose()
        assert [command.line.split()[:3] for command in guess.commands] == [["holdfast", "member", "status"]]
        assert mentions(" ".join(guess.evidence), "configmaps/since/2", "configmaps/astray/one")

        verdict = Diagnosis.model_validate(user.json("member status prod-1")["members"]["verdict"])
        assert mentions(" ".join(verdict.evidence), "that the restored cluster lacks", "configmaps/astray/one")
        assert [command.line.split()[4] for command in verdict.commands] == [node.name for node in lost], verdict
        for command in verdict.commands:
            user.shell(command.line.removesuffix(" --wait"))
            user.shell("holdfast restore approve latest --confirm prod-1 --wait")

        cluster.wait_until_healthy()
        client = cluster.client()
        assert len(client.facts().members) == count
        assert {(client.key_count(url, SINCE), client.key_count(url, ASTRAY)) for url in cluster.endpoints} == {(3, 0)}
        for node in lost:
            saved = node.path("/var/lib").glob("**/*.holdfast-*/**/member/wal/*.wal")
            assert any(ASTRAY.encode() in file.read_bytes() for file in saved), f"{node.name} has lost its former data"


@pytest.mark.skipif(bool(why_no_kubernetes()), reason=why_no_kubernetes())
@pytest.mark.parametrize("count", [3, 5])
def test_real_kubeadm_ends_with_all_members_and_every_write(tmp_path: Path, count: int) -> None:
    with moving_cluster(tmp_path) as (cluster, holdfast):
        nodes = cluster.site.machines(*(f"n{number}" for number in range(1, count + 1)))
        kept, lost = nodes[: count // 2], nodes[count // 2 :]
        cluster.create(*nodes)
        holdfast.register(*nodes)
        holdfast.back_up()
        cluster.site.power_off(*lost)
        holdfast.succeed()
        cluster.nodes = kept
        cluster.deploy("since")
        cluster.site.power_on(*lost)

        def is_back() -> bool:
            time.sleep(2)
            return all(
                f"member replace {CLUSTER} {node.name}" in holdfast.output("member status ID") for node in lost[-1:]
            )

        wait_for(is_back, "the old quorum", 300)
        backup = holdfast.back_up()
        assert "since" in holdfast.output(f"object list ID {backup} --kind deploy -A")
        shown = holdfast.output("member status ID")
        assert "abandoned" in shown, shown
        for words in (shlex.split(line) for line in shown.splitlines() if line.startswith("  holdfast member replace")):
            holdfast.succeed(replace=words[4])

        cluster.nodes = nodes
        cluster.wait_for_members()
        assert len(cluster.lab.etcdctl("member", "list")["members"]) == count
        for node in nodes:
            own = ("--kubeconfig=/etc/kubernetes/admin.conf", f"--server=https://{node.ip}:6443")
            node.run("kubectl", *own, "get", "deployment", "since")
        cluster.assert_works()
