"""What tutorials leave behind on a real kubeadm. The printed commands alone cure it, with and without a backup."""

import json
import shlex
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from bench.outage_site import signal_containers

from builders.stranger import POWER_CUT, Stranger
from builders.waiting import wait_for
from holdfast.models.health import Diagnosis
from holdfast.models.members import MemberReport
from holdfast.restore.diagnosis.rules.without_stack import NEW_CLUSTER
from holdfast_emulator.machines.kubeadm_files import MANIFESTS, PKI
from holdfast_emulator.machines.machine import Machine
from lab.cluster import KubernetesCluster, kubernetes_cluster, why_no_kubernetes
from lab.node import REGISTRY
from lab.release import SHELL

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(1200)]
either_way = pytest.mark.parametrize("has_backup", [True, False], ids=["backup", "ssh"])
TLS = f"--cacert {PKI}/etcd/ca.crt --cert {PKI}/etcd/healthcheck-client.crt --key {PKI}/etcd/healthcheck-client.key"
PROGRAMS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
STOP = f"systemctl stop kubelet; {signal_containers('KILL', *PROGRAMS)}; while pgrep -x etcd; do sleep 1; done"
DATA_FOLDER = "export HOLDFAST_DATA=~/holdfast-data"


@dataclass
class Outage:
    cluster: KubernetesCluster
    user: Stranger
    has_backup: bool
    exports: list[str] = field(default_factory=list)
    written: list[str] = field(default_factory=list)

    def type(self, line: str) -> str:
        """Run a command in a terminal, which an approval needs, and approve its plan."""
        if line.startswith("export "):
            self.exports.append(line)
            return ""
        if " restore run " in line or " member replace " in line:
            line = f"echo {NEW_CLUSTER} | script -qec {shlex.quote(line)} /dev/null"
        output = self.user.shell("; ".join((*self.exports, line)), 600)
        with (self.user.folder / "transcript.txt").open("a") as transcript:
            transcript.write(f"$ {line}\n{output}\n")
        return output

    @property
    def status(self) -> str:
        return f"holdfast member status {NEW_CLUSTER if self.has_backup else f'-F config --ssh {self.hosts}'}"

    @property
    def hosts(self) -> str:
        return " ".join(self.user.nodes)

    def verdict(self, words: str) -> Diagnosis:
        """Wait until the first line has these words: an election or a restart may be under way."""
        end = time.monotonic() + 120
        while True:
            output = self.user.shell("; ".join((*self.exports, f"{self.status} -o json")))
            verdict = MemberReport.model_validate(json.loads(output)["members"]).verdict
            assert verdict
            if words in verdict.summary:
                return verdict
            assert time.monotonic() < end, verdict
            time.sleep(3)  # a diagnosis keeps the cores busy

    def follow(self, verdict: Diagnosis) -> str:
        """Run the printed commands, which must be few. Return what they print."""
        commands = (verdict.assisted or verdict).commands
        screen = self.type(self.status)
        assert len(commands) <= 5
        assert all(each.line[:60] in screen for each in commands)  # the rest may have the time of the diagnosis
        outputs = []
        for command in commands:
            self.run([self.user.nodes[name] for name in command.nodes], command.line)
            outputs += [] if command.nodes else [self.type(command.line)]
        return " ".join(" ".join(outputs).split())

    def run(self, nodes: Sequence[Machine], script: str) -> None:
        for node in nodes:
            node.run("sh", "-c", script, timeout_s=300)

    def write(self, count: int = 3) -> None:
        for _ in range(count):
            self.written.append(f"write-{len(self.written)}")
            self.cluster.kubectl("create", "configmap", self.written[-1])

    def assert_cured(self, words: str = "") -> None:
        """The judge: every write is there, and a new Deployment gets a running pod."""
        wait_for(self.cluster.is_ready, "every node to be ready", 180)
        listed = self.cluster.kubectl("get", "configmaps", "-o", "name").split()
        assert [name for name in self.written if f"configmap/{name}" not in listed] == []
        self.cluster.kubectl("create", "deployment", "judge", f"--image={REGISTRY}/{SHELL}", "--", "sleep", "infinity")
        pod = {"hostNetwork": True, "tolerations": [{"operator": "Exists"}]}
        self.cluster.kubectl("patch", "deployment", "judge", "-p", json.dumps({"spec": {"template": {"spec": pod}}}))
        wait_for(lambda: " Running " in self.cluster.kubectl("get", "pods", "-l", "app=judge"), "a new pod", 120)
        assert len(self.cluster.etcdctl("member", "list")["members"]) == len(self.cluster.nodes)
        assert self.verdict(words or ("is healthy" if self.has_backup else "the control plane works")).cure == "none"


@contextmanager
def outage_on(folder: Path, count: int, *, has_backup: bool) -> Iterator[Outage]:
    if why := why_no_kubernetes():
        pytest.skip(why)
    (folder / "nodes").mkdir()
    with kubernetes_cluster(folder / "nodes", count) as cluster:
        outage = Outage(cluster, Stranger(folder / "laptop", cluster.nodes), has_backup)
        if has_backup:
            outage.type(DATA_FOLDER)
            outage.type(f"holdfast cluster init {NEW_CLUSTER} -F config --ssh {outage.hosts}")
            outage.type(f"holdfast cluster apply -f {NEW_CLUSTER}.yaml")
            outage.type(f"holdfast backup run {NEW_CLUSTER} --wait")
        outage.write()
        yield outage


@either_way
def test_data_that_was_moved_aside_comes_back_with_its_last_writes(tmp_path: Path, has_backup: bool) -> None:
    with outage_on(tmp_path, 3, has_backup=has_backup) as outage:
        outage.run(outage.cluster.nodes, STOP)
        outage.run(outage.cluster.nodes, "mv /var/lib/etcd /var/lib/etcd.bak; systemctl start kubelet")

        verdict = outage.verdict("lost its data")

        assert (verdict.cause, verdict.cure) == ("data_lost", "restore_own_data")
        assert any("/var/lib/etcd.bak" in each and "revision unknown" not in each for each in verdict.evidence)
        assert "the data in /var/lib/etcd.bak" in outage.follow(verdict)
        outage.assert_cured()


@either_way
def test_a_restore_beneath_running_programs_is_not_called_healthy(tmp_path: Path, has_backup: bool) -> None:
    with outage_on(tmp_path, 1, has_backup=has_backup) as outage:
        nodes, peer = outage.cluster.nodes, f"https://{outage.cluster.nodes[0].ip}:2380"
        script = f"""set -e; /opt/etcd/etcdctl {TLS} snapshot save /root/s.db
            /opt/etcd/etcdutl snapshot restore /root/s.db --data-dir /root/restored --name n1 \
                --initial-cluster n1={peer} --initial-advertise-peer-urls {peer}
            curl -s --noproxy '*' {TLS} -d '{{"key":"eA=="}}' 'https://127.0.0.1:2379/v3/kv/put?[1-3000]' >/dev/null"""
        outage.run(nodes, script)
        outage.cluster.kubectl("run", "later", "--image=none")
        outage.run(nodes, "mv /var/lib/etcd /var/lib/etcd.bak; mv /root/restored /var/lib/etcd")

        verdict = outage.verdict("the running etcd does not use the data in /var/lib/etcd")
        assert (verdict.cause, verdict.evidence[0]) == (
            "data_misplaced",
            "n1: its open database is in /var/lib/etcd.bak",
        )
        outage.follow(verdict)
        assert list(nodes[0].path("/root").glob("etcd-*.db"))

        outage.run(nodes, f"{signal_containers('KILL', 'etcd')}; :")
        verdict = outage.verdict("caches from before etcd was restored")
        assert any("/var/lib/etcd.bak" in each for each in verdict.evidence)
        outage.follow(verdict)
        outage.assert_cured("later writes may be only in /var/lib/etcd.bak")


@either_way
def test_a_node_that_was_reset_joins_again(tmp_path: Path, has_backup: bool) -> None:
    with outage_on(tmp_path, 3, has_backup=has_backup) as outage:
        outage.run(outage.cluster.nodes[2:], "kubeadm reset --force")

        verdict = outage.verdict("control-plane files are missing on n3")

        assert (verdict.cause, verdict.cure) == ("files_missing", "replace_member")
        outage.follow(verdict)
        outage.assert_cured()


def test_holdfast_rejoins_a_split_member_without_a_backup(tmp_path: Path) -> None:
    with outage_on(tmp_path, 3, has_backup=False) as outage:
        script = f"""set -e; /opt/etcd/etcdctl {TLS} snapshot save /root/old.db
            /opt/etcd/etcdutl snapshot restore /root/old.db --data-dir /var/lib/etcd-from-backup
            sed -i 's|path: /var/lib/etcd$|path: /var/lib/etcd-from-backup|' {MANIFESTS}/etcd.yaml
            sleep 2; {signal_containers("KILL", "etcd")} || :
            until /opt/etcd/etcdctl {TLS} member list | grep -q localhost; do sleep 1; done"""
        outage.run(outage.cluster.nodes[2:], script)
        verdict = outage.verdict("the data on n3 is separate")
        assert any(each.startswith("n3 has taken at most") for each in verdict.evidence)
        outcome = outage.follow(verdict)
        outage.assert_cured()
        (kept,) = outage.cluster.nodes[2].path("/var/lib").glob("etcd-from-backup.holdfast-*/**/snap/db")
        assert str(kept).partition(".holdfast-")[2].partition("/")[0] in outcome  # the run's id


def test_holdfast_rebuilds_a_lost_quorum_without_a_backup(tmp_path: Path) -> None:
    with outage_on(tmp_path, 1, has_backup=False) as outage:
        outage.run(outage.cluster.nodes, POWER_CUT)
        outage.follow(outage.verdict("damaged on n1"))
        outage.assert_cured()


def test_a_data_dir_outside_the_pods_volumes_is_named_although_the_empty_cluster_works(tmp_path: Path) -> None:
    with outage_on(tmp_path, 1, has_backup=False) as outage:

        def set_flag(folder: str) -> None:
            edit = f"sed -i 's|--data-dir=.*|--data-dir={folder}|' {MANIFESTS}/etcd.yaml"
            outage.run(outage.cluster.nodes, f"{STOP}; {edit}; systemctl start kubelet")

        set_flag("/var/lib/etcd-from-backup")
        verdict = outage.verdict("outside its pod's volumes on n1; the API still works")
        assert (verdict.cause, verdict.data != "intact") == ("data_misplaced", True)
        assert "/var/lib/etcd still has a database" in verdict.evidence[0]
        assert "set --data-dir back" in verdict.advice
        outage.follow(verdict)
        set_flag("/var/lib/etcd")
        outage.assert_cured()
