"""The command line on a data folder, with test nodes: its process is killed, and its disk fills up."""

import re
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from builders.capabilities import small_disk
from builders.folder_user import FolderUser
from builders.kubeadm_node import kubeadm_cluster
from builders.waiting import wait_for
from holdfast.local.machines.kubeadm import KubeadmCluster

KEY = "/registry/configmaps/default/late"
RESTORE = "holdfast restore run prod-1 latest --allow cluster_healthy --exact"
APPROVE = "restore approve latest --confirm prod-1"


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[KubeadmCluster]:
    with kubeadm_cluster(tmp_path / "nodes", members=1, api=True) as started:
        yield started


def backed_up(cluster: KubeadmCluster, folder: Path, data: Path | None = None) -> FolderUser:
    user = FolderUser(folder / "user", cluster.nodes, data)
    user.register()
    user.shell("holdfast backup run prod-1")
    return user


def has_key(cluster: KubeadmCluster) -> bool:
    return KEY in cluster.etcdctl("get", KEY, "--keys-only")


def journal(user: FolderUser) -> set[str]:
    return {each.name for each in user.data.glob("snapshots/prod-1/runs/*/steps/*")}


def test_a_killed_restore_is_reported_and_resumed(cluster: KubeadmCluster, tmp_path: Path) -> None:
    user = backed_up(cluster, tmp_path)
    cluster.writer().put(KEY.encode(), b"{}")
    user.shell(RESTORE)
    assert (has_key(cluster), journal(user)) == (True, set())

    user.interrupt(APPROVE, lambda: any("swap" in each for each in journal(user)), signal.SIGKILL)
    report = user.shell("holdfast cluster list 2>&1")
    assert "was interrupted" in report
    (resume,) = re.findall(r"holdfast restore resume [\w-]+", report)
    user.shell(resume)

    assert not has_key(cluster)
    follow_up, restore, _ = user.json("run list prod-1")["runs"]
    assert (follow_up["status"], restore["job"], restore["status"]) == ("succeeded", "restore", "succeeded")


@pytest.mark.exhaustive
@pytest.mark.timeout(1800)
def test_a_restore_that_is_killed_at_every_step_ends_well(cluster: KubeadmCluster, tmp_path: Path) -> None:
    user = backed_up(cluster, tmp_path)
    (backup,) = user.verified_backups()
    cluster.writer().put(KEY.encode(), b"{}")
    user.interrupt(RESTORE.removeprefix("holdfast "), lambda: "StartedWaits" in user.entered_states(), signal.SIGKILL)
    assert "Nothing was changed" in user.shell("holdfast cluster list 2>&1")
    run = user.json(RESTORE.removeprefix("holdfast "))["started"]["run_id"]

    command, kills = APPROVE, 0
    while True:
        before = journal(user)
        if user.interrupt(command, lambda seen=before: journal(user) - seen, signal.SIGKILL) != -signal.SIGKILL:
            break
        command, kills = f"restore resume {run}", kills + 1

    assert user.json(f"restore status {run}")["status"]["record"]["status"] == "succeeded"
    assert (kills >= 14, has_key(cluster), backup in user.verified_backups()) == (True, False, True), kills


@pytest.mark.exhaustive
def test_a_restore_is_rolled_back_after_ctrl_c(cluster: KubeadmCluster, tmp_path: Path) -> None:
    user = backed_up(cluster, tmp_path)
    cluster.writer().put(KEY.encode(), b"{}")
    user.shell(RESTORE)
    assert (
        user.interrupt(f"{APPROVE} --wait", lambda: any("stop" in each for each in journal(user)), signal.SIGINT) == 130
    )
    assert "the run continues" not in (user.folder / "output").read_text()
    assert "the cluster is as it was before" in user.shell("holdfast restore abort latest 2>&1")
    assert has_key(cluster)


@pytest.mark.exhaustive
def test_a_backup_that_is_killed_in_any_state_loses_no_other(cluster: KubeadmCluster, tmp_path: Path) -> None:
    user = backed_up(cluster, tmp_path)
    for state in ("Started", "StartedWaits", "Snapshot", "Secrets", "Seal", "Verify", "Retain", "Compare", "Finished"):
        before = user.verified_backups()
        code = user.interrupt("backup run prod-1", lambda name=state: name in user.entered_states(), signal.SIGKILL)
        assert code in (0, -signal.SIGKILL), (user.folder / "output").read_text()
        assert set(before) <= set(user.verified_backups())
    user.shell("holdfast backup run prod-1 --wait")
    assert "running" not in {each["status"] for each in user.json("run list prod-1")["runs"]}
    for backup in user.verified_backups():
        user.shell(f"holdfast backup verify prod-1 {backup}")


@pytest.mark.exhaustive
def test_a_full_disk_fails_only_the_new_backup(cluster: KubeadmCluster, tmp_path: Path) -> None:
    with small_disk(tmp_path / "disk", "16m") as disk:
        user = backed_up(cluster, tmp_path, disk / "data")
        kept = user.verified_backups()
        for free in (40_000, 0):
            (disk / "filler").write_bytes(b"")
            (disk / "filler").write_bytes(bytes(shutil.disk_usage(disk).free - free))
            assert "storage_full" in user.shell("! holdfast backup run prod-1 --wait 2>&1")
            assert user.verified_backups() == kept
        (disk / "filler").unlink()
        user.shell("holdfast backup run prod-1 --wait")


@pytest.mark.exhaustive
def test_the_scheduler_captures_beside_other_commands(cluster: KubeadmCluster, tmp_path: Path) -> None:
    user = backed_up(cluster, tmp_path)
    user.shell("echo 'continuous: {every: 10s}' >>prod-1.yaml && holdfast cluster apply -f prod-1.yaml")

    def newest_point() -> int:
        return max((each["last_revision"] for each in user.json("timeline prod-1").get("ranges", ())), default=0)

    with user.start("scheduler") as scheduler:
        try:
            wait_for(newest_point, "the log's first backup", 200)
            revision = cluster.writer().put(KEY.encode(), b"{}")
            wait_for(lambda: newest_point() >= revision, "the write's capture", 100)
        finally:
            scheduler.kill()
    assert "error[" not in (user.folder / "output").read_text()
    shutil.rmtree(user.data / "state")
    assert newest_point() >= revision
