"""A disk changes one byte of a member's database or of a secrets bundle. A real etcd judges the default restore."""

import re
import time
from pathlib import Path

import pytest

from builders.folder_user import FolderUser
from builders.kubeadm_node import kubeadm_cluster
from builders.moving_cluster import moving_cluster
from builders.node import why_no_nodes
from builders.restore_scene import shorten_sleeps
from builders.waiting import wait_for
from lab.cluster import why_no_kubernetes

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(1500)]
SOUND, FLIPPED = "the-balance-is-1000", "the-balance-is-9000"


@pytest.mark.skipif(bool(why_no_kubernetes()), reason=why_no_kubernetes())
def test_real_kubeadm_gets_the_right_value_back_from_an_outvoted_survivor(tmp_path: Path) -> None:
    with moving_cluster(tmp_path) as (cluster, holdfast):
        survivor, *others = cluster.site.machines("n1", "n2", "n3")
        cluster.create(survivor, *others)
        cluster.kubectl("create", "configmap", "account", f"--from-literal=balance={SOUND}")
        holdfast.register(survivor, *others)
        holdfast.back_up()
        database = survivor.path("/var/lib/etcd/member/snap/db")
        wait_for(lambda: SOUND.encode() in database.read_bytes(), "the commit of the value", 30)
        cluster.site.power_off(survivor)
        with database.open("r+b") as file:
            content = file.read().replace(SOUND.encode(), FLIPPED.encode())
            file.seek(0)
            file.write(content)
        cluster.site.power_on(survivor)
        cluster.wait_for_members()

        def is_outvoted() -> bool:  # a comparison is incomplete if etcd compacts meanwhile
            time.sleep(1)
            holdfast.back_up()
            return "a majority contradicts n1" in " ".join(holdfast.output("status").split())

        wait_for(is_outvoted, "the comparison", 120)
        holdfast.back_up()
        cluster.deploy("after-the-last-backup")
        cluster.site.lose(*others)
        holdfast.succeed()

        cluster.nodes = (survivor,)
        assert cluster.kubectl("get", "configmap", "account", "-o=jsonpath={.data.balance}") == SOUND
        assert cluster.kubectl("get", "deployment", "after-the-last-backup", "-o=name")
        assert "contradicts" not in holdfast.output("status")


@pytest.mark.skipif(bool(why_no_nodes()), reason=why_no_nodes())
def test_the_printed_cure_replaces_an_outvoted_member_that_still_runs(tmp_path: Path) -> None:
    with kubeadm_cluster(tmp_path / "nodes", 3, api=True) as cluster:
        shorten_sleeps(cluster.nodes)
        node, user = cluster.nodes[0], FolderUser(tmp_path / "laptop", cluster.nodes)
        user.register()
        cluster.writer().put(b"/registry/configmaps/default/account", SOUND.encode())
        user.shell("holdfast backup run prod-1 --wait")
        database = node.path("/var/lib/etcd/member/snap/db")
        node.stop_etcd()
        database.write_bytes(database.read_bytes().replace(SOUND.encode(), FLIPPED.encode()))
        node.start_etcd()
        cluster.wait_until_healthy()
        user.shell("holdfast backup run prod-1 --wait")
        assert "went back" not in user.shell("holdfast status 2>&1 || true")
        assert "holdfast member replace prod-1 n1" in user.shell("holdfast member status prod-1")

        user.shell("holdfast member replace prod-1 n1 && holdfast restore approve latest --confirm prod-1 --wait")

        assert FLIPPED.encode() not in database.read_bytes()
        assert "members_unequal" not in user.shell("holdfast status 2>&1 || true")


@pytest.mark.skipif(bool(why_no_nodes()), reason=why_no_nodes())
def test_a_restore_avoids_the_member_that_only_a_diagnosis_has_outvoted(tmp_path: Path) -> None:
    with kubeadm_cluster(tmp_path / "nodes", 3, api=True) as cluster:
        shorten_sleeps(cluster.nodes)
        (node, *others), user = cluster.nodes, FolderUser(tmp_path / "laptop", cluster.nodes)
        user.register()
        cluster.writer().put(b"/registry/configmaps/default/account", SOUND.encode())
        user.shell("holdfast backup run prod-1 --wait")
        database = node.path("/var/lib/etcd/member/snap/db")
        node.stop_etcd()
        database.write_bytes(database.read_bytes().replace(SOUND.encode(), FLIPPED.encode()))
        node.start_etcd()
        cluster.wait_until_healthy()
        assert "holdfast member replace prod-1 n1" in user.shell("holdfast member status prod-1")
        assert "members_unequal" in user.shell("! holdfast status 2>&1")
        for other in others:
            other.stop_etcd()
            other.run("rm", "-rf", "/var/lib/etcd/member")

        user.shell("holdfast restore run prod-1 && holdfast restore approve latest --confirm prod-1 --wait")

        assert (SOUND.encode() in database.read_bytes(), FLIPPED.encode() in database.read_bytes()) == (True, False)
        assert "members_unequal" not in user.shell("holdfast status 2>&1 || true")


@pytest.mark.skipif(bool(why_no_nodes()), reason=why_no_nodes())
@pytest.mark.parametrize("finder", ["backup run prod-1 --wait", "member status prod-1"])
def test_a_majority_that_lost_backed_up_writes_does_not_outvote_the_member_that_has_them(
    tmp_path: Path, finder: str
) -> None:
    """etcd's issue 13766: a member saves its consistent index, but not the writes before it."""
    with kubeadm_cluster(tmp_path / "nodes", 3, api=True) as cluster:
        shorten_sleeps(cluster.nodes)
        user, older = FolderUser(tmp_path / "laptop", cluster.nodes), {}
        user.register()
        for node in cluster.nodes[:2]:
            node.stop_etcd()
            older[node] = node.path("/var/lib/etcd/member/snap/db").read_bytes()
            node.start_etcd()
            cluster.wait_until_healthy()
        for number in range(200):
            cluster.writer().put(f"/registry/configmaps/orders/{number}".encode(), b"paid")
        user.shell("holdfast backup run prod-1 --wait")
        index = b"consistent_index" + cluster.client().facts().statuses[0].raft_applied_index.to_bytes(8)
        for node, database in older.items():
            node.stop_etcd()
            skipped = index.join(re.split(rb"consistent_index\0{4}.{4}", database, flags=re.DOTALL))
            node.path("/var/lib/etcd/member/snap/db").write_bytes(skipped)
        for node in older:
            node.start_etcd()
        cluster.wait_until_healthy()

        user.shell(f"holdfast {finder}")
        assert "n1 and n2" in user.shell("! holdfast status 2>&1")
        advice = user.shell("holdfast member status prod-1")
        stops = re.findall(r"^On (n\d), as root:\n(.*)", advice, re.MULTILINE)
        assert [name for name, _ in stops] == ["n1", "n2"], advice
        for name, command in stops:
            cluster.node(name).run("sh", "-c", command)
        user.shell("holdfast restore run prod-1 && holdfast restore approve latest --confirm prod-1 --wait")

        counts = {cluster.client().key_count(node.endpoint, "/registry/configmaps/orders/") for node in cluster.nodes}
        assert counts == {200}


@pytest.mark.skipif(bool(why_no_nodes()), reason=why_no_nodes())
def test_an_uncompared_backup_does_not_let_its_member_outvote_the_majority(tmp_path: Path) -> None:
    """etcd's pull request 14685: after a crash, a member applies entries again, and so is ahead."""
    with kubeadm_cluster(tmp_path / "nodes", 3, api=True) as cluster:
        (node, *others), user = cluster.nodes, FolderUser(tmp_path / "laptop", cluster.nodes)
        user.register()
        index = b"consistent_index" + cluster.client().facts().statuses[0].raft_applied_index.to_bytes(8)
        for number in range(200):
            cluster.writer().put(f"/registry/configmaps/orders/{number}".encode(), b"paid")
        node.stop_etcd()
        database = node.path("/var/lib/etcd/member/snap/db")
        database.write_bytes(
            index.join(re.split(rb"consistent_index\0{4}.{4}", database.read_bytes(), flags=re.DOTALL))
        )
        node.start_etcd()
        cluster.wait_until_healthy()
        for other in others:
            other.stop_etcd()
        user.shell("holdfast backup run prod-1 --wait")
        for other in others:
            other.start_etcd()
        cluster.wait_until_healthy()

        assert "holdfast member replace prod-1 n1" in user.shell("holdfast member status prod-1")


@pytest.mark.skipif(bool(why_no_nodes()), reason=why_no_nodes())
def test_an_empty_majority_is_stopped_rather_than_the_member_with_the_data(tmp_path: Path) -> None:
    with kubeadm_cluster(tmp_path / "nodes", 3, api=True) as cluster:
        user = FolderUser(tmp_path / "laptop", cluster.nodes)
        user.register()
        user.shell("holdfast backup run prod-1 --wait")
        for node in cluster.nodes[1:]:
            node.stop_etcd()
            node.run("rm", "-rf", "/var/lib/etcd/member")
        for node in cluster.nodes[1:]:
            node.start_etcd()

        def advice() -> str:
            text = user.shell("holdfast member status prod-1")
            return text if "etcd is split" in text and "2 of 3 voters healthy" in text else ""

        assert re.findall(r"^On (n\d), as root", wait_for(advice, "the empty etcd's leader"), re.MULTILINE) == [
            "n2",
            "n3",
        ]


@pytest.mark.skipif(bool(why_no_nodes()), reason=why_no_nodes())
def test_a_restore_keeps_the_newest_data_and_takes_the_files_from_a_sound_bundle(tmp_path: Path) -> None:
    with kubeadm_cluster(tmp_path / "nodes", 1, api=True) as cluster:
        shorten_sleeps(cluster.nodes)
        (node,), user = cluster.nodes, FolderUser(tmp_path / "laptop", cluster.nodes)
        user.register()
        user.shell("holdfast backup run prod-1 --wait")
        cluster.writer().put(b"/registry/configmaps/since/first", b"kept")
        newest = user.json("backup run prod-1 --wait")["run"]["backup_id"]
        bundle = user.data / f"secrets/prod-1/{newest}/n1/bundle.tar"
        bundle.write_bytes(bundle.read_bytes()[::-1])
        key = node.path("/etc/kubernetes/pki/ca.key").read_bytes()
        node.stop_etcd()
        node.run("rm", "-rf", "/var/lib/etcd/member", "/etc/kubernetes/pki/ca.key")

        user.shell("holdfast restore run prod-1 && holdfast restore approve latest --confirm prod-1 --wait")

        assert cluster.client().key_count(node.endpoint, "/registry/configmaps/since/") == 1
        assert node.path("/etc/kubernetes/pki/ca.key").read_bytes() == key
        listed = next(each for each in user.json("backup list prod-1")["backups"] if each["backup_id"] == newest)
        assert [doubt["code"] for doubt in listed["doubts"]] == ["missing_bundle"]
