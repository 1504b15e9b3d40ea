"""`member status --ssh`: a diagnosis and its cures with neither a stack nor a backup."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from builders.embedded import PROJECT
from builders.kubeadm_node import kubeadm_cluster
from builders.node import why_no_nodes
from builders.stranger import POWER_CUT, WORKS, Stranger
from lab.cluster import kubernetes_cluster, why_no_kubernetes


def test_hosts_are_diagnosed_without_manifests_or_a_login_and_nothing_is_left_on_them(tmp_path: Path) -> None:
    if why := why_no_nodes():
        pytest.skip(why)
    with kubeadm_cluster(tmp_path / "nodes", 2) as cluster:
        first, second = cluster.nodes
        stranger = Stranger(tmp_path / "laptop", cluster.nodes)
        partial = stranger.shell(f"holdfast member status -F config -i key --ssh n1:{first.ssh_port}")
        assert (f"n2 ({second.address}) works" in partial, "2 of 2 voters healthy" in partial) == (True, True)
        second.stop()
        first.stop_etcd()
        first.run("sh", "-c", "rm /etc/kubernetes/manifests/*")
        verdict = stranger.diagnose()
        assert (verdict.cause, verdict.nodes[1].reachable.state) == ("files_missing", "failed")
        assert verdict.commands[-1].line == "holdfast member status -F config --ssh n1 n2"
        assert "without backups" in verdict.notes[-1]
        assert first.run("find", "/run", "/var/lib", "-maxdepth", "1", "-name", "holdfast*") == ""


def installed(folder: Path, source: str) -> Path:
    """Install the command line as the README says, and return the folder with `holdfast`."""
    places = {"UV_TOOL_DIR": str(folder / "tools"), "UV_TOOL_BIN_DIR": str(folder / "bin")}
    command = (PROJECT / ".tools/uv/bin/uv", "tool", "install", "--quiet", "--python", sys.executable, source)
    subprocess.run(command, env=os.environ | places, check=True, timeout=600)
    return folder / "bin"


@pytest.mark.exhaustive
@pytest.mark.timeout(1800)
def test_the_advice_alone_cures_outages_of_a_real_kubeadm(tmp_path: Path) -> None:
    if why := why_no_kubernetes():
        pytest.skip(why)
    subprocess.run(
        (PROJECT / ".tools/uv/bin/uv", "build", "--quiet", "--wheel", "-o", tmp_path, PROJECT), check=True, timeout=600
    )
    from_wheel = installed(tmp_path / "wheel", str(next(tmp_path.glob("*.whl"))))
    from_git = installed(tmp_path / "git", f"git+file://{PROJECT}")
    (tmp_path / "nodes").mkdir()
    with kubernetes_cluster(tmp_path / "nodes", 3) as cluster:
        stranger = Stranger(tmp_path / "laptop", cluster.nodes, from_wheel)
        colleague = Stranger(tmp_path / "other", cluster.nodes, from_git)
        assert "if the cluster is older, etcd has started again empty" in stranger.wait_for(WORKS).summary

        def cure(summary: str) -> None:
            verdict = stranger.wait_for(summary)
            assert colleague.wait_for(summary).cause == verdict.cause
            stranger.follow(verdict)
            stranger.wait_for(WORKS, 300)

        cluster.nodes[1].run("systemctl", "stop", "kubelet")
        cure("kubelet is not running on n2")

        cluster.nodes[0].run("sh", "-c", POWER_CUT)
        cure("damaged on n1")

        cluster.kubectl("create", "configmap", "last-write")
        for node in cluster.nodes:
            node.run("sh", "-c", POWER_CUT)
        cure("damaged on n1, n2 and n3")
        assert cluster.kubectl("get", "configmap", "last-write", "-o", "name").strip() == "configmap/last-write"
        assert len(cluster.etcdctl("member", "list")["members"]) == 3
