"""The command line on a data folder, with test nodes: its process is killed, and its disk fills up."""

import json
import re
import shutil
import signal
import time
from collections.abc import Iterator
from datetime import timedelta
from functools import partial
from pathlib import Path

import pytest

from builders.capabilities import small_disk
from builders.control_plane import control_plane
from builders.folder_user import FolderUser
from builders.kubeadm_node import kubeadm_cluster
from builders.minio import minio_site, why_no_minio
from builders.page_reader import commands_in
from builders.release import LAST_RELEASE, last_release
from builders.shifted_clock import ShiftedClock
from builders.waiting import wait_for
from holdfast.adapters.etcd import methods
from holdfast.adapters.etcd.connection import open_channel
from holdfast.adapters.etcd.rpc_pb2 import RangeRequest
from holdfast.catalogue.recovery_files import keys_prefix
from holdfast.restore.approvals.rules.gate import MAX_UNSAVED
from holdfast_emulator.machines.kubeadm import KubeadmCluster

DOCS = Path(__file__).parents[2] / "docs"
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
    with open_channel(cluster.endpoints[0], cluster.tls, None) as channel:
        return bool(methods.RANGE.on(channel)(RangeRequest(key=KEY.encode()), timeout=30).count)


def journal(user: FolderUser) -> set[str]:
    """Return the names of the journal's records without their attempts, since a resumed run repeats some steps."""
    return {re.sub(r"\.\d+\.", ".", each.name) for each in user.data.glob("snapshots/prod-1/runs/*/steps/*")}


def has_new_record(user: FolderUser, before: set[str]) -> bool:
    return not journal(user) <= before


def has_entered(user: FolderUser, state: str) -> bool:
    return state in user.entered_states()


@pytest.mark.exhaustive
def test_the_undo_of_a_resumed_restore_brings_its_files_back(cluster: KubeadmCluster, tmp_path: Path) -> None:
    user, manifests = backed_up(cluster, tmp_path), cluster.nodes[0].path("/etc/kubernetes/manifests")
    scheduler = manifests / "kube-scheduler.yaml"
    scheduler.write_text(f"{scheduler.read_text()}# upgraded\n")
    user.shell(f"{RESTORE} --mode full")
    user.interrupt(APPROVE, lambda: not (manifests / "kube-apiserver.yaml").exists(), signal.SIGKILL)
    cluster.writer().put(KEY.encode(), b"{}")
    time.sleep(MAX_UNSAVED.total_seconds())  # so that the resumed run backs up again
    (resume,) = re.findall(r"holdfast restore resume [\w-]+", user.shell("holdfast cluster list 2>&1"))
    outcome = user.shell(f"{resume} --wait 2>&1")
    assert (has_key(cluster), "upgraded" in scheduler.read_text()) == (False, False)

    (undo,) = re.findall(r"(holdfast restore run prod-1 \S+ --mode full --allow cluster_healthy) --wait", outcome)
    user.shell(f"{undo} && holdfast {APPROVE}")

    assert (has_key(cluster), "upgraded" in scheduler.read_text()) == (True, True)


def test_a_killed_restore_is_reported_and_resumed(cluster: KubeadmCluster, tmp_path: Path) -> None:
    user = backed_up(cluster, tmp_path)
    runbook = user.shell("holdfast runbook prod-1 latest")
    user.shell("\n".join(re.findall(r'^(?:SNAPSHOTS=.*|cp "\$SNAPSHOTS/.*zst(?= &&$))', runbook, re.MULTILINE)))
    assert ((user.folder / "snapshot.db.zst").exists(), "aws s3" in runbook) == (True, False)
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
        if user.interrupt(command, partial(has_new_record, user, before), signal.SIGKILL) != -signal.SIGKILL:
            break
        command, kills = f"restore resume {run}", kills + 1

    assert user.json(f"restore status {run}")["status"]["record"]["status"] == "succeeded"
    assert (kills >= 14, has_key(cluster), backup in user.verified_backups()) == (True, False, True), kills


@pytest.mark.exhaustive
@pytest.mark.parametrize("commit", [LAST_RELEASE, "b65509c1da42", "7ba01c400161"], ids=["last", "0.9", "0.8"])
def test_a_folder_of_the_last_release_updates_with_a_waiting_restore(
    cluster: KubeadmCluster, tmp_path: Path, commit: str
) -> None:
    source = last_release(tmp_path / "release", commit).folder / "layers/holdfast/src"
    old, new = (FolderUser(tmp_path / "user", cluster.nodes, source=each) for each in (source, None))
    assert old.shell("holdfast --version") != new.shell("holdfast --version")
    old.register()
    old.shell("holdfast backup run prod-1")
    (backup,) = old.verified_backups()
    old.shell(f"holdfast backup hold prod-1 {backup} --reason update")
    cluster.writer().put(KEY.encode(), b"{}")
    run = old.json(RESTORE.removeprefix("holdfast "))["started"]["run_id"]

    def contents(user: FolderUser) -> object:
        backups = [
            (each["backup_id"], each["state"], each["held"]) for each in user.json("backup list prod-1")["backups"]
        ]
        runs = [(each["run_id"], each["status"]) for each in user.json("run list prod-1")["runs"]]
        return backups, runs, user.json("cluster show prod-1")["schedule"], user.shell("holdfast backup signing-key")

    assert contents(old) == contents(new)
    new.shell(f"holdfast {APPROVE}")

    assert not has_key(cluster)
    assert new.json(f"restore status {run}")["status"]["record"]["status"] == "succeeded"
    assert new.json("cluster apply -f prod-1.yaml")["applied"]["change"] == "unchanged"
    assert len(new.verified_backups()) >= 3, "the first backup, the emergency backups and the one after the restore"
    for each in new.verified_backups():
        new.shell(f"holdfast backup verify prod-1 {each}")


@pytest.mark.exhaustive
def test_an_encrypted_copy_of_the_last_release_is_continued(cluster: KubeadmCluster, tmp_path: Path) -> None:
    source = last_release(tmp_path / "release").folder / "layers/holdfast/src"
    old, new = (FolderUser(tmp_path / "user", cluster.nodes, source=each) for each in (source, None))
    old.register()
    old.shell(f"holdfast backup run prod-1 && holdfast copy {tmp_path}/copy")
    (held,) = old.verified_backups()
    old.shell(f"holdfast backup hold prod-1 {held} --reason update")
    snapshot = set((tmp_path / "copy").rglob("snapshot.db.*"))

    new.shell("holdfast backup run prod-1 && holdfast copy --verify")

    assert snapshot < set((tmp_path / "copy").rglob("snapshot.db.*")), "the old backup is not sent again"
    heir = FolderUser(new.folder, cluster.nodes, tmp_path / "recovered")
    heir.shell(f"holdfast recover --from {tmp_path}/copy --recovery-key holdfast-recovery-key.txt --yes")
    backups = heir.json("backup list prod-1")["backups"]
    assert [backup["backup_id"] for backup in backups if backup["held"]] == [held]
    assert heir.verified_backups() == new.verified_backups()
    for backup in heir.verified_backups():
        heir.shell(f"holdfast backup verify prod-1 {backup}")


@pytest.mark.exhaustive
def test_a_restore_after_a_power_cut_has_emptied_files_everywhere(cluster: KubeadmCluster, tmp_path: Path) -> None:
    """It has hit the folder's signing key, a secrets bundle, and the member's write-ahead log."""
    user = backed_up(cluster, tmp_path)
    user.shell("holdfast backup signing-key >public-key.pem")
    user.shell("truncate -s 0 data/signing-key.pem data/secrets/prod-1/*/n1/bundle.tar")
    kill = "systemctl stop kubelet; read -r pid _ </run/containers/etcd; kill -KILL $pid"
    cluster.nodes[0].run("sh", "-c", f"{kill}; truncate -s 0 /var/lib/etcd/member/wal/*.wal; systemctl start kubelet")

    page = (DOCS / "how-to/without-aws.md").read_text()
    user.shell("\n".join(commands_in(page.partition("If `signing-key.pem` is lost")[2])))

    wait_for(
        lambda: user.json("member status prod-1")["members"]["verdict"]["cause"] == "data_damaged", "the cause", 60
    )
    assert "bundle_missing" in user.shell("! holdfast restore run prod-1 latest --mode full 2>&1")
    user.shell(f"holdfast restore run prod-1 latest && holdfast {APPROVE}")
    assert user.json("restore status latest")["status"]["record"]["status"] == "succeeded"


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
        code = user.interrupt("backup run prod-1", partial(has_entered, user, state), signal.SIGKILL)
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


def test_continuous_backup_is_on_but_costs_nothing_until_a_scheduler_keeps_running(
    cluster: KubeadmCluster, tmp_path: Path
) -> None:
    user = backed_up(cluster, tmp_path)
    assert "\ncontinuous: true\n" in (user.folder / "prod-1.yaml").read_text()
    assert "\n  holdfast scheduler\n" in user.shell("holdfast cluster apply -f prod-1.yaml")
    user.shell("holdfast scheduler --once && holdfast scheduler --once")
    assert "continuous backup is idle" in user.shell("holdfast status")
    assert len(user.json("run list prod-1")["runs"]) == 1

    with user.start("scheduler") as scheduler:
        try:
            wait_for(lambda: user.json("timeline prod-1").get("ranges"), "the log's first backup", 200)
            wait_for(lambda: "succeeded" in (user.folder / "output").read_text(), "its comparison", 100)
            assert "holdfast scheduler" not in user.shell("holdfast cluster apply -f prod-1.yaml")
        finally:
            scheduler.kill()
    cluster.writer().put(b"/registry/configmaps/default/precious", b"{}")
    cluster.writer().delete_prefix(b"/registry/configmaps/default/precious")
    shown = user.shell("holdfast timeline prod-1")  # which captures in its own process
    assert ("precious" in shown, "unknown" in shown) == (True, False)
    cluster.writer().put(KEY.encode(), b"{}")
    user.shell("holdfast backup run prod-1 --wait")
    assert user.json("status")["clusters"][0]["log"]["proof"] == "proved"  # by a capture in the backup's own process

    user.follow_clock(clock := ShiftedClock(tmp_path / "clock"))
    clock.move(timedelta(minutes=10))
    assert "not proved" not in user.shell("holdfast backup run prod-1 --wait 2>&1")
    clock.move(timedelta(hours=2))
    status = user.shell("! holdfast status")
    assert ("scheduler_stopped" in status, "holdfast scheduler" in status, "not proved" in status) == (
        True,
        True,
        False,
    )


@pytest.mark.exhaustive
def test_backups_that_are_started_together_take_turns(cluster: KubeadmCluster, tmp_path: Path) -> None:
    user = backed_up(cluster, tmp_path)
    user.shell("seq 3 | xargs -P 3 -I N holdfast backup run prod-1 --wait")
    assert sum(run["status"] == "succeeded" for run in user.json("run list prod-1")["runs"]) == 4


@pytest.mark.exhaustive
def test_the_scheduler_captures_beside_other_commands(cluster: KubeadmCluster, tmp_path: Path) -> None:
    user = backed_up(cluster, tmp_path)
    user.shell("sed -i 's/^continuous: true/continuous: 10s/' prod-1.yaml && holdfast cluster apply -f prod-1.yaml")

    def newest_point() -> int:
        return max(
            (each["last_revision"] for each in user.json("timeline prod-1 --limit 0").get("ranges", ())), default=0
        )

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


@pytest.mark.exhaustive
@pytest.mark.skipif(bool(why_no_minio()), reason=why_no_minio())
def test_the_page_for_when_aws_is_down_leads_to_a_restore(cluster: KubeadmCluster, tmp_path: Path) -> None:
    old, user = backed_up(cluster, tmp_path), FolderUser(tmp_path / "new", cluster.nodes)
    cluster.writer().put(KEY.encode(), b"{}")
    section = (DOCS / "how-to/recover.md").read_text().partition("## AWS is down")[2].partition("\n## ")[0]
    export, *recover = re.findall(r"^    (.*)$", section, re.MULTILINE)
    with minio_site(tmp_path / "minio") as store:
        keys, s3 = json.loads(store.keys), store.client()
        for side in ("snapshots", "secrets"):
            s3.create_bucket(Bucket=f"old-{side}")
            for path in filter(Path.is_file, (old.data / side).rglob("*")):
                s3.put_object(Bucket=f"old-{side}", Key=str(path.relative_to(old.data / side)), Body=path.read_bytes())
        public_key = old.shell("holdfast backup signing-key")  # a stack stores it beside the backups
        s3.put_object(Bucket="old-snapshots", Key=f"{keys_prefix('prod-1')}old.pem", Body=public_key)
        (user.folder / ".aws").mkdir()
        (user.folder / ".aws/config").write_text(
            f"[profile copies]\naws_access_key_id = {keys['access_key']}\n"
            f"aws_secret_access_key = {keys['secret_key']}\nca_bundle = {store.ca_file}\n"
        )
        command = "\n".join(recover).replace("https://s3.example.com", store.url)
        user.shell(f"{export}; {re.sub('OLD-[A-Z]+', lambda word: word[0].lower(), command)} --yes")
    for line in ("holdfast cluster init prod-1 -F config --ssh n1", RESTORE, f"holdfast {APPROVE}"):
        user.shell(f"{export}; {line}")
    assert not has_key(cluster)


@pytest.mark.exhaustive
def test_objects_are_backed_up_and_restored_through_a_real_api_server(tmp_path: Path) -> None:
    with control_plane(tmp_path / "plane", controllers=("serviceaccount-token",)) as plane:
        plane.kubectl("create", "configmap", "settings", "--from-literal=colour=green")
        user, kubeconfig = FolderUser(tmp_path / "user", ()), plane.folder / "kubeconfig"
        user.shell(f"holdfast cluster init prod-1 --kubeconfig {kubeconfig} && holdfast cluster apply -f prod-1.yaml")
        user.shell("holdfast backup run prod-1")
        plane.kubectl("delete", "configmap", "settings")
        user.shell(f"holdfast credentials kubeconfig prod-1 --admin {kubeconfig}")
        user.shell(f"holdfast object restore prod-1 latest configmap/settings -n default && holdfast {APPROVE}")
        assert plane.kubectl("get", "configmap", "settings", "-o=jsonpath={.data.colour}") == "green"
