"""Restoring a member whose volume only a pod can reach.

The tests use the real etcd tools and a fake `kubectl` that runs the pod's commands in a local directory. Whatever
happens, the old data is either in its original place or in `old`.
"""

from pathlib import Path

import pytest

from builders.real_etcd import RealEtcd
from builders.restore_node import TOKEN, RestoreNode, sha256_of, snapshot_of
from builders.shell import ScriptResult
from holdfast.runtime.workstation.etcd_binaries import etcd_binary

URL = "http://127.0.0.1:2380"
# A fake kubectl. The file `pods` lists the running pods, and the directory `tools` holds the pod's programs. Commands
# that the fake does not implement are logged to the file `asked`.
_KUBECTL = """folder={folder}
shift 4
case "$1 $2" in
"get pods") cat $folder/pods ;;
"get pod") cat $folder/phase ;;
"get statefulset/kube-etcd") cat $folder/replicas ;;
"exec -i") shift 4 && PATH=$folder/tools:$PATH exec "$@" ;;
*) echo "$*" >>$folder/asked ;;
esac
"""


class PodsNode(RestoreNode):
    @property
    def aside(self) -> Path:
        return self.data / ".holdfast-run"

    def set_state(self, **files: str) -> None:
        for name, text in files.items():
            (self.folder / name).write_text(text)

    def run_script(self, script: str, **changes: str) -> ScriptResult:
        values = {
            "kubeconfig": "/kubeconfig",
            "pod_namespace": "user-1",
            "workloads": "statefulset/kube-etcd=1",
            "pod": "{}",
            "volume": str(self.data),
            "initial_cluster": f"kube-etcd-0={URL}",
        }
        return self.run(f"gke/{script}", {}, **values | changes)

    def logged_commands(self) -> list[str]:
        path = self.folder / "asked"
        return path.read_text().splitlines() if path.exists() else []


@pytest.fixture(scope="module")
def snapshot(etcd: RealEtcd, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return snapshot_of(etcd, tmp_path_factory.mktemp("snapshot") / "snapshot.db")


@pytest.fixture(params=["dash", "busybox"])
def node(request: pytest.FixtureRequest, tmp_path: Path) -> PodsNode:
    pods_node = PodsNode(tmp_path / "node", request.param)
    pods_node.stubs = {"kubectl": _KUBECTL.format(folder=pods_node.folder)}
    pods_node.write_data()
    (pods_node.data / "member").chmod(0o750)
    pods_node.set_state(phase="Running ", replicas="1", pods="")
    (pods_node.folder / "tools").mkdir()
    for tool in ("etcdctl", "etcdutl"):
        (pods_node.folder / "tools" / tool).symlink_to(etcd_binary(tool))
    return pods_node


def holds_old_data(directory: Path) -> bool:
    return (directory / "member/snap/db").read_text() == "old"


def test_new_member_keeps_the_old_mode_and_steps_are_idempotent(node: PodsNode, snapshot: Path) -> None:
    values = node.stage_snapshot(snapshot)
    result = node.run_script("rebuild_members", **values)
    assert (result.exit_code, result.report["mode"], len(result.report["members"])) == (0, "750", 1), result
    assert holds_old_data(node.data)
    assert not (node.aside / "snapshot.db").exists()
    inode = (node.aside / "new/member").stat().st_ino
    assert node.run_script("rebuild_members", **values).report == result.report
    for _ in range(2):
        assert node.run_script("swap_members").report == {"kept": f"{node.aside}/old/member"}
        assert (holds_old_data(node.aside / "old"), (node.data / "member").stat().st_ino) == (True, inode)
    assert (node.data / "member").stat().st_mode & 0o777 == 0o750


def test_failed_rebuild_leaves_the_old_data_untouched(node: PodsNode, snapshot: Path) -> None:
    (node.folder / "tools/etcdutl").unlink()
    (node.folder / "tools/etcdutl").write_text(
        "#!/bin/sh\necho initial-cluster-token\necho Error: no space left\nexit 1\n"
    )
    (node.folder / "tools/etcdutl").chmod(0o755)
    values = node.stage_snapshot(snapshot)
    assert node.run_script("rebuild_members", **values).code == "restore_disk_full"
    assert holds_old_data(node.data)
    assert node.run_script("swap_members").code == "restore_nothing_rebuilt"
    assert holds_old_data(node.data)
    assert node.run_script("forget_members").report == {"removed": True}
    assert sorted(item.name for item in node.data.iterdir()) == ["member"]


def test_image_without_etcd_tools_is_reported(node: PodsNode, snapshot: Path) -> None:
    for tool in ("etcdctl", "etcdutl"):
        (node.folder / "tools" / tool).unlink()
    result = node.run_script("rebuild_members", **node.stage_snapshot(snapshot))
    assert (result.code, "no etcdutl" in str(result.report)) == ("restore_rebuild_failed", True)


def test_swap_is_refused_while_a_control_plane_pod_exists(node: PodsNode, snapshot: Path) -> None:
    values = node.stage_snapshot(snapshot)
    assert node.run_script("rebuild_members", **values).exit_code == 0
    node.set_state(pods="StatefulSet/kube-etcd kube-etcd-0 Running True\nStatefulSet/other other-0 Running True\n")
    result = node.run_script("swap_members")
    assert (result.code, "kube-etcd-0" in str(result.report)) == ("workload_not_stopped", True)
    assert "other-0" not in str(result.report)
    assert holds_old_data(node.data)


def test_interrupted_swap_is_finished(node: PodsNode, snapshot: Path) -> None:
    assert node.run_script("rebuild_members", **node.stage_snapshot(snapshot)).exit_code == 0
    (node.aside / "old").mkdir()
    (node.data / "member").rename(node.aside / "old/member")
    assert node.run_script("swap_members").exit_code == 0
    assert holds_old_data(node.aside / "old")
    assert (node.data / "member/snap/db").stat().st_size > 1000


def test_pod_whose_image_cannot_be_pulled_fails_without_waiting(node: PodsNode, snapshot: Path) -> None:
    node.set_state(phase='Pending ImagePullBackOff Back-off pulling image "x"')
    result = node.run_script("rebuild_members", **node.stage_snapshot(snapshot), limit_s="60")
    assert (result.code, "pulling image" in str(result.report)) == ("volume_not_opened", True)
    assert node.run_script("forget_members", limit_s="60").report == {"removed": False}
    assert node.logged_commands()[-1].startswith("delete pod ")


def test_terminating_pod_is_not_used(node: PodsNode, snapshot: Path) -> None:
    node.set_state(phase="Running2026-12-24T03:56:41Z ")
    assert node.run_script("rebuild_members", **node.stage_snapshot(snapshot)).code == "volume_not_opened"
    assert holds_old_data(node.data)


def test_workload_scaled_since_the_plan_is_left_alone(node: PodsNode) -> None:
    node.set_state(replicas="5")
    assert node.run_script("stop_workloads").code == "workload_changed"
    assert node.logged_commands() == []
    node.set_state(replicas="1")
    assert node.run_script("stop_workloads").report == {"stopped": ["statefulset/kube-etcd"]}
    assert node.logged_commands() == ["scale statefulset/kube-etcd --replicas 0"]
    assert TOKEN not in str(node.logged_commands())


def test_snapshot_with_a_different_hash_is_not_copied_to_the_volume(node: PodsNode, snapshot: Path) -> None:
    values = node.stage_snapshot(snapshot) | {"sha256": "0" * 64}
    assert sha256_of(snapshot) != values["sha256"]
    assert node.run_script("rebuild_members", **values).code == "restore_snapshot_differs"
    assert not node.aside.exists()


def test_workload_that_does_not_restart_is_reported_by_name(node: PodsNode) -> None:
    workloads = "statefulset/kube-etcd=1 deployment/kube-scheduler=2"
    back = {"back": ["statefulset/kube-etcd", "deployment/kube-scheduler"]}
    node.set_state(
        pods="StatefulSet/kube-etcd kube-etcd-0 Running False\nReplicaSet/kube-scheduler-5d9f a Running True\n"
    )
    assert node.run_script("put_workloads_back", workloads=workloads).report == back | {
        "down": ["deployment/kube-scheduler"]
    }
    node.set_state(
        pods="StatefulSet/kube-etcd kube-etcd-0 Running False\nReplicaSet/kube-scheduler-5d9f a Pending False\n"
    )
    assert node.run_script("start_workloads", workloads=workloads, ready="").code == "workload_not_started"
    assert node.run_script("put_workloads_back").report == {"back": ["statefulset/kube-etcd"], "down": []}
