"""Stopping and starting static pods: nothing counts as stopped while it may still run."""

import os
import signal
import subprocess
from pathlib import Path

import pytest

from builders.restore_node import CRICTL_WITH_ETCD, PODS, RestoreNode
from builders.waiting import wait_for


@pytest.fixture(params=["dash", "busybox"])
def node(request: pytest.FixtureRequest, tmp_path: Path) -> RestoreNode:
    return RestoreNode(tmp_path / "node", request.param)


def file_names(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir()) if folder.is_dir() else []


FILES = [f"{name}.yaml" for name in PODS]


def test_manifests_are_moved_to_a_sibling_directory_and_back(node: RestoreNode) -> None:
    texts = [(node.manifests / name).read_text() for name in FILES]
    assert node.run_ok("stop_pods") == {"stopped": list(PODS)}
    assert (file_names(node.manifests), file_names(node.aside)) == ([], FILES)
    assert node.aside.stat().st_mode & 0o777 == 0o700
    assert node.run_ok("start_pods") == {"started": list(PODS)}
    assert file_names(node.manifests) == FILES
    assert not node.aside.exists()
    assert [(node.manifests / name).read_text() for name in FILES] == texts


@pytest.mark.parametrize("script", ["stop_pods", "start_pods"])
def test_stopping_and_starting_are_idempotent(node: RestoreNode, script: str) -> None:
    first = node.run_ok(script)
    assert node.run_ok(script) == first


@pytest.mark.parametrize("script", ["start_pods", "put_pods_back"])
def test_kubelet_is_restarted_only_if_a_pod_has_two_manifests(node: RestoreNode, script: str) -> None:
    """A running kubelet starts neither of two manifests of one pod that arrive together."""
    calls, manifest, copy = node.folder / "systemctl-calls", node.manifests / "etcd.yaml", node.manifests / "etcd.bak"
    node.stubs = {"systemctl": f'echo "$*" >>{calls}'}
    node.run_ok("stop_pods")
    node.run_ok(script)
    copy.write_text(manifest.read_text())
    pods = f"etcd {manifest}\netcd {copy}"
    node.run_ok("stop_pods", pods=pods)
    assert not calls.exists()
    node.run_ok(script, pods=pods)
    assert (calls.read_text(), manifest.exists(), copy.exists()) == ("restart kubelet\n", True, True)


def test_a_pod_in_crash_loop_back_off_is_started_by_restarting_kubelet(node: RestoreNode) -> None:
    calls = node.crash_loop("etcd")
    node.run_ok("stop_pods")
    assert node.run_ok("start_pods", patience_s="1", limit_s="30") == {"started": list(PODS)}
    node.run_ok("start_pods", patience_s="0")
    assert calls.read_text() == "restart kubelet\n"


def test_pods_that_were_crashing_start_without_waiting_for_the_back_off(node: RestoreNode) -> None:
    calls = node.crash_loop("etcd")
    node.run_ok("stop_pods", patience_s="0")
    node.run_ok("start_pods")
    assert calls.read_text() == "is-active --quiet kubelet\nrestart kubelet\n"


def test_pods_are_stopped_for_a_kubelet_that_has_never_reached_an_api_server(node: RestoreNode) -> None:
    """Its `deletePod` does nothing while a source of pods is not ready, so containers and sandboxes stay."""
    killed, active = node.folder / "killed", node.folder / "active"
    node.stubs = {
        "crictl": f'case "$*" in *--help) echo --label ;; "pods "*) echo 76 ;; "stop --timeout 0 77") : >{killed} ;; '
        f'"ps --name "*) [ -e {killed} ] || echo 77 ;; esac',
        "systemctl": f"[ -e {active} ]",
    }
    assert node.run("stop_pods", patience_s="0").code == "restore_pod_still_runs", "kubelet is not running"
    active.touch()
    assert node.run("stop_pods").code == "restore_pod_still_runs", "kubelet still has time"
    assert not killed.exists()
    assert node.run_ok("stop_pods", patience_s="0") == {"stopped": list(PODS)}


def test_etcd_is_not_stopped_for_a_run_that_was_rolled_back_elsewhere(node: RestoreNode) -> None:
    node.run_ok("stop_pods", pods=f"kube-apiserver {node.manifests}/kube-apiserver.yaml")
    node.run_ok("put_pods_back", pods=f"kube-apiserver {node.manifests}/kube-apiserver.yaml")
    node.stubs = {"crictl": 'case "$*" in *--help) echo --label ;; "ps --name "*) echo 77 ;; esac'}
    assert node.run("stop_pods", pods=f"etcd {node.manifests}/etcd.yaml").code == "restore_file_changed"
    assert (file_names(node.manifests), node.aside.exists()) == (FILES, False)


def test_kubelet_is_restarted_only_once_for_a_pod_that_stays_down(node: RestoreNode) -> None:
    calls = node.crash_loop()
    node.stubs |= {"crictl": "exit 0", "ctr": "exit 0"}
    assert node.run("start_pods", patience_s="0", limit_s="1").code == "restore_pod_not_started"
    assert calls.read_text() == "restart kubelet\n"


def test_stop_killed_between_two_manifests_can_be_finished_or_rolled_back(node: RestoreNode) -> None:
    node.aside.mkdir()
    (node.manifests / FILES[0]).rename(node.aside / FILES[0])
    node.run_ok("start_pods")
    assert file_names(node.manifests) == FILES
    node.aside.mkdir()
    (node.manifests / FILES[0]).rename(node.aside / FILES[0])
    node.run_ok("stop_pods")
    assert (file_names(node.manifests), file_names(node.aside)) == ([], FILES)


def test_start_rolls_back_a_stop_that_was_killed_while_waiting(node: RestoreNode) -> None:
    (node.folder / "stuck" / "etcd").touch()
    program = node.program("stop_pods", limit_s="60")
    with program.start() as process:
        wait_for(lambda: file_names(node.aside) == FILES, "both manifests to be moved")
        os.killpg(process.pid, signal.SIGKILL)
        process.communicate(timeout=20)
    (node.folder / "stuck" / "etcd").unlink()
    node.run_ok("start_pods")
    assert file_names(node.manifests) == FILES


def test_container_that_does_not_stop_is_reported(node: RestoreNode) -> None:
    (node.folder / "stuck" / "etcd").touch()
    assert node.run("stop_pods").code == "restore_pod_still_runs"


@pytest.mark.parametrize(
    ("client", "listing", "kill"),
    [
        ("crictl", '"ps --name "*', "stop --timeout 0 77"),
        ("ctr", "*kube-system", "-n k8s.io tasks kill --signal SIGKILL 77"),
        ("docker", "*kube-system", "kill 77"),
    ],
)
def test_containers_are_killed_only_if_the_step_limits_their_draining(
    node: RestoreNode, client: str, listing: str, kill: str
) -> None:
    killed = node.folder / "killed"
    node.without = tuple({"crictl", "ctr"} - {client})
    node.stubs = {
        client: f'case "$*" in *--help) echo --label ;; *"tasks list") echo "77 9 RUNNING" ;; '
        f'"{kill}") : >{killed} ;; {listing}) [ -e {killed} ] || echo 77 ;; esac'
    }
    assert node.run("stop_pods").code == "restore_pod_still_runs"
    assert node.run_ok("stop_pods", drain_s="0") == {"stopped": list(PODS)}


def test_pod_between_container_restarts_does_not_count_as_stopped(node: RestoreNode) -> None:
    """No container runs, but the kubelet still has the pod and would restart it on the new data."""
    (node.folder / "sandboxes").write_text("fedcba987654\n")
    assert node.run("stop_pods").code == "restore_pod_still_runs"


@pytest.mark.parametrize("client", ["crictl", "ctr"])
def test_container_counts_as_running_if_any_client_lists_it(node: RestoreNode, client: str) -> None:
    """A crictl that lacks regular expressions, or points at another runtime, lists nothing and exits with 0."""
    stubs = {
        "crictl": CRICTL_WITH_ETCD,
        "ctr": 'case "$3 $4" in "tasks list") echo "TASK PID STATUS"; echo "0123 1 RUNNING" ;; '
        '"containers list") echo 0123 ;; esac',
    }
    node.stubs = {"crictl": "exit 0", "ctr": "exit 0", client: stubs[client]}
    assert node.run("stop_pods").code == "restore_pod_still_runs"


def test_nothing_is_moved_if_no_runtime_responds(node: RestoreNode) -> None:
    node.stubs = {"crictl": "exit 1", "ctr": "exit 1"}
    assert node.run("stop_pods").code == "restore_runtime_silent"
    assert file_names(node.manifests) == FILES


def test_runtime_that_stops_responding_does_not_prove_that_pods_stopped(node: RestoreNode) -> None:
    node.stubs = {"crictl": f'[ "$2" != --help ] || echo --label; [ ! -d {node.aside} ]', "ctr": "exit 1"}
    assert node.run("stop_pods").code == "restore_pod_still_runs"


# Clients that list a container of the same name only if the query has no namespace filter. It could belong to a virtual
# cluster, for example.
_OTHER_NAMESPACE_STUBS = {
    "crictl": 'case "$*" in *--help) echo --label ;; *kube-system*) ;; "ps --name "*) echo 77 ;; esac',
    "ctr": 'case "$*" in *"tasks list") echo "77 9 RUNNING" ;; *kube-system | *sandbox*) ;; *) echo 77 ;; esac',
    "docker": 'case "$*" in *kube-system | *POD*) ;; *label=*) echo 77 ;; esac',
}


@pytest.mark.parametrize("client", list(_OTHER_NAMESPACE_STUBS))
def test_container_of_the_same_name_in_another_namespace_is_ignored(node: RestoreNode, client: str) -> None:
    node.without = tuple({"crictl", "ctr"} - {client})
    node.stubs = {client: _OTHER_NAMESPACE_STUBS[client]}
    node.run_ok("stop_pods")
    assert node.run("start_pods").code == "restore_pod_not_started"


# Clients that work at first, and fail one query after the manifests have been moved.
_FAILING_STUBS = {
    "crictl ps": '[ "$2" != --help ] || echo --label; case "$*" in "ps --name "*) {fails} ;; esac',
    "crictl pods": '[ "$2" != --help ] || echo --label; case "$1" in pods) {fails} ;; esac',
    "ctr containers": 'case "$3 $4" in "tasks list") echo "77 9 RUNNING" ;; "containers list") {fails} ;; esac',
    "ctr sandboxes": 'case "$*" in *"tasks list") echo "77 9 RUNNING" ;; *sandbox*) {fails} ;; esac',
    "docker names": 'case "$*" in *name=^*) {fails} ;; esac',
    "docker labels": 'case "$*" in *label=*kube-system) {fails} ;; esac',
    "docker sandboxes": 'case "$*" in *POD*) {fails} ;; esac',
}


@pytest.mark.parametrize("failing", list(_FAILING_STUBS))
def test_failed_runtime_query_does_not_prove_that_pods_stopped(node: RestoreNode, failing: str) -> None:
    client = failing.partition(" ")[0]
    node.without = tuple({"crictl", "ctr"} - {client})
    node.stubs = {client: _FAILING_STUBS[failing].format(fails=f"[ ! -d {node.aside} ] || exit 1")}
    assert node.run("stop_pods").code == "restore_pod_still_runs"
    node.stubs = {client: _FAILING_STUBS[failing].format(fails="")}
    assert node.run_ok("stop_pods") == {"stopped": list(PODS)}


def test_crictl_without_label_support_is_not_used(node: RestoreNode) -> None:
    """A minimal crictl lists nothing for unknown options and matches names literally."""
    node.stubs = {"crictl": 'case "$*" in *--name*) ;; *) echo 0123 ;; esac', "ctr": "exit 1"}
    assert node.run("stop_pods").code == "restore_runtime_silent"
    assert file_names(node.manifests) == FILES


def test_pod_is_found_by_the_kubernetes_node_name(node: RestoreNode) -> None:
    sandbox = '[ "$2" != --help ] || echo --label; case "$*" in pods*"^etcd-(cp-1)\\$"*) echo 1 ;; esac'
    node.stubs = {"crictl": sandbox, "ctr": "exit 1"}
    assert node.run("stop_pods", node_name="cp-1").code == "restore_pod_still_runs"
    node.run_ok("stop_pods", node_name="cp-2")
    hostname = os.uname().nodename
    node.stubs = {"crictl": sandbox.replace("(cp-1)", f"({hostname}|{hostname.partition('.')[0]})"), "ctr": "exit 1"}
    assert node.run("stop_pods", node_name="").code == "restore_pod_still_runs"


def test_pod_that_does_not_start_is_reported(node: RestoreNode) -> None:
    node.run_ok("stop_pods")
    node.stubs = {"crictl": "exit 0", "ctr": "exit 0"}
    assert node.run("start_pods").code == "restore_pod_not_started"
    assert file_names(node.manifests) == FILES


def test_pods_that_were_stopped_are_put_back(node: RestoreNode) -> None:
    node.run_ok("stop_pods")
    for _ in range(2):
        assert node.run_ok("put_pods_back") == {"back": list(PODS), "down": []}
        assert file_names(node.manifests) == FILES
    assert not node.aside.exists()


def test_manifests_are_put_back_even_if_the_pods_do_not_run(node: RestoreNode) -> None:
    """In a disaster, etcd was already down before the stop, and the API server exits without etcd."""
    node.run_ok("stop_pods")
    node.stubs = {"crictl": "exit 0", "ctr": "exit 0"}
    assert node.run_ok("put_pods_back") == {"back": list(PODS), "down": list(PODS)}
    assert file_names(node.manifests) == FILES
    node.stubs = {"crictl": CRICTL_WITH_ETCD, "ctr": "exit 0"}
    assert node.run_ok("put_pods_back") == {"back": list(PODS), "down": ["kube-apiserver"]}


@pytest.mark.parametrize("script", ["stop_pods", "start_pods", "put_pods_back"])
def test_missing_manifest_is_reported(node: RestoreNode, script: str) -> None:
    (node.manifests / FILES[1]).unlink()
    assert node.run(script).code == "restore_manifest_missing"


def test_a_second_runbook_takes_over_the_manifests_that_the_first_moved_aside(node: RestoreNode) -> None:
    node.run_ok("stop_pods")
    first = node.aside.rename(node.aside.with_name("holdfast-first"))
    failure = node.run("stop_pods")
    assert failure.code == "restore_manifest_missing"
    subprocess.run(["sh", "-c", failure.report["message"].partition("To take over from it: ")[2]], check=True)
    node.run_ok("stop_pods")
    assert (file_names(node.aside), file_names(first)) == (FILES, [])


@pytest.mark.parametrize("script", ["stop_pods", "start_pods"])
def test_two_conflicting_manifests_are_both_kept(node: RestoreNode, script: str) -> None:
    """Some automation has written the manifest again."""
    node.aside.mkdir()
    (node.aside / FILES[0]).write_text("kind: Pod # of another time\n")
    result = node.run(script)
    assert result.code == "restore_manifest_twice"
    assert str(node.aside / FILES[0]) in result.report["message"]
    assert (node.manifests / FILES[0]).exists()
    assert (node.aside / FILES[0]).exists()


def test_two_identical_manifests_are_reduced_to_one(node: RestoreNode) -> None:
    node.aside.mkdir()
    (node.aside / FILES[0]).write_text((node.manifests / FILES[0]).read_text())
    node.run_ok("stop_pods")
    assert (file_names(node.manifests), file_names(node.aside)) == ([], FILES)


def test_failure_to_create_the_directory_is_reported_before_anything_moves(node: RestoreNode) -> None:
    node.aside.write_text("a file")
    assert node.run("stop_pods").code == "restore_tool_failed"
    assert file_names(node.manifests) == FILES


UNIT = """
case "$1" in
is-active) [ -e {folder}/active ] && echo active || {{ echo inactive; exit 3; }} ;;
start) {start} ;;
stop) rm -f {folder}/active ;;
esac
"""


def test_a_unit_is_stopped_and_started(node: RestoreNode) -> None:
    node.stubs = {"systemctl": UNIT.format(folder=node.folder, start=f": >{node.folder}/active")}
    (node.folder / "active").touch()
    for script in ("stop_unit", "stop_unit", "start_unit", "start_unit"):
        assert node.run_ok(script) == {"unit": "etcd.service"}
    assert (node.folder / "active").exists()


def test_unit_is_put_back_even_if_it_does_not_become_active(node: RestoreNode) -> None:
    node.stubs = {"systemctl": UNIT.format(folder=node.folder, start=f": >{node.folder}/active")}
    assert node.run_ok("put_unit_back") == {"back": ["etcd.service"], "down": []}
    node.stubs = {"systemctl": UNIT.format(folder=node.folder / "none", start=":")}
    assert node.run_ok("put_unit_back") == {"back": ["etcd.service"], "down": ["etcd.service"]}
    node.stubs = {"systemctl": "echo 'Unit etcd.service not found.' >&2; exit 5"}
    assert node.run("put_unit_back").code == "restore_unit_failed"


def test_unit_that_does_not_start_is_reported(node: RestoreNode) -> None:
    node.stubs = {"systemctl": UNIT.format(folder=node.folder, start=":")}
    assert node.run("start_unit").code == "restore_unit_failed"
    node.stubs = {"systemctl": "echo 'Unit etcd.service not found.' >&2; exit 5"}
    for script in ("start_unit", "stop_unit"):
        result = node.run(script)
        assert result.code == "restore_unit_failed"
        assert "not found" in result.report["message"]


def test_a_kubelet_is_restarted(node: RestoreNode) -> None:
    node.stubs = {"systemctl": "exit 0"}
    assert node.run_ok("restart_kubelet") == {"active": True}
    node.stubs = {"systemctl": '[ "$1" = restart ]'}
    assert node.run("restart_kubelet").code == "kubelet_not_active"


def test_kubelet_that_exits_shortly_after_starting_is_not_active(node: RestoreNode) -> None:
    node.stubs = {"systemctl": f'[ "$1" = restart ] || mkdir {node.folder}/looked 2>/dev/null'}
    assert node.run("restart_kubelet").code == "kubelet_not_active"
