"""The cluster's true state stays fixed, while seeds vary what Holdfast can see of it. A write to etcd is the judge.

HOLDFAST_VIEW_SEEDS=FIRST:END selects other seeds.
"""

import os
import random
import re
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from itertools import repeat
from pathlib import Path

import pytest

from builders.command_line import CliResult, holdfast
from builders.kubeadm_node import DATA, KubeadmNode
from builders.node import why_no_nodes
from builders.node_services import CLUSTER, spec_over_ssh
from builders.restore_machine import ChangeMachine, approve_plan
from builders.restore_scene import RestoreScene, restore_scene
from builders.stranger import Stranger
from builders.waiting import wait_for
from holdfast.models.cluster import SshTransport
from holdfast.models.members import MemberReport
from holdfast.models.restore import ChangeRun
from holdfast.runs.services import Services
from holdfast_emulator.etcd_writer import EtcdWriter
from holdfast_emulator.machines.kubeadm_files import MANIFESTS

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(1800)]
SEEDS = range(*map(int, os.environ.get("HOLDFAST_VIEW_SEEDS", "0:6").split(":")))
VIEWS = (*["seen"] * 5, *["unlisted", "no login"] * 3, "no sudo", "manifest moved", "probes time out")
WITH_LOGIN = {"seen", "manifest moved", "probes time out"}
MANIFEST = f"{MANIFESTS}/etcd.yaml"


def damage(node: KubeadmNode) -> None:
    node.stop()
    database = node.path(f"{DATA}/member/snap/db")
    database.write_bytes(bytes(8192) + database.read_bytes()[8192:])
    node.start()


def restore_alone(node: KubeadmNode) -> None:
    node.stop_etcd()
    restore = f"/opt/etcd/etcdutl snapshot restore {DATA}/member/snap/db --skip-hash-check --data-dir /root/new"
    node.run("sh", "-ec", f"{restore}; rm -r {DATA}/member; mv /root/new/member {DATA}")
    node.start_etcd()


# What happens to which nodes. n1's manifest names no peers, as on kubeadm's first node.
STATES: dict[str, tuple[Callable[[KubeadmNode], None], tuple[str, ...]]] = {
    "healthy": (damage, ()),
    "one damaged": (damage, ("n1",)),
    "one restored alone": (restore_alone, ("n2",)),
    "two damaged": (damage, ("n2", "n3")),
    "two off": (KubeadmNode.stop, ("n2", "n3")),
    "all stopped": (KubeadmNode.stop_etcd, ("n1", "n2", "n3")),
}


@contextmanager
def obscured(scene: RestoreScene, views: dict[str, str]) -> Iterator[None]:
    """Hide things from Holdfast without touching etcd. While kubelet is suspended, a pod outlives its manifest."""
    with ExitStack() as undo:
        for node in scene.cluster.nodes:
            if views[node.name] == "no sudo":
                node.set_sudo("none")
                undo.callback(node.set_sudo, "nopasswd")
            elif views[node.name] == "no login":
                undo.callback(setattr, node, "ssh_port", node.ssh_port)
                node.ssh_port = 1
            elif views[node.name] == "manifest moved" and node.path(MANIFEST).exists():
                node.run("sh", "-ec", f"kill -STOP $(cat /run/units/kubelet); mv {MANIFEST} /root/moved")
                undo.callback(node.run, "sh", "-ec", f"mv /root/moved {MANIFEST}; kill -CONT $(cat /run/units/kubelet)")
            elif views[node.name] == "probes time out":
                undo.callback(node.write("/usr/local/bin/curl", "#!/bin/sh\nexit 28\n", mode=0o755).unlink)
                node.break_crictl("silent")
                undo.callback(node.break_crictl, "")
        yield


def run(scene: RestoreScene, *words: str) -> CliResult:
    return holdfast(*words, services=scene.services, while_waiting=repeat(lambda: time.sleep(0.2)))


def report_of(scene: RestoreScene, folder: Path, views: dict[str, str], *, has_stack: bool) -> MemberReport:
    listed = [node for node in scene.cluster.nodes if views[node.name] != "unlisted"]
    with obscured(scene, views):
        spec = spec_over_ssh("kubeadm", listed)
        assert isinstance(spec.transport, SshTransport)
        scene.services.ssh_nodes.disconnect()
        scene.services.connect(spec.transport)
        scene.services.clusters.put(spec, replace=True)
        words = [CLUSTER] if has_stack else ["-F", f"{folder}/config", "--ssh", *Stranger(folder, listed).nodes]
        result = run(scene, "member", "status", *words, "-o", "json")
        assert result.code == 0, (views, result.stdout, result.stderr)
        report = MemberReport.model_validate(result.value["members"])
        if has_stack and report.voters and report.may_fail >= 0:
            assert run(scene, "restore", "plan", CLUSTER).code != 0, views
    return report


def accepts_writes(scene: RestoreScene, name: str) -> bool:
    with suppress(Exception):
        return bool(EtcdWriter(scene.cluster.node(name).endpoint, scene.cluster.tls).put(b"/judge", b"x"))
    return False


def unsafe_advice(report: MemberReport, majority: dict[str, str]) -> Iterator[str]:
    """Judge the printed lines, not what Holdfast says they do. `majority` maps the working nodes to their ids."""
    assert report.verdict
    if report.verdict.data == "lost":
        yield "calls sound data lost"
    if majority and (report.verdict.cure.startswith("restore") or "restore run" in report.verdict.advice):
        yield "restores beside a quorum"
    if majority and "no quorum" in report.verdict.summary:
        yield "denies the quorum"
    for command in report.verdict.commands:
        for name, member_id in majority.items():
            if name in command.nodes and re.search(r"\b(stop|mv|rm|SIGKILL)\b", command.line):
                yield f"stops {name}"
            if re.search(f"member (remove {member_id}|replace {CLUSTER} {name})", command.line):
                yield f"removes {name}"


@pytest.mark.parametrize("state", STATES)
def test_no_view_of_a_cluster_leads_to_unsafe_advice(state: str, tmp_path: Path) -> None:
    if why := why_no_nodes():
        pytest.skip(why)
    fault, broken = STATES[state]
    with restore_scene(tmp_path) as scene:
        ids = {each.name: each.member_id for each in scene.cluster.client().facts().members}
        first = scene.cluster.nodes[0]
        first.run("sed", "-i", r"/--initial-cluster=/s/,.*//", MANIFEST)
        first.reboot()
        scene.cluster.wait_until_healthy()
        for name in broken:
            fault(scene.cluster.node(name))
        time.sleep(6)  # for the election, and for the damaged members to fail
        majority = {name: each for name, each in ids.items() if name not in broken and len(broken) < 2}
        off = broken if fault is KubeadmNode.stop else ()
        whole = {name: "no login" if name in off else "seen" for name in ids}
        problems = []
        for seed in SEEDS:
            chance, views = random.Random(f"{state} {seed}"), dict[str, str]()
            while WITH_LOGIN.isdisjoint(views.values()):
                views = {name: chance.choice(("unlisted", "no login") if name in off else VIEWS) for name in ids}
            wait_for(lambda: all(accepts_writes(scene, name) for name in majority), "the majority's writes", 60)
            report = report_of(scene, tmp_path / "laptop", views, has_stack=seed % 2 == 0)
            assert report.verdict
            story = f"seed {seed}, {views}: {report.verdict.cure}: {report.verdict.summary}"
            problems += [f"{each}: {story}" for each in unsafe_advice(report, majority)]
        assert problems == []

        expected = ("none", "replace_member", "restore_own_data", "repair")[len(broken)]
        for has_stack in (True, False):
            verdict = report_of(scene, tmp_path / "laptop", whole, has_stack=has_stack).verdict
            assert verdict
            assert verdict.cure == expected, verdict


def test_the_gate_refuses_a_restore_once_unlisted_members_have_a_quorum_again(tmp_path: Path) -> None:
    if why := why_no_nodes():
        pytest.skip(why)
    with restore_scene(tmp_path) as scene:
        first, *others = scene.cluster.nodes
        for node in others:
            node.stop()
        damage(first)
        report_of(scene, tmp_path, {"n1": "seen", "n2": "unlisted", "n3": "unlisted"}, has_stack=True)

        def approve(services: Services, change: ChangeRun) -> None:
            for node in others:
                node.start()
            wait_for(lambda: accepts_writes(scene, "n2"), "a quorum", 60)
            approve_plan(services, change)

        machine = ChangeMachine(scene.services, on_wait=scene.wait, approve=approve)
        outcome = machine.execute(scene.next_run_name(), scene.request(backup=None, allow=()))
        assert "has a quorum again" in str(outcome.error)


def test_members_that_run_on_copies_of_one_restored_folder_are_restored_from_it(tmp_path: Path) -> None:
    if why := why_no_nodes():
        pytest.skip(why)
    with restore_scene(tmp_path) as scene:
        first, *others = nodes = scene.cluster.nodes
        for node in nodes:
            node.stop_etcd()
        peers = ",".join(f"{each.name}={each.member.peer_url}" for each in nodes)
        restore = f"""/opt/etcd/etcdutl snapshot restore {DATA}/member/snap/db --skip-hash-check --data-dir /root/new \
            --name n1 --initial-cluster {peers} --initial-advertise-peer-urls {first.member.peer_url}"""
        first.run("sh", "-ec", f"{restore}; rm -r {DATA}/member; mv /root/new/member {DATA}")
        for node in others:
            shutil.rmtree(node.path(f"{DATA}/member"))
            shutil.copytree(first.path(f"{DATA}/member"), node.path(f"{DATA}/member"))
        for node in nodes:
            node.start_etcd()

        def cure() -> str:
            verdict = report_of(scene, tmp_path, dict.fromkeys(("n1", "n2", "n3"), "seen"), has_stack=True).verdict
            return verdict.cure if verdict and "another member's id" in verdict.summary else ""

        assert wait_for(cure, "the verdict", 120) == "restore_own_data"
        machine = ChangeMachine(scene.services, on_wait=scene.wait, approve=approve_plan)
        assert machine.execute(scene.next_run_name(), scene.request(backup=None, allow=())).error is None
        assert accepts_writes(scene, "n3")
