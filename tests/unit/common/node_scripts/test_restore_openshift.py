"""Restore steps on an OpenShift host, before and during the vendor's scripts.

Nothing counts as stopped while it may still run, no old data is lost, and every wait has a deadline.
"""

import hashlib
import json
import os
import signal
from dataclasses import replace
from pathlib import Path

import pytest

from builders.openshift_restore_host import BUNDLE, COMPONENTS, NAME, RUN, SNAPSHOT, OpenShiftNode, archive
from builders.waiting import wait_for


@pytest.fixture(params=["dash", "busybox"])
def host(request: pytest.FixtureRequest, tmp_path: Path) -> OpenShiftNode:
    return OpenShiftNode(tmp_path / "host", request.param)


def file_names(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir()) if folder.is_dir() else []


def test_stray_files_are_ignored_on_a_host_that_is_not_restored(host: OpenShiftNode) -> None:
    (host.data / "member-removed-archive-1").mkdir()
    assert host.run("check_host").code == "openshift_data_stray"
    assert host.run_ok("check_host", scripts="", data_dir="") == {"containers": 1}


def test_ready_host_passes_the_check_unchanged(host: OpenShiftNode) -> None:
    for name in ("revision.json", "etcd_perf.1"):
        (host.data / name).write_text("{}")
    assert host.run_ok("check_host") == {"containers": 1}
    host.data.rename(host.folder / "elsewhere")
    assert host.run_ok("check_host", scripts="") == {"containers": 1}
    assert not host.keep.exists()


@pytest.mark.parametrize("name", ["lost+found", "snapshot.db", ".hidden"])
def test_a_stray_data_file_is_found_before_anything_stops(host: OpenShiftNode, name: str) -> None:
    (host.data / name).write_text("")
    result = host.run("check_host")
    assert result.code == "openshift_data_stray"
    assert name in result.report["message"]


def test_directory_named_like_a_removable_file_is_stray(host: OpenShiftNode) -> None:
    (host.data / "etcd_perf1").mkdir()
    assert "etcd_perf1" in host.run("check_host").report["message"]


def test_short_lived_file_is_not_stray(host: OpenShiftNode) -> None:
    (host.data / "revision.json.tmp").touch()
    host.stubs = {"sleep": f"rm {host.data}/revision.json.tmp"}
    assert host.run_ok("check_host") == {"containers": 1}


def test_stray_files_are_allowed_if_the_vendor_script_moves_them(host: OpenShiftNode) -> None:
    tools = host.folder / "resources/etcd-certs/configmaps/etcd-scripts/etcd-common-tools"
    tools.parent.mkdir(parents=True)
    tools.write_text("function backup_remaining_etcd_data_dir_contents() {\n")
    (host.data / "lost+found").mkdir()
    assert host.run("check_host").code == "openshift_data_stray"
    assert host.run_ok("check_host", resources=str(host.folder / "resources")) == {"containers": 1}


@pytest.mark.parametrize("indent", [None, 2])
def test_workload_with_a_container_named_etcd_is_found_before_anything_stops(
    host: OpenShiftNode, indent: int | None
) -> None:
    def list_etcd_in(*namespaces: str) -> None:
        labels = [{"io.kubernetes.pod.name": "etcd-0", "io.kubernetes.pod.namespace": name} for name in namespaces]
        listed = {"containers": [{"labels": each} for each in labels]}
        (host.folder / "listed.etcd").write_text(json.dumps(listed, indent=indent))

    list_etcd_in("openshift-etcd")
    host.run_ok("check_host")

    list_etcd_in("openshift-etcd", "databases")
    result = host.run("check_host")
    assert result.code == "openshift_workload_in_the_way"
    assert "the pod databases/etcd-0 has a container named etcd" in result.report["message"]
    host.run_ok("check_host", scripts="", components="")


def test_host_check_requires_the_script_the_runtime_and_root(host: OpenShiftNode) -> None:
    assert (
        host.run("check_host", scripts="cluster-restore.sh cluster-restore-tnf.sh").code == "openshift_script_missing"
    )
    (host.folder / "silent").touch()
    assert host.run("check_host").code == "restore_runtime_silent"
    host.stubs = {"id": "echo 1000"}
    assert host.run("check_host").code == "node_not_root"


@pytest.mark.parametrize("script", ["cluster-restore.sh", "disable-etcd.sh"])
@pytest.mark.parametrize(
    "line", ["if ! pcs resource disable etcd; then exit 1; fi", "/usr/sbin/pcs resource disable etcd"]
)
def test_pacemaker_scripts_are_never_run(host: OpenShiftNode, script: str, line: str) -> None:
    """Pacemaker's scripts have the usual names, so they are detected by content, even if an older plan runs them."""
    host.write_script(script, line)
    assert host.run("check_host").code == "topology_unsupported"
    assert host.run("disable_etcd").code == "topology_unsupported"
    assert host.run("quorum_restore").code == "topology_unsupported"
    assert host.manifest().exists()


def test_pacemaker_host_is_also_detected_by_its_corosync_file(host: OpenShiftNode) -> None:
    """OpenShift 4.20 and 4.21 have the ordinary scripts on such hosts."""
    (host.folder / "corosync.conf").touch()
    assert host.run("check_host", corosync=str(host.folder / "corosync.conf")).code == "topology_unsupported"


def test_static_pods_are_stopped_and_restarted(host: OpenShiftNode) -> None:
    text = host.manifest().read_text()
    assert host.run_ok("stop_pod") == {"stopped": ["etcd"]}
    assert (file_names(host.aside), host.aside.stat().st_mode & 0o777) == (["etcd-pod.yaml"], 0o700)
    both = "kube-controller-manager kube-scheduler"
    assert host.run_ok("stop_pod", components=both) == {"stopped": both.split()}
    assert file_names(host.folder / "manifests") == ["kube-apiserver-pod.yaml"]
    assert host.run_ok("put_pod_back", components=both) == {"back": both.split(), "down": []}
    assert host.run_ok("put_pod_back") == {"back": ["etcd"], "down": []}
    assert (host.manifest().read_text(), host.aside.exists()) == (text, False)


def test_stopping_is_idempotent_and_a_missing_pod_counts_as_stopped(host: OpenShiftNode) -> None:
    assert host.run_ok("stop_pod") == host.run_ok("stop_pod")
    (host.aside / "etcd-pod.yaml").unlink()
    assert host.run_ok("stop_pod") == {"stopped": ["etcd"]}
    assert host.run_ok("put_pod_back") == {"back": ["etcd"], "down": ["etcd"]}


@pytest.mark.parametrize("container", ["etcd", "etcdctl", "etcd-metrics", "etcd-readyz", "etcd-rev"])
def test_etcd_counts_as_stopped_only_if_none_of_its_containers_runs(host: OpenShiftNode, container: str) -> None:
    (host.folder / "stuck" / container).touch()
    result = host.run("stop_pod")
    assert result.code == "restore_pod_still_runs"
    assert container in result.report["message"]


def test_pod_between_container_restarts_does_not_count_as_stopped(host: OpenShiftNode) -> None:
    (host.folder / "sandboxes").write_text("fedcba987654\n")
    result = host.run("stop_pod")
    assert result.code == "restore_pod_still_runs"
    assert f"the pod etcd-{NAME}" in result.report["message"]


def test_unresponsive_runtime_blocks_the_move_and_does_not_count_as_stopped(host: OpenShiftNode) -> None:
    (host.folder / "silent").touch()
    assert host.run("stop_pod").code == "restore_runtime_silent"
    assert host.manifest().exists()
    (host.folder / "silent").unlink()
    host.stubs = {"crictl": f'[ "$*" = "ps -q" ] || [ -e {host.manifest()} ]'}
    assert host.run("stop_pod").code == "restore_pod_still_runs"


def test_two_conflicting_manifests_are_an_error(host: OpenShiftNode) -> None:
    host.run_ok("stop_pod")
    host.manifest().write_text("kind: Pod # another one\n")
    assert host.run("put_pod_back").code == "restore_manifest_twice"
    assert host.run("stop_pod").code == "restore_manifest_twice"


def test_entire_data_directory_is_moved_aside_and_back(host: OpenShiftNode) -> None:
    (host.data / "revision.json").write_text("{}")
    kept = host.keep / "etcd"
    assert host.run_ok("put_data_aside") == {"kept": str(kept)}
    assert (file_names(host.data), file_names(kept)) == ([], ["member", "revision.json"])
    assert host.run_ok("put_data_aside") == {"kept": str(kept)}
    host.run_ok("put_data_back")
    assert (host.data / "member/snap/db").read_text() == "old"
    assert (file_names(host.data), host.keep.exists()) == (["member", "revision.json"], False)
    host.run_ok("put_data_back")
    assert (host.data / "member/snap/db").read_text() == "old"


def test_data_in_use_is_not_moved_and_new_data_is_not_mixed_with_old(host: OpenShiftNode) -> None:
    host.stubs = {"flock": "exit 1"}
    assert host.run("put_data_aside").code == "restore_etcd_still_runs"
    host.stubs = {"flock": "exit 0"}
    host.run_ok("put_data_aside")
    (host.data / "member/snap").mkdir(parents=True)
    assert host.run("put_data_aside").code == "restore_data_in_the_way"
    assert host.run("put_data_back").code == "restore_data_in_the_way"
    assert (host.keep / "etcd/member/snap/db").read_text() == "old"


def test_interrupted_rollback_is_finished(host: OpenShiftNode) -> None:
    (host.data / "revision.json").write_text("{}")
    host.run_ok("put_data_aside")
    (host.keep / "etcd/revision.json").rename(host.data / "revision.json")
    host.run_ok("put_data_back")
    assert file_names(host.data) == ["member", "revision.json"]


_DISABLE_SCRIPT = "mkdir -p {stopped}; mv {manifest} {stopped}/ && echo 'waiting for container etcd to stop'"


def test_etcd_is_disabled_by_the_vendor_script_and_enabled_by_moving_its_manifest_back(host: OpenShiftNode) -> None:
    host.write_script("disable-etcd.sh", _DISABLE_SCRIPT.format(stopped=host.stopped_dir, manifest=host.manifest()))
    assert host.run_ok("disable_etcd") == {"stopped": ["etcd"]}
    host.write_script("disable-etcd.sh", "echo a second time; exit 1")
    assert host.run_ok("disable_etcd") == {"stopped": ["etcd"]}
    assert host.run_ok("enable_etcd") == {"back": ["etcd"], "down": []}
    assert host.run_ok("enable_etcd") == {"back": ["etcd"], "down": []}
    assert host.manifest().exists()


def test_previously_stopped_manifest_is_not_overwritten(host: OpenShiftNode) -> None:
    host.stopped_dir.mkdir()
    (host.stopped_dir / "etcd-pod.yaml").write_text("kind: Pod # of an earlier time\n")
    host.write_script("disable-etcd.sh", _DISABLE_SCRIPT.format(stopped=host.stopped_dir, manifest=host.manifest()))
    host.run_ok("disable_etcd")
    assert (host.keep / "etcd-pod.yaml.1").read_text().endswith("earlier time\n")
    assert (host.stopped_dir / "etcd-pod.yaml").read_text() == "kind: Pod # etcd\n"


def test_script_that_succeeds_without_stopping_etcd_is_detected(host: OpenShiftNode) -> None:
    assert host.run("disable_etcd").code == "restore_pod_still_runs"


def test_hanging_vendor_script_is_killed_and_running_containers_are_reported(
    host: OpenShiftNode,
) -> None:
    host.write_script("disable-etcd.sh", "echo 'waiting for container etcd-metrics to stop'; sleep 60")
    (host.folder / "stuck/etcd-metrics").touch()
    result = host.run("disable_etcd", limit_s="1")
    assert result.code == "openshift_script_hangs"
    assert "etcd-metrics" in result.report["message"]
    assert "waiting for container" in result.report["message"]


def test_backup_directory_of_an_earlier_restore_is_moved_aside_and_back(host: OpenShiftNode) -> None:
    assert host.run_ok("save_old") == {"kept": ""}
    assert host.run_ok("put_old_back") == {"kept": ""}
    (host.backup_dir / "member").mkdir(parents=True)
    (host.backup_dir / "member/db").write_text("of an earlier restore")
    assert host.run_ok("save_old") == {"kept": str(host.keep / "etcd-backup.1")}
    assert host.run_ok("save_old") == {"kept": ""}
    assert host.run_ok("put_old_back") == {"kept": str(host.backup_dir)}
    assert ((host.backup_dir / "member/db").read_text(), host.keep.exists()) == ("of an earlier restore", False)


# The relevant parts of cluster-restore.sh: it deletes its previous backup, moves the current data there, and starts a
# restore pod.
_RESTORE_SCRIPT = """
[ "$(ls $1 | tr '\\n' ' ')" = "{snapshot} {bundle} " ] || exit 9
mkdir -p {parked}
if [ -d {parked}/member ]; then echo "removing previous backup {parked}/member"; rm -rf {parked}/member; fi
mv {data}/member {parked}/
mkdir -p {data}/member/snap; echo restored >{data}/member/snap/db
echo kind: Pod >{manifest}
echo "proxy: ${{HTTPS_PROXY:-none}}, skip: ${{ETCD_RESTORE_SKIP_MOVE_CP_STATIC_PODS:-no}}"
echo "starting restore-etcd static pod"
"""


def add_restore_script(host: OpenShiftNode, then: str = "") -> None:
    text = _RESTORE_SCRIPT.format(
        snapshot=SNAPSHOT, bundle=BUNDLE, parked=host.backup_dir, data=host.data, manifest=host.manifest()
    )
    host.write_script("cluster-restore.sh", text + then)


def test_vendor_restore_runs_once_and_its_output_is_kept(host: OpenShiftNode) -> None:
    """Output is kept up to the success line. Since 4.22, advice for the operator follows that line."""
    add_restore_script(host, "for each in 1 2 3 4 5 6 7 8 9 10 11 12 13; do echo 'oc patch etcd cluster'; done")
    pair = host.stage_backup()
    report = host.run_ok("cluster_restore", **pair)
    assert report["kept"] == str(host.backup_dir / "member")
    assert report["words"][-1] == "starting restore-etcd static pod"
    assert (host.backup_dir / "member/snap/db").read_text() == "old"
    host.write_script("cluster-restore.sh", "echo again; exit 1")
    assert host.run_ok("cluster_restore", **pair) == report


def test_old_data_survives_a_second_run_of_the_script(host: OpenShiftNode) -> None:
    """The first run moved the old data aside and then failed. A second run of the script would delete that data."""
    add_restore_script(host, "exit 3")
    pair = host.stage_backup()
    assert host.run("cluster_restore", **pair).code == "openshift_script_failed"
    add_restore_script(host)
    host.run_ok("cluster_restore", **pair)
    assert (host.keep / "etcd-backup.1/member/snap/db").read_text() == "old"
    assert (host.backup_dir / "member/snap/db").read_text() == "restored\n"


def test_killed_restore_runs_again_without_losing_data(host: OpenShiftNode) -> None:
    add_restore_script(host, "sleep 60")
    pair = host.stage_backup()
    with host.program("cluster_restore", limit_s="60", **pair).start() as process:
        wait_for(
            lambda: (host.backup_dir / "member/snap/db").exists() and host.manifest().read_text() == "kind: Pod\n",
            "the script to move the old data",
        )
        os.killpg(process.pid, signal.SIGKILL)
        process.communicate(timeout=20)
    add_restore_script(host)
    host.run_ok("cluster_restore", **pair)
    assert (host.keep / "etcd-backup.1/member/snap/db").read_text() == "old"


def test_a_hanging_restore_is_killed_at_its_deadline(host: OpenShiftNode) -> None:
    host.write_script("cluster-restore.sh", "echo 'Waiting for container kube-scheduler to stop'; sleep 60")
    result = host.run("cluster_restore", limit_s="1", **host.stage_backup())
    assert result.code == "openshift_script_hangs"
    assert "kube-scheduler" in result.report["message"]


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (
            "echo folder /var/lib/etcd is not empty, please review and remove all files in it; exit 1",
            "openshift_data_stray",
        ),
        ("echo mv: cannot move: No space left on device; exit 1", "restore_disk_full"),
        ("echo required dependencies not found; exit 1", "openshift_script_failed"),
        ("echo \"cp: cannot stat '/bin/etcdctl': No such file or directory\"; exit 1", "openshift_no_etcdctl"),
        ("echo done", "openshift_script_failed"),
    ],
    ids=["stray", "disk", "other", "no image", "no success message"],
)
def test_each_vendor_restore_failure_has_its_own_code(host: OpenShiftNode, text: str, code: str) -> None:
    host.write_script("cluster-restore.sh", text)
    assert host.run("cluster_restore", **host.stage_backup()).code == code


def test_the_script_gets_exactly_one_pair(host: OpenShiftNode) -> None:
    """The script picks the last snapshot and the last archive by name, even if they do not belong together."""
    add_restore_script(host)
    pair = host.stage_backup()
    (host.stage / "snapshot_2027-01-01_000000.db").write_text("another one")
    assert host.run("cluster_restore", **pair).code == "openshift_pair_ambiguous"
    (host.stage / "snapshot_2027-01-01_000000.db").unlink()
    (host.stage / SNAPSHOT).write_bytes(b"something else")
    assert host.run("cluster_restore", **pair).code == "restore_snapshot_differs"
    assert not host.backup_dir.exists()


def test_cluster_proxy_is_exported_and_inherited_variables_do_not_affect_the_script(host: OpenShiftNode) -> None:
    add_restore_script(host)
    host.set_oc_response("proxy", "\nhttp://10.9.9.9:3128\n")
    program = host.program("cluster_restore", **host.stage_backup())
    result = replace(program, environment={"ETCD_RESTORE_SKIP_MOVE_CP_STATIC_PODS": "true"}).run()
    assert "proxy: http://10.9.9.9:3128, skip: no" in result.report["words"]


def test_host_proxy_is_used_if_the_api_is_down(host: OpenShiftNode) -> None:
    add_restore_script(host)
    (host.folder / "proxy.env").write_text("HTTPS_PROXY=http://10.8.8.8:3128\n")
    host.set_oc_response("down", "")
    output = host.run_ok("cluster_restore", **host.stage_backup())["words"]
    assert "proxy: http://10.8.8.8:3128, skip: no" in output


def test_archive_that_lacks_a_component_is_rejected(host: OpenShiftNode) -> None:
    add_restore_script(host)
    pair = host.stage_backup()
    for component in COMPONENTS:
        (host.stage / BUNDLE).write_bytes(archive(without=component))
        assert host.run("cluster_restore", **pair).code == "restore_bundle_differs"


def test_forget_removes_the_pair_and_partial_downloads(host: OpenShiftNode) -> None:
    host.stage_backup()
    (host.folder / "stage.part").mkdir()
    assert host.run_ok("forget") == {"removed": True}
    assert not [name for name in file_names(host.folder) if name.startswith("stage")]
    assert host.run_ok("forget") == {"removed": False}


def test_tidy_archives_moved_manifests_once_new_ones_exist(host: OpenShiftNode) -> None:
    """A manifest left aside would make the next restore think that this one is unfinished."""
    host.stage_backup()
    host.run_ok("stop_pod", components="etcd kube-apiserver")
    host.manifest().write_text("kind: Pod # by the operator\n")
    assert host.run_ok("tidy") == {"removed": True}
    assert (file_names(host.aside), file_names(host.keep / "manifests")) == (
        ["kube-apiserver-pod.yaml"],
        ["etcd-pod.yaml"],
    )
    host.manifest("kube-apiserver").write_text("kind: Pod # by the operator\n")
    assert host.run_ok("tidy") == {"removed": True}
    assert (host.aside.exists(), host.stage.exists()) == (False, False)
    assert host.run_ok("tidy") == {"removed": False}
    assert host.manifest().read_text().endswith("operator\n")


def test_data_is_copied_only_while_unused_and_rollback_removes_the_copy(host: OpenShiftNode) -> None:
    (host.keep / "etcd-copy.part/member").mkdir(parents=True)
    assert host.run_ok("copy_data") == {"kept": str(host.keep / "etcd-copy")}
    assert (host.keep / "etcd-copy/member/snap/db").read_text() == "old"
    (host.data / "member/snap/db").write_text("changed since")
    host.run_ok("copy_data")
    assert (host.keep / "etcd-copy/member/snap/db").read_text() == "old"
    assert host.run_ok("forget_copy") == {"removed": True}
    host.stubs = {"flock": "exit 1"}
    assert host.run("copy_data").code == "restore_etcd_still_runs"


def test_copy_is_kept_if_the_original_data_is_gone(host: OpenShiftNode) -> None:
    host.run_ok("copy_data")
    host.data.rename(host.folder / "gone")
    assert host.run_ok("forget_copy") == {"removed": False}
    assert (host.keep / "etcd-copy/member/snap/db").read_text() == "old"


def test_quorum_restore_puts_back_the_manifest_that_the_vendor_script_moves(host: OpenShiftNode) -> None:
    host.run_ok("stop_pod")
    moves = f"mv {host.manifest()} {host.folder}/moved && echo kind: Pod >{host.manifest()}"
    host.write_script("quorum-restore.sh", f"{moves}; echo starting restore-etcd static pod")
    report = host.run_ok("quorum_restore")
    assert report["words"] == ["starting restore-etcd static pod"]
    assert ((host.folder / "moved").read_text(), host.aside.exists()) == ("kind: Pod # etcd\n", False)
    host.write_script("quorum-restore.sh", "exit 1")
    assert host.run_ok("quorum_restore") == report


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("exit 1", "openshift_script_failed"),
        ("echo done", "openshift_script_failed"),
        ("sleep 60", "openshift_script_hangs"),
    ],
)
def test_failed_quorum_restore_reports_the_cause(host: OpenShiftNode, text: str, code: str) -> None:
    host.write_script("quorum-restore.sh", text)
    assert host.run("quorum_restore", limit_s="1").code == code


def test_old_data_is_kept_in_a_private_directory_named_after_the_run(host: OpenShiftNode) -> None:
    host.run_ok("put_data_aside")
    assert (host.keep.name, host.keep.stat().st_mode & 0o777) == (RUN, 0o700)
    assert (
        hashlib.sha256(b"old").hexdigest()
        == hashlib.sha256((host.keep / "etcd/member/snap/db").read_bytes()).hexdigest()
    )
