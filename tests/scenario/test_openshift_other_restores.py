"""OpenShift restores of a single-host cluster, and quorum restores from a surviving host, which need no backup.

Faults are injected as in test_openshift_restore_faults.py, at the steps that only these restores have.
"""

from pathlib import Path

import pytest

from builders.openshift_scene import ADDED_PREFIX, BACKED_UP_PREFIX, OpenShiftScene, data_inodes, openshift_scene
from builders.restore_faults import Fault, FaultKind, KillAtEveryStep, round_robin
from builders.restore_scene import OPENSHIFT_PERIODS
from builders.waiting import wait_for
from doubles.openshift.pods import DATA
from holdfast.errors import HoldfastError

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(900)]
# "unreachable" comes last, because a step that ends while its host is unreachable is found complete on resume.
FAULT_KINDS: tuple[FaultKind, ...] = ("fails", "hangs", "stopped", "unreachable")
REVERSIBLE_STEPS = ("copy-data",)
IRREVERSIBLE_STEPS = ("quorum-restore", "etcd-alone")


def test_single_host_is_restored_although_the_function_is_killed_at_every_step(tmp_path: Path) -> None:
    with openshift_scene(tmp_path, members=1) as scene:
        scene.change()
        steps = [step.name for step in scene.plan().steps if step.commands]
        # There are no other hosts to stop and no quorum guard to turn off.
        assert not {"disable-etcd", "stop-etcd", "guard-off", "redeploy-etcd"} & set(steps)
        data_inode = (scene.cluster.nodes[0].path(DATA) / "member").stat().st_ino
        deaths = KillAtEveryStep()
        outcome = scene.restore_as_planned(deaths)
        assert outcome.status == "succeeded", outcome.error
        assert deaths.steps == steps
        scene.settle()
        assert scene.counts(ADDED_PREFIX) == {0}
        assert scene.counts(BACKED_UP_PREFIX) == {3}
        assert data_inode in data_inodes(scene.cluster.nodes[0])
        scene.back_up()  # the operator has rolled out a revision that can be backed up


def test_a_second_restore_raises_the_revision_although_the_raft_index_started_again(tmp_path: Path) -> None:
    with openshift_scene(tmp_path, members=1) as scene:
        scene.services.ssh_nodes.short_periods = OPENSHIFT_PERIODS
        for _ in range(2):
            scene.change()
            seen = scene.cluster.client().facts().statuses[0].revision
            outcome = scene.machine().execute(scene.next_run_name(), scene.request(allow=("cluster_healthy",)))
            assert outcome.status == "succeeded", outcome.error
            scene.settle()
            assert scene.cluster.client().facts().statuses[0].revision > seen + 10**6
            assert scene.counts(BACKED_UP_PREFIX) == {3}


def count(scene: OpenShiftScene, prefix: str) -> int:
    """Return the key count on the surviving host, or -1 while it is unreachable."""
    try:
        return scene.cluster.client().key_count(scene.cluster.endpoints[0], prefix)
    except HoldfastError:
        return -1


def fault(scene: OpenShiftScene, way: FaultKind, step: str) -> Fault:
    return Fault(way, step, unreachable_node="n1", late_node="n1", early_node="n1", disconnect=scene.disconnect)


def test_quorum_is_restored_with_all_data_of_the_surviving_host(tmp_path: Path) -> None:
    with openshift_scene(tmp_path) as scene:
        scene.change()
        first, lost = scene.cluster.nodes[0], scene.cluster.nodes[1:]
        wait_for(lambda: count(scene, ADDED_PREFIX) == 3, "all data on the first host")
        for node in lost:
            node.stop()
        wait_for(lambda: no_leader(scene), "the loss of the quorum")
        scene.request_fields = {"quorum": True, "allow": ("no_emergency_snapshot",)}
        steps = [step.name for step in scene.plan().steps if step.commands]
        data_inode = (first.path(DATA) / "member").stat().st_ino
        assert {*REVERSIBLE_STEPS, *IRREVERSIBLE_STEPS} <= set(steps)
        for step, way in round_robin(REVERSIBLE_STEPS, FAULT_KINDS):
            outcome = scene.restore_as_planned(fault(scene, way, step))
            assert outcome.error
            assert step in outcome.error.message
            if f"holdfast restore abort {outcome.run_id}" in outcome.error.hint:
                scene.resume_or_abort(outcome.run_id, 2, "abort")
            first.wait_until_running("etcd")
            assert (first.path(DATA) / "member").stat().st_ino == data_inode
        faults = [(way, step) for step, way in round_robin(IRREVERSIBLE_STEPS, FAULT_KINDS)]
        outcome = scene.restore_as_planned(fault(scene, *faults[0]))
        run = outcome.run_id
        for number, (_, step) in enumerate(faults, start=2):
            assert outcome.error
            assert step in outcome.error.message
            assert f"holdfast restore resume {run}" in outcome.error.hint
            injected = fault(scene, *faults[number - 1]) if number <= len(faults) else Fault("fails", "none")
            outcome = scene.resume_or_abort(run, number, "resume", injected)
        assert outcome.status == "succeeded", outcome.error
        # No acknowledged write is lost, because a quorum restore does not use a backup.
        assert count(scene, ADDED_PREFIX) == 3
        assert count(scene, BACKED_UP_PREFIX) == 0
        assert [each.name for each in scene.cluster.client().facts().members] == [first.name]
        assert len(list(first.path("/var/lib/holdfast-old").glob("*/**/member"))) > 0


def no_leader(scene: OpenShiftScene) -> bool:
    try:
        return {each.leader_id for each in scene.cluster.client().facts().statuses} == {"0"}
    except HoldfastError:
        return True
