"""Rebuilding etcd's data from a snapshot and swapping it in, with real tools, kills and various disk layouts.

Whatever happens, the old data is either in its original place or in `old`.
"""

import os
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from builders.capabilities import require_chown, require_mount_namespace
from builders.real_etcd import RealEtcd, running_etcd
from builders.restore_node import TOKEN, RestoreNode, hold_flock, sha256_of, snapshot_of
from builders.waiting import wait_for
from holdfast.runtime.workstation.etcd_binaries import etcd_binary, etcd_version

TOOLS = etcd_binary("etcdctl").parent
MOUNT = shutil.which("mount")


@pytest.fixture(scope="module")
def snapshot(etcd: RealEtcd, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return snapshot_of(etcd, tmp_path_factory.mktemp("snapshot") / "snapshot.db")


@pytest.fixture(params=["dash", "busybox"])
def node(request: pytest.FixtureRequest, tmp_path: Path) -> RestoreNode:
    node = RestoreNode(tmp_path / "node", request.param)
    node.write_data()
    return node


@pytest.fixture
def dash(tmp_path: Path) -> RestoreNode:
    """A node for tests that do not depend on the shell."""
    node = RestoreNode(tmp_path / "node", "dash")
    node.write_data()
    return node


def holds_old_data(node: RestoreNode, directory: Path) -> bool:
    return (directory / "member/snap/db").read_text() == "old"


def test_the_restored_member_has_every_key_and_the_old_data_are_kept(
    node: RestoreNode, snapshot: Path, etcd: RealEtcd
) -> None:
    (node.data / "member").chmod(0o750)
    values = node.stage_snapshot(snapshot)
    report = node.run_ok("rebuild", **values, initial_cluster="n1=http://127.0.0.1:2380,n2=http://127.0.0.1:2390")
    assert len(report["members"]) == 2
    assert report["members"] == sorted(report["members"])
    current_owner = f"{os.getuid()}:{os.getgid()}"
    assert (report["tool"], report["bumped"], report["owner"], report["mode"]) == (
        f"etcdutl {etcd_version()}",
        0,
        current_owner,
        "750",
    )
    assert holds_old_data(node, node.data)
    assert node.run_ok("rebuild", **values)["members"] != report["members"]
    assert node.run_ok("swap") == {"kept": f"{node.keep}/old/member"}
    assert holds_old_data(node, node.keep / "old")
    assert (node.data / "member").stat().st_mode & 0o777 == 0o750
    with running_etcd(node.data, "--name=n1", "--initial-cluster=n1=http://127.0.0.1:2380") as restored:
        assert restored.live_keys() == etcd.live_keys()
        assert restored.hash_kv() == etcd.hash_kv()


def test_rebuild_and_swap_are_idempotent(node: RestoreNode, snapshot: Path) -> None:
    values = node.stage_snapshot(snapshot)
    first = node.run_ok("rebuild", **values)
    inode = (node.keep / "new/member").stat().st_ino
    assert node.run_ok("rebuild", **values) == first
    assert (node.keep / "new/member").stat().st_ino == inode
    kept = node.run_ok("swap")
    assert node.run_ok("swap") == kept
    assert node.run_ok("rebuild", **values) == first
    assert (node.data / "member").stat().st_ino == inode
    assert holds_old_data(node, node.keep / "old")


def test_member_ids_match_across_nodes_and_depend_on_the_token(
    dash: RestoreNode, tmp_path: Path, snapshot: Path
) -> None:
    other = RestoreNode(tmp_path / "other", "busybox")
    other.write_data()
    cluster = {"initial_cluster": "n1=http://127.0.0.1:2380,n2=http://127.0.0.1:2390"}
    first = dash.run_ok("rebuild", **dash.stage_snapshot(snapshot), **cluster)
    second = other.run_ok(
        "rebuild", **other.stage_snapshot(snapshot), **cluster, name="n2", peer_urls="http://127.0.0.1:2390"
    )
    assert first["members"] == second["members"]
    third = other.run_ok("rebuild", **other.stage_snapshot(snapshot), **cluster, token=f"{TOKEN}x")
    assert not {*third["members"]} & {*first["members"]}


def test_an_image_without_etcdutl_restores_with_etcdctl(node: RestoreNode, snapshot: Path) -> None:
    (node.folder / "image").write_text("etcd etcdctl")
    assert node.run_ok("rebuild", **node.stage_snapshot(snapshot))["tool"] == f"etcdctl {etcd_version()}"
    assert not (node.folder / "image-dir").exists()


def test_image_left_mounted_by_a_killed_run_is_mounted_again(dash: RestoreNode, snapshot: Path) -> None:
    (dash.folder / "image-dir/usr").mkdir(parents=True)
    dash.run_ok("rebuild", **dash.stage_snapshot(snapshot))


def test_image_is_unmounted_with_the_snapshotter_that_mounted_it(node: RestoreNode) -> None:
    (node.folder / "image-dir").mkdir()
    plugins = "io.containerd.snapshotter.v1 stargz linux/amd64 ok"
    unmount_case = f'*"images unmount"*) echo "$*" >>{node.folder}/closed ;;'
    node.stubs = {"ctr": f'case "$*" in "plugins list") echo "{plugins}" ;; {unmount_case} esac'}
    node.run_ok("forget_new")
    assert (node.folder / "closed").read_text().splitlines() == [
        f"-n k8s.io images unmount --rm {options}{node.folder}/image-dir" for options in ("", "--snapshotter stargz ")
    ]


def test_docker_provides_the_image_if_containerd_is_missing(dash: RestoreNode, snapshot: Path) -> None:
    copied = "".join(f"ln -s {TOOLS}/{name} $3/{name}; " for name in ("etcdctl", "etcdutl"))
    docker = f"""case "$1" in image | rm) ;; create) echo c0ffee ;;
cp) [ "$2" = c0ffee:/usr/local/bin ] && mkdir "$3" && {copied} ;; *) exit 1 ;; esac"""
    dash.without, dash.stubs = ("ctr",), {"docker": docker}
    assert dash.run_ok("rebuild", **dash.stage_snapshot(snapshot))["tool"] == f"etcdutl {etcd_version()}"


def test_host_tool_is_used_if_etcd_runs_on_the_host(node: RestoreNode, snapshot: Path) -> None:
    node.stubs = {"etcdctl": f'exec {TOOLS}/etcdctl "$@"', "ctr": "exit 9"}
    environment = {"how": "host", "etcd_image": ""}
    assert node.run_ok("rebuild", **node.stage_snapshot(snapshot), **environment)["tool"] == f"etcdctl {etcd_version()}"


def test_missing_restore_tool_is_reported(node: RestoreNode, snapshot: Path) -> None:
    """etcdctl 3.6 has no `snapshot restore` and prints the help of `snapshot` instead."""
    node.stubs = {"etcdctl": "echo 'Usage: etcdctl snapshot <subcommand>'"}
    result = node.run("rebuild", **node.stage_snapshot(snapshot), etcd_image="k8s.gcr.io/etcd:9")
    assert result.code == "restore_tool_missing"
    assert holds_old_data(node, node.data)
    assert not (node.folder / "image-dir").exists()


def test_revision_is_bumped_if_the_tool_supports_it(dash: RestoreNode, snapshot: Path) -> None:
    """The real tool may lack the two flags, so a stub advertises them and strips them before calling it."""
    stub_with_bump = f"""case "$*" in
*--help) echo "--initial-cluster-token --bump-revision" ;;
*--bump-revision\\ 1000000000\\ --mark-compacted)
	while [ "$1" != --bump-revision ]; do set -- "$@" "$1" && shift; done
	shift 3
	exec {TOOLS}/etcdutl "$@" ;;
version) echo "etcdutl version: 3.5.10" ;;
*) exit 1 ;;
esac"""
    dash.stubs = {"etcdutl": stub_with_bump}
    report = dash.run_ok("rebuild", **dash.stage_snapshot(snapshot), how="host", bump="1000000000")
    assert (report["tool"], report["bumped"]) == ("etcdutl 3.5.10", 1_000_000_000)


def test_output_of_an_old_etcdctl_is_parsed(dash: RestoreNode, snapshot: Path) -> None:
    old = """case "$*" in
*--help) echo "--initial-cluster-token" ;;
version) echo "etcdctl version: 3.3.10" ;;
*) mkdir -p "$5/member/snap" "$5/member/wal"
echo "2026-11-20 12:00:00 I | etcdserver/membership: added member 8e9e05c52164694d [http://a:2380] to cluster c" >&2
esac"""
    dash.stubs = {"etcdctl": old}
    report = dash.run_ok("rebuild", **dash.stage_snapshot(snapshot), how="host")
    assert (report["tool"], report["members"]) == ("etcdctl 3.3.10", ["8e9e05c52164694d"])


def damaged(snapshot: Path, damage: str) -> bytes:
    raw = bytearray(snapshot.read_bytes())
    if damage == "flipped bit":
        raw[len(raw) // 2] ^= 1
    elif damage == "missing hash":
        raw = raw[:-32]
    elif damage == "truncated":
        raw = raw[: len(raw) // 2]
    else:
        raw = bytearray()
    return bytes(raw)


@pytest.mark.parametrize("damage", ["flipped bit", "missing hash", "truncated", "empty"])
def test_damaged_snapshot_is_not_restored(node: RestoreNode, snapshot: Path, damage: str) -> None:
    values = node.stage_snapshot(snapshot)
    (node.keep / "snapshot.db").write_bytes(damaged(snapshot, damage))
    assert node.run("rebuild", **values).code == "restore_snapshot_differs"
    assert not (node.keep / "new").exists()


def test_intact_snapshot_of_another_backup_is_not_restored(node: RestoreNode, snapshot: Path) -> None:
    values = node.stage_snapshot(snapshot) | {"sha256": "0" * 64}
    assert node.run("rebuild", **values).code == "restore_snapshot_differs"


def test_missing_snapshot_is_reported(node: RestoreNode, snapshot: Path) -> None:
    values = node.stage_snapshot(snapshot)
    (node.keep / "snapshot.db").unlink()
    assert node.run("rebuild", **values).code == "restore_snapshot_missing"


def test_tool_failure_is_quoted_and_the_old_data_is_untouched(node: RestoreNode, snapshot: Path) -> None:
    result = node.run("rebuild", **node.stage_snapshot(snapshot), initial_cluster="n2=http://127.0.0.1:2390")
    assert result.code == "restore_rebuild_failed"
    assert "n1" in result.report["message"]
    assert holds_old_data(node, node.data)
    assert not (node.keep / "new").exists()


def test_rebuild_does_not_fill_the_disk_of_a_running_member(dash: RestoreNode, snapshot: Path) -> None:
    kib = snapshot.stat().st_size // 1024 + 70_000  # enough for the new data and its WAL, but nothing else
    dash.stubs = {"df": f"echo; echo /dev/vda 1 1 {kib} 1% /"}
    assert dash.run("rebuild", **dash.stage_snapshot(snapshot), how="host").code == "restore_disk_full"
    assert not list(dash.keep.glob("new*"))


def test_disk_filling_up_during_the_rebuild_is_reported(dash: RestoreNode, snapshot: Path) -> None:
    full = """case "$*" in *--help) echo "--initial-cluster-token" ;; version) echo "etcdutl version: 3.5.1" ;;
*) echo "Error: write /x/wal: no space left on device" >&2; exit 1 ;; esac"""
    dash.stubs = {"etcdutl": full}
    assert dash.run("rebuild", **dash.stage_snapshot(snapshot), how="host").code == "restore_disk_full"
    assert dash.run_ok("forget_new") == {"removed": True}
    assert not dash.keep.exists()


def test_killed_rebuild_starts_over(node: RestoreNode, snapshot: Path) -> None:
    values = node.stage_snapshot(snapshot)
    stub = f"""case "$*" in *--help | version) exec {TOOLS}/etcdutl "$@" ;; esac
{TOOLS}/etcdutl "$@" && : >{node.folder}/made && sleep 60"""
    node.stubs = {"etcdutl": stub}
    program = node.program("rebuild", **values, how="host")
    with program.start() as process:
        wait_for((node.folder / "made").exists, "the tool to write the data")
        os.killpg(process.pid, signal.SIGKILL)
        process.communicate(timeout=20)
    assert [path.name for path in node.keep.glob("new*")] != ["new"]
    node.stubs = {}
    node.run_ok("rebuild", **values)
    assert [path.name for path in node.keep.glob("new*")] == ["new"]


@pytest.mark.parametrize("moved", [1, 2])
def test_swap_killed_after_a_rename_is_resumed(node: RestoreNode, snapshot: Path, moved: int) -> None:
    node.run_ok("rebuild", **node.stage_snapshot(snapshot))
    (node.keep / "old").mkdir()
    (node.data / "member").rename(node.keep / "old/member")
    if moved == 2:
        (node.keep / "new/member").rename(node.data / "member")
    assert node.run_ok("swap") == {"kept": f"{node.keep}/old/member"}
    assert holds_old_data(node, node.keep / "old")
    assert not holds_old_bytes(node)


def holds_old_bytes(node: RestoreNode) -> bool:
    return (node.data / "member/snap/db").read_bytes() == b"old"


@pytest.mark.parametrize("gone", ["member", "everything"])
def test_node_that_lost_its_data_gets_the_new_data(node: RestoreNode, snapshot: Path, gone: str) -> None:
    if gone == "everything":
        require_chown()  # a new data directory belongs to root
    shutil.rmtree(node.data / "member" if gone == "member" else node.data)
    node.run_ok("rebuild", **node.stage_snapshot(snapshot))
    assert node.run_ok("swap") == {"kept": ""}
    assert node.run_ok("swap") == {"kept": ""}
    assert (node.data / "member/wal").is_dir()
    assert (node.data / "member").stat().st_mode & 0o777 == 0o700


def test_swap_fails_before_a_rebuild(node: RestoreNode) -> None:
    assert node.run("swap").code == "restore_nothing_rebuilt"
    node.keep.mkdir()
    (node.keep / "new.abc/member").mkdir(parents=True)
    assert node.run("swap").code == "restore_nothing_rebuilt"
    assert holds_old_data(node, node.data)


@pytest.mark.parametrize("script", ["swap", "put_aside"])
@pytest.mark.parametrize("flock", [True, False])
def test_data_that_etcd_has_open_is_not_moved(dash: RestoreNode, snapshot: Path, script: str, flock: bool) -> None:
    dash.run_ok("rebuild", **dash.stage_snapshot(snapshot))
    if flock:
        dash.stubs = {"flock": f'exec {shutil.which("flock")} "$@"'}
    lock_holder = hold_flock(dash.data / "member/snap/db")
    try:
        assert dash.run(script).code == "restore_etcd_still_runs"
        assert holds_old_data(dash, dash.data)
    finally:
        os.killpg(lock_holder.pid, signal.SIGKILL)
        lock_holder.communicate()
    dash.run_ok(script)
    assert holds_old_data(dash, dash.keep / "old")


@pytest.mark.parametrize("script", ["swap", "put_aside"])
def test_data_created_in_the_meantime_is_not_discarded(node: RestoreNode, snapshot: Path, script: str) -> None:
    node.run_ok("rebuild", **node.stage_snapshot(snapshot))
    shutil.copytree(node.data, node.keep / "old")
    assert node.run(script).code == "restore_data_in_the_way"
    assert holds_old_data(node, node.data)
    assert holds_old_data(node, node.keep / "old")


def test_moving_data_aside_is_idempotent(node: RestoreNode) -> None:
    for _ in range(2):
        assert node.run_ok("put_aside") == {"kept": f"{node.keep}/old/member"}
    assert list(node.data.iterdir()) == []
    assert holds_old_data(node, node.keep / "old")


def test_nothing_is_moved_aside_if_there_is_no_data(node: RestoreNode) -> None:
    shutil.rmtree(node.data)
    assert node.run_ok("put_aside") == {"kept": ""}


def test_forget_new_removes_only_new_data_and_downloads(node: RestoreNode, snapshot: Path) -> None:
    node.run_ok("rebuild", **node.stage_snapshot(snapshot))
    for name in ("new.abc", "files", "files.abc"):
        (node.keep / name / "deep").mkdir(parents=True)
    (node.keep / "snapshot.db.object").touch()
    (node.keep / "old").mkdir()
    (node.keep / "etcd.yaml").touch()
    assert node.run_ok("forget_new") == {"removed": True}
    assert sorted(path.name for path in node.keep.iterdir()) == ["etcd.yaml", "old"]
    assert holds_old_data(node, node.data)
    assert node.run_ok("forget_new") == {"removed": False}


def test_forget_new_creates_nothing_if_there_is_nothing_to_remove(node: RestoreNode) -> None:
    assert node.run_ok("forget_new") == {"removed": False}
    assert not node.keep.exists()


@pytest.fixture
def mount_root() -> None:
    require_mount_namespace()


def run_with_mounts(node: RestoreNode, script: str, mounts: str, **values: str) -> subprocess.CompletedProcess[str]:
    """Run the script in a private mount namespace, after the shell commands in `mounts`.

    Afterwards the file `seen` lists the contents of the data directory.
    """
    program = node.program(script, **values)
    text = f'{mounts}\n"$@"; code=$?; cd {node.data} && find . -maxdepth 2 | sort >{node.folder}/seen; exit $code'
    unshare, shell = str(shutil.which("unshare")), str(shutil.which("sh"))
    with program.start(unshare, "-m", shell, "-c", text, "sh") as process:
        stdout, stderr = process.communicate(timeout=60)
    return subprocess.CompletedProcess([], process.returncode, stdout, stderr)


@pytest.mark.usefixtures("mount_root")
@pytest.mark.parametrize(
    "mount", [f"{MOUNT} -t tmpfs data {{0}}", f"{MOUNT} --bind {{0}}.disk {{0}}", "ln -s {0}.disk {0}"]
)
def test_old_data_on_a_separate_file_system_stays_on_it(dash: RestoreNode, mount: str) -> None:
    disk = dash.folder / "etcd.disk"
    if "disk" in mount:
        dash.data.rename(disk)
        if not mount.startswith("ln"):
            dash.data.mkdir()
    text = mount.format(dash.data)
    if "tmpfs" in mount:
        text += f" && mkdir -p {dash.data}/member/snap {dash.data}/member/wal && echo x >{dash.data}/member/snap/db"
    result = run_with_mounts(dash, "put_aside", text)
    assert result.returncode == 0, result
    assert not dash.keep.exists()
    kept = f"./.holdfast-{dash.keep.name.partition('.holdfast-')[2]}"
    assert (dash.folder / "seen").read_text().split() == [".", kept, f"{kept}/old"]


@pytest.mark.usefixtures("mount_root")
@pytest.mark.parametrize("below", ["member", "member/wal"])
def test_mount_below_the_data_directory_is_detected_before_the_rebuild(
    dash: RestoreNode, snapshot: Path, below: str
) -> None:
    mount = f"{MOUNT} -t tmpfs x {dash.data}/{below} && mkdir -p {dash.data}/member/wal"
    result = run_with_mounts(dash, "rebuild", mount, **dash.stage_snapshot(snapshot))
    assert result.returncode == 1
    assert "restore_layout_unsupported" in result.stdout


@pytest.mark.parametrize("script", ["rebuild", "put_aside"])
def test_wal_in_another_location_is_detected(node: RestoreNode, snapshot: Path, script: str) -> None:
    (node.data / "member/wal").rename(node.folder / "wal")
    (node.data / "member/wal").symlink_to(node.folder / "wal")
    values = node.stage_snapshot(snapshot) if script == "rebuild" else {}
    assert node.run(script, **values).code == "restore_layout_unsupported"
    assert holds_old_data(node, node.data)


def test_lost_wal_does_not_block_a_restore(node: RestoreNode, snapshot: Path) -> None:
    (node.data / "member/wal").rmdir()
    node.run_ok("rebuild", **node.stage_snapshot(snapshot))
    node.run_ok("swap")
    assert (node.data / "member/wal").is_dir()
    assert holds_old_data(node, node.keep / "old")


def test_data_without_a_wal_is_moved_aside(node: RestoreNode) -> None:
    (node.data / "member/wal").rmdir()
    assert node.run_ok("put_aside") == {"kept": f"{node.keep}/old/member"}


def test_fixture_snapshot_has_a_valid_hash(snapshot: Path) -> None:
    assert snapshot.read_bytes()[-32:].hex() == sha256_of(snapshot)


def test_new_data_is_owned_by_the_etcd_user_regardless_of_the_old_owner(dash: RestoreNode, snapshot: Path) -> None:
    require_chown()
    values = dash.stage_snapshot(snapshot)
    assert dash.run_ok("rebuild", **values, runs_as="2001:2002")["owner"] == "2001:2002"
    dash.run_ok("swap", runs_as="2001:2002")
    paths = (dash.data, dash.data / "member", dash.data / "member/snap/db")
    assert {(item.stat().st_uid, item.stat().st_gid) for item in paths} == {(2001, 2002)}


def test_data_is_rebuilt_on_the_empty_disk_that_the_symlink_points_to(dash: RestoreNode, snapshot: Path) -> None:
    """GKE on-prem nodes keep etcd's data on a separate data disk."""
    shutil.rmtree(dash.data)
    disk = dash.folder / "disk"
    dash.data.symlink_to(disk / "lib/etcd")
    keep = disk / "lib/etcd" / f".{dash.keep.name.partition('.')[2]}"
    disk.mkdir()
    values = dash.stage_snapshot(snapshot)
    # The first script of a restore creates the directory that the downloads go to.
    assert dash.run("put_aside").exit_code == 0
    (dash.keep / "snapshot.db").rename(keep / "snapshot.db")
    dash.run_ok("rebuild", **values)
    assert dash.run_ok("swap") == {"kept": ""}
    assert dash.data.is_symlink()
    assert (disk / "lib/etcd/member/snap/db").is_file()
