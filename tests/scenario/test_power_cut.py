"""Every member's database is damaged, and `holdfast restore run ID` brings back the last write from their logs."""

import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.k3s_restore_scene import server_scene
from builders.kubeadm_node import DATA
from builders.messages import mentions
from builders.node import why_no_nodes
from builders.node_services import CLUSTER
from builders.openshift_scene import openshift_scene
from builders.restore_machine import ChangeMachine, Stopped, approve_plan
from builders.restore_scene import OPENSHIFT_PERIODS, RestoreScene, restore_scene
from builders.rke1_restore_scene import rke_scene
from builders.waiting import wait_for
from holdfast.catalogue.catalog import load_manifest
from holdfast.errors import HoldfastError
from holdfast.models.restore import ChangeRequest, ChangeRun
from holdfast.models.run import Outcome
from holdfast.restore.approvals.impact import estimate_impact
from holdfast.restore.records.run_state import load_plan, run_of
from holdfast.runs.services import Services
from holdfast_emulator.etcd_writer import EtcdWriter

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(why_no_nodes() != "", reason=why_no_nodes()),
]
LAST = "/registry/configmaps/last/"
CUT = """pkill -STOP -x 'etcd|k3s-server' || :
for file in $(find /var/lib/etcd /var/lib/rancher -path '*/member/snap/db' 2>/dev/null); do
	dd if=/dev/zero of="$file" bs=4096 count=64 conv=notrunc status=none
done
pkill -KILL -x 'etcd|k3s-server' || :
"""


def is_down(scene: RestoreScene) -> bool:
    try:
        scene.cluster.client().facts()
    except HoldfastError:
        return True
    return False


def accepts_a_write(scene: RestoreScene, endpoint: str) -> bool:
    """A survivor responds without a quorum, so only a write shows that there is one."""
    try:
        EtcdWriter(endpoint, scene.cluster.tls).put_many([(f"{LAST}meanwhile".encode(), b"x")])
    except HoldfastError:
        return False
    return True


@pytest.mark.parametrize(
    "make_scene", [restore_scene, server_scene, rke_scene, openshift_scene], ids=["kubeadm", "k3s", "rke1", "openshift"]
)
def test_no_acknowledged_write_is_lost_even_if_the_approval_comes_late(
    tmp_path: Path, make_scene: Callable[[Path], AbstractContextManager[Any]]
) -> None:
    with make_scene(tmp_path) as scene:
        if make_scene is openshift_scene:
            scene.services.ssh_nodes.short_periods = OPENSHIFT_PERIODS
        scene.cluster.writer().put_many([(b"/registry/configmaps/before/backup", b"x")])
        time.sleep(0.5)  # until every member has applied it
        backup = scene.back_up()
        for number in range(5):
            scene.cluster.writer().put_many([(f"{LAST}{number}".encode(), b"x")])
        for node in scene.cluster.nodes:
            node.run("sh", text=CUT)
        wait_for(lambda: is_down(scene), "etcd to stop")

        def approve_late(services: Services, change: ChangeRun) -> None:
            scene.services.clock_offset += timedelta(minutes=20)
            approve_plan(services, change)

        machine = ChangeMachine(scene.services, on_wait=scene.wait, approve=approve_late)
        outcome = machine.execute(scene.next_run_name(), ChangeRequest(cluster=CLUSTER))

        assert outcome.status == "succeeded", str(outcome.error)
        plan = load_plan(scene.services, run_of(scene.services.runs.get(CLUSTER, outcome.run_id)))
        summary = dict(estimate_impact(plan))
        assert mentions(summary["source"], "write-ahead log of", "entries", f"backup {backup}"), summary
        assert mentions(summary["lost"], "no acknowledged write")
        assert load_manifest(scene.services.reader, CLUSTER, plan.backup_id or "")[0].salvage
        wait_for(lambda: not is_down(scene) and scene.counts(LAST) == {5}, "the last writes")


def write(scene: RestoreScene, prefix: str, count: int) -> None:
    for number in range(count):
        scene.cluster.writer().put_many([(f"{prefix}{number}".encode(), b"x")])
    time.sleep(0.5)


def restore(
    scene: RestoreScene, approve: Callable[[Services, ChangeRun], None] = approve_plan, **request: Any
) -> Outcome:
    machine = ChangeMachine(scene.services, on_wait=scene.wait, approve=approve)
    return machine.execute(scene.next_run_name(), ChangeRequest(cluster=CLUSTER, **request))


def abandon(_services: Services, _change: ChangeRun) -> None:
    raise Stopped


def cut_power(scene: RestoreScene) -> None:
    for node in scene.cluster.nodes:
        node.run("sh", text=CUT)
    wait_for(lambda: is_down(scene), "etcd to stop")


def test_a_raft_snapshot_beyond_the_logs_end_rules_out_that_nothing_is_lost(tmp_path: Path) -> None:
    with restore_scene(tmp_path) as scene:
        write(scene, "/registry/configmaps/before/", 1)
        scene.back_up()
        write(scene, LAST, 5)
        for node in scene.cluster.nodes:
            node.run("sh", text=CUT)
        scene.cluster.nodes[0].write(f"{DATA}/member/snap/{2:016x}-{9000:016x}.snap", "")
        wait_for(lambda: is_down(scene), "etcd to stop")
        summary: dict[str, str] = {}

        def read_plan(services: Services, change: ChangeRun) -> None:
            summary.update(estimate_impact(load_plan(services, change)))
            raise Stopped

        restore(scene, read_plan)
        assert mentions(summary["lost"], ".snap on n1", "9000")
        assert summary["not used"].count("neither meta page") == len(scene.cluster.nodes)


def test_second_power_cut_before_any_backup_of_the_restored_cluster_loses_nothing(tmp_path: Path) -> None:
    with restore_scene(tmp_path) as scene:
        assert restore(scene, backup=scene.backup, allow=("cluster_healthy",)).status == "succeeded"
        write(scene, LAST, 5)
        revision = max(each.revision for each in scene.cluster.client().facts().statuses)
        cut_power(scene)

        def check_and_abandon(services: Services, change: ChangeRun) -> None:
            plan = load_plan(services, change)
            assert "discards newer data" in dict(estimate_impact(plan))["newer"]
            saved = load_manifest(services.reader, CLUSTER, str(plan.emergency))[0].salvage
            assert saved
            assert "restored it" in saved.base
            abandon(services, change)

        restore(scene, check_and_abandon, backup=scene.backup)
        outcome = restore(scene)

        assert outcome.status == "succeeded", str(outcome.error)
        source = load_plan(scene.services, run_of(scene.services.runs.get(CLUSTER, outcome.run_id))).source
        assert source
        assert source.salvage
        assert source.revision >= revision
        wait_for(lambda: not is_down(scene) and scene.counts(LAST) == {5}, "the last writes")


def test_plans_that_were_abandoned_while_only_a_lagging_node_was_reachable_cost_nothing(tmp_path: Path) -> None:
    with restore_scene(tmp_path) as scene:
        assert restore(scene, backup=scene.backup, allow=("cluster_healthy",)).status == "succeeded"
        write(scene, "/registry/configmaps/before/", 3)
        scene.back_up()
        write(scene, "/registry/configmaps/deleted/", 1)
        scene.cluster.writer().delete_prefix(b"/registry/configmaps/deleted/")
        *others, lagging = scene.cluster.nodes
        lagging.stop_etcd()
        time.sleep(3)  # for an election
        write(scene, LAST, 5)
        cut_power(scene)
        lagging.start_etcd()
        for node in others:
            scene.disconnect(node.name)
        for _ in range(2):
            restore(scene, abandon)
        for node in others:
            node.run("systemctl", "start", "sshd")

        assert restore(scene).status == "succeeded"
        wait_for(lambda: not is_down(scene) and scene.counts(LAST) == {5}, "the last writes")


@pytest.mark.parametrize("survivors", [0, 1])
def test_plan_is_refused_if_the_other_members_ran_and_stopped_again_before_its_approval(
    tmp_path: Path, survivors: int
) -> None:
    with restore_scene(tmp_path) as scene:
        nodes = scene.cluster.nodes

        def set_flag(node: Any, old: str, new: str) -> None:
            node.stop_etcd()
            (manifest,) = node.path("/etc/kubernetes").glob("*etcd.yaml*")
            manifest.write_text(manifest.read_text().replace(f"snapshot-count={old}", f"snapshot-count={new}"))
            node.start_etcd()

        def run_meanwhile(services: Services, change: ChangeRun) -> None:
            source = load_plan(services, change).source
            assert source
            others = [each for each in nodes if each.name != source.node]
            for node in others:
                set_flag(node, "invalid", "10000")
            wait_for(lambda: accepts_a_write(scene, others[0].endpoint), "a quorum")
            for node in (*others, *nodes[:survivors]):
                set_flag(node, "10000", "invalid")
            approve_plan(services, change)

        for node in nodes[survivors:]:
            set_flag(node, "10000", "invalid")
        error = restore(scene, run_meanwhile, allow=("node_needs_repair",)).error  # the plan notices the invalid flag

        assert error
        assert (error.code, "etcd has run again" in error.message) == ("plan_outdated", True)
        assert all(node.path(DATA).joinpath("member").exists() for node in nodes)


def test_a_lagging_member_that_was_forced_into_a_new_cluster_is_offered_beside_the_backup(tmp_path: Path) -> None:
    with restore_scene(tmp_path) as scene:
        *others, forced = scene.cluster.nodes
        write(scene, "/registry/configmaps/before/", 3)
        scene.back_up()
        forced.stop_etcd()
        wait_for(lambda: accepts_a_write(scene, others[0].endpoint), "a leader")
        write(scene, "/registry/configmaps/missed/", 20)
        backup = scene.back_up([node.endpoint for node in others])
        for node in others:
            node.run("sh", text=f"{CUT}rm -r {DATA}/member/wal")
        (manifest,) = forced.path("/etc/kubernetes").glob("*etcd.yaml*")
        original = manifest.read_text()
        manifest.write_text(original.replace("    - etcd\n", "    - etcd\n    - --force-new-cluster\n"))
        forced.start_etcd()
        wait_for(lambda: accepts_a_write(scene, forced.endpoint), "the forced member")
        EtcdWriter(forced.endpoint, scene.cluster.tls).put(b"/registry/configmaps/forced/0", b"x")
        cut_power(scene)

        assert mentions(str(restore(scene).error), "n3", "--force-new-cluster")
        forced.write("/etc/kubernetes/manifests/etcd.yaml", original)
        summary: dict[str, str] = {}

        def read_plan(services: Services, change: ChangeRun) -> None:
            summary.update(estimate_impact(load_plan(services, change)))
            raise Stopped

        assert restore(scene, read_plan).status != "refused"
        assert backup in summary["source"]
        assert mentions(summary["diverged"], "the data on n3", "has writes")
        alternative = summary["alternatives"].split("\n")[0].split()[-1]
        assert holdfast("backup", "verify", CLUSTER, alternative, services=scene.services).code == 0
        outcome = restore(scene, backup=alternative)
        assert outcome.status == "succeeded", str(outcome.error)
        wait_for(lambda: not is_down(scene) and scene.counts("/registry/configmaps/forced/") == {1}, "its write")
