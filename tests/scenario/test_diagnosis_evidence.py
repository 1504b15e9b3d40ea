"""The diagnosis on a data folder, with a real etcd: a restart loop, a full disk, and the log of its own steps."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from builders.folder_user import FolderUser
from builders.kubeadm_node import kubeadm_cluster
from builders.nodes_on_stack import SECRET_MARKERS
from builders.waiting import wait_for
from holdfast.models.health import Diagnosis
from holdfast.version import __version__
from holdfast_emulator.machines.kubeadm import KubeadmCluster

# The stand-in for kubelet keeps one log for all runs, so this gives each run its own file, as kubelet does.
NEXT_RUN = """
cd /var/log/pods/kube-system_etcd-*/etcd
read -r pid _ </run/containers/etcd
mv /var/log/etcd.log /var/log/etcd.{former}.log
ln -sf /var/log/etcd.{former}.log {former}.log
ln -s /var/log/etcd.log {attempt}.log
kill -TERM "$pid"
"""
FILL_DISK = """
mount -t tmpfs -o size=64k,mode=700 full /var/lib/holdfast
! cat /dev/zero >/var/lib/holdfast/other 2>/dev/null
"""


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[KubeadmCluster]:
    with kubeadm_cluster(tmp_path / "nodes", members=1, api=True) as started:
        yield started


@pytest.fixture
def user(cluster: KubeadmCluster, tmp_path: Path) -> FolderUser:
    registered = FolderUser(tmp_path / "user", cluster.nodes)
    registered.register()
    return registered


def diagnose(user: FolderUser) -> Diagnosis:
    return Diagnosis.model_validate(user.json("member status prod-1")["members"]["verdict"])


def test_an_etcd_that_keeps_being_ended_is_not_healthy(cluster: KubeadmCluster, user: FolderUser) -> None:
    (node,) = cluster.nodes
    log = node.path("/var/log/etcd.log")
    for attempt in range(1, 4):
        node.run("sh", "-ec", NEXT_RUN.format(former=attempt - 1, attempt=attempt))
        wait_for(lambda: log.exists() and "ready to serve" in log.read_text(), "etcd's next run", 60)
        if attempt == 1:
            assert "restarting" not in diagnose(user).summary

    verdict = diagnose(user)

    assert verdict.summary.startswith(f"etcd keeps restarting on {node.name}")
    (etcd, *_) = verdict.nodes[0].programs
    assert (etcd.restarts, etcd.last_end) == (3, "a signal stopped it")


def test_a_full_disk_does_not_hide_a_working_etcd(cluster: KubeadmCluster, user: FolderUser) -> None:
    cluster.nodes[0].run("sh", "-ec", f"mkdir -p /var/lib/holdfast{FILL_DISK}")
    verdict = diagnose(user)
    assert (verdict.nodes[0].etcd.state, verdict.data) == ("ok", "intact")
    assert any("/var/lib/holdfast is full" in note for note in verdict.notes)


def test_the_log_names_the_version_the_command_and_each_error(cluster: KubeadmCluster, user: FolderUser) -> None:
    user.shell("holdfast backup run prod-1")
    user.shell("! holdfast restore run prod-1 latest")
    cluster.nodes[0].stop_etcd()
    user.shell("! holdfast backup run prod-1")
    user.shell("! holdfast -o json backup show prod-1 unknown")

    log = (user.data / "state/debug.log").read_text()

    headings = re.findall(rf"\] holdfast {re.escape(__version__)}: (.*)", log)
    assert headings[-4:] == ["backup run", "restore run", "backup run", "backup show"]
    for words in (
        "error[cluster_healthy]: ",
        "error[no_etcd_here]: none of the nodes runs",
        "error[backup_id_invalid]: ",
    ):
        assert words in log


def test_a_run_explains_its_steps_and_choices_without_a_secret(cluster: KubeadmCluster, user: FolderUser) -> None:
    (node,) = cluster.nodes
    quiet = user.shell("holdfast backup run prod-1 2>&1")
    node.run("sh", "-ec", "cp -a /var/lib/etcd /var/lib/etcd.bak; touch -d 2020-01-01 /var/lib/etcd.bak/member/*/*")
    shown = user.shell("holdfast restore plan prod-1 latest --allow cluster_healthy --debug 2>&1 >/dev/null")
    user.shell("holdfast restore run prod-1 latest --allow cluster_healthy")
    user.shell("holdfast restore approve latest --confirm prod-1")

    log = (user.data / "state/debug.log").read_text()

    assert ("exit code 0 after" in quiet, f"on {node.name}: exit code 0 after" in shown) == (False, True)
    for words in ("member for the snapshot: ", "function backup_seal: returned after", "latest: ", ".swap"):
        assert words in log
    assert "older than the newest backup" in next(line for line in log.splitlines() if "/var/lib/etcd.bak" in line)
    keys = (user.data / "signing-key.pem", *(user.data / "credentials").iterdir())
    needles = {*SECRET_MARKERS, *(key.read_text()[80:110] for key in keys)}
    assert [needle for needle in needles if needle in log + shown] == []
